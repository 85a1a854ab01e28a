package certificates

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"
)

// mostShown keeps the rows out of the answers that need many certificates.
const mostShown = 5

// answersOfGo formats chains and crypto/x509's verdicts for the tests of crates/tls: each certificate once, then the rows,
// which refer to them by number.
func answersOfGo(now time.Time) []byte {
	var head, body bytes.Buffer
	numbers := map[string]int{}
	numbered := func(all []*entity) string {
		var list []string
		for _, one := range all {
			number, known := numbers[string(one.der)]
			if !known {
				number = len(numbers)
				numbers[string(one.der)] = number
				fmt.Fprintf(&head, "certificate %s\n", base64.StdEncoding.EncodeToString(one.der))
			}
			list = append(list, fmt.Sprint(number))
		}
		return strings.Join(list, ",")
	}
	for _, row := range rows(now, true) {
		tried := !strings.HasPrefix(row.name, "alone: ") && !strings.HasPrefix(row.name, "root: ")
		if !tried || row.hasFile() || len(row.shown) > mostShown {
			continue
		}
		roots := x509.NewCertPool()
		for _, one := range row.trusted {
			if certificate, err := x509.ParseCertificate(one.der); err == nil {
				roots.AddCert(certificate)
			}
		}
		client := verify(row.shown, x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		server := verify(row.shown, x509.VerifyOptions{Roots: roots, CurrentTime: now, DNSName: "127.0.0.1"})
		parses := !strings.Contains(row.name, newlyParsed)
		fmt.Fprintf(&body, "row %v %v %s %s %s\n", parses && client == nil, parses && server == nil, numbered(row.shown), numbered(row.trusted), row.name)
	}
	return fmt.Appendf(nil, "now %d\n%s%s", now.Unix(), head.Bytes(), body.Bytes())
}

// verify checks a peer's certificates as crypto/tls does.
func verify(shown []*entity, options x509.VerifyOptions) error {
	var all []*x509.Certificate
	for _, one := range shown {
		certificate, err := x509.ParseCertificate(one.der)
		if err != nil {
			return err
		}
		all = append(all, certificate)
	}
	options.Intermediates = x509.NewCertPool()
	for _, one := range all[1:] {
		options.Intermediates.AddCert(one)
	}
	if _, err := all[0].Verify(options); err != nil {
		return err
	}
	switch all[0].PublicKey.(type) {
	case *rsa.PublicKey, *ecdsa.PublicKey, ed25519.PublicKey:
		return nil
	}
	return errors.New("unsupported type of public key")
}
