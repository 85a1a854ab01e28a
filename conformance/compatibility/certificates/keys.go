package certificates

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
)

// keyFiles are the key of one good certificate, in the containers and under the labels that programs write.
func keyFiles(m *maker, add func(string, testCase)) {
	for _, kind := range []string{"rsa-1024", "rsa-2048", "p-224", "p-256", "p-384", "p-521", "ed25519"} {
		for _, one := range forms(m.keys, kind) {
			s := m.chain(nil, nil, []change{keyed(kind)})
			s.keyFile = one.file
			add(fmt.Sprintf("file of a key: %s, %s", kind, one.name), s)
		}
	}
}

type keyForm struct {
	name string
	file []byte
}

func forms(k keys, kind string) []keyForm {
	key := k.get(kind)
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		panic(err)
	}
	file := block("PRIVATE KEY", pkcs8)
	all := []keyForm{
		{"PKCS #8", file},
		{"PKCS #8 as another", block("RSA PRIVATE KEY", pkcs8)},
		{"PKCS #8 as of no kind", block("SOME PRIVATE KEY", pkcs8)},
		{"PKCS #8 without a space", block("MYPRIVATE KEY", pkcs8)},
		{"PKCS #8 with more behind", block("PRIVATE KEY", append(bytes.Clone(pkcs8), 0))},
		{"encrypted by its label", block("ENCRYPTED PRIVATE KEY", pkcs8)},
		{"Windows line ends", bytes.ReplaceAll(file, []byte("\n"), []byte("\r\n"))},
		{"behind a certificate", append(block("CERTIFICATE", []byte{0x30, 0}), file...)},
		{"before another key", append(bytes.Clone(file), block("PRIVATE KEY", []byte{0x30, 0})...)},
	}
	switch key := key.(type) {
	case *rsa.PrivateKey:
		old := x509.MarshalPKCS1PrivateKey(key)
		all = append(all, keyForm{"PKCS #1", block("RSA PRIVATE KEY", old)}, keyForm{"PKCS #1 as PKCS #8", block("PRIVATE KEY", old)},
			keyForm{"PKCS #1 with more behind", block("RSA PRIVATE KEY", append(old, 0))})
	case *ecdsa.PrivateKey:
		all = append(all, sec1(key)...)
	}
	return all
}

// sec1 are the forms of `openssl ecparam -genkey` and of programs that omit optional fields.
func sec1(key *ecdsa.PrivateKey) []keyForm {
	old, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		panic(err)
	}
	curve := map[elliptic.Curve]asn1.ObjectIdentifier{
		elliptic.P224(): {1, 3, 132, 0, 33}, elliptic.P256(): {1, 2, 840, 10045, 3, 1, 7}, elliptic.P384(): {1, 3, 132, 0, 34}, elliptic.P521(): {1, 3, 132, 0, 35},
	}[key.Curve]
	secret, err := key.Bytes()
	if err != nil {
		panic(err)
	}
	short := func(secret []byte, curve asn1.ObjectIdentifier) []byte {
		return block("EC PRIVATE KEY", marshal(struct {
			Version int
			Secret  []byte
			Curve   asn1.ObjectIdentifier `asn1:"optional,explicit,tag:0"`
		}{1, secret, curve}))
	}
	return []keyForm{
		{"SEC 1", block("EC PRIVATE KEY", old)},
		{"SEC 1 as PKCS #8", block("PRIVATE KEY", old)},
		{"SEC 1 behind its parameters", append(block("EC PARAMETERS", marshal(curve)), block("EC PRIVATE KEY", old)...)},
		{"SEC 1 without the public half", short(secret, curve)},
		{"SEC 1 with a zero before", short(append([]byte{0}, secret...), curve)},
		{"SEC 1 without the curve", short(secret, nil)},
	}
}
