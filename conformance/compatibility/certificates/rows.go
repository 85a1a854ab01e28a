package certificates

import (
	"crypto"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"slices"
	"time"
)

// testCase is a row of the matrix: the chain that one side presents, and the CAs that the other trusts.
type testCase struct {
	name string
	// shown begins with the certificate whose key is used.
	shown, trusted []*entity
	// shownFile and trustedFile stand for the PEM of both if they are set, keyFile for that of the key.
	shownFile, trustedFile, keyFile []byte
}

// maker makes the certificates of one row. Their names have its number, so that no row's CA helps another,
// unless all rows may share their CAs.
type maker struct {
	keys   keys
	now    time.Time
	row    int
	shares bool
}

func (m *maker) form(who string, changes []change) form {
	f := form{
		subject: pkix.Name{CommonName: fmt.Sprintf("%s %d", who, m.row)},
		version: 3,
		serial:  big.NewInt(int64(m.row) + 1),
		from:    m.now.Add(-time.Hour),
		to:      m.now.Add(24 * time.Hour),
		key:     "p-256:" + who,
	}
	for _, change := range changes {
		change(&f)
	}
	return f
}

func (m *maker) ca(who string, by *entity, changes ...change) *entity {
	usual := []change{ca(true, -1), usage(certSign, crlSign)}
	return m.keys.issue(m.form(who, append(usual, changes...)), by)
}

func (m *maker) leaf(by *entity, changes ...change) *entity {
	return m.keys.issue(m.form("leaf", append([]change{local()}, changes...)), by)
}

// chain is a root, a CA below it and a leaf, each changed.
func (m *maker) chain(root, middle, leaf []change) testCase {
	top := m.ca("root", nil, root...)
	between := m.ca("middle", top, middle...)
	return testCase{shown: []*entity{m.leaf(between, leaf...), between}, trusted: []*entity{top}}
}

// said is a certificate that says something unusual; it is tried as the leaf, the CA above it and the root.
type said struct {
	name    string
	changes []change
}

func (m *maker) everywhere() []said {
	day := 24 * time.Hour
	text := func(tag int, value string) change {
		return func(f *form) {
			common := asn1.RawValue{Tag: tag, Bytes: []byte(value)}
			pair := marshal(struct {
				ID    asn1.ObjectIdentifier
				Value asn1.RawValue
			}{asn1.ObjectIdentifier{2, 5, 4, 3}, common})
			set := marshal(asn1.RawValue{Tag: asn1.TagSet, IsCompound: true, Bytes: pair})
			f.rawSubject = marshal([]asn1.RawValue{raw(set)})
		}
	}
	unknown := asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 99999, 7}
	utcText := func(text string) asn1.RawValue { return asn1.RawValue{Tag: asn1.TagUTCTime, Bytes: []byte(text)} }
	far := time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	all := []said{
		{"nothing unusual", nil},
		{"version 1", []change{version(1)}},
		{"version 2", []change{version(2)}},
		{"version 4", []change{version(4)}},
		{"usage: any", []change{usages(anyUsage)}},
		{"usage: client", []change{usages(clientAuth)}},
		{"usage: server", []change{usages(serverAuth)}},
		{"usage: client and server", []change{usages(clientAuth, serverAuth)}},
		{"usage: another", []change{usages(otherUsage)}},
		{"usage: another and any", []change{usages(otherUsage, anyUsage)}},
		{"usage: empty list", []change{with(extended, false, []byte{0x30, 0})}},
		{"usage: critical client", []change{with(extended, true, marshal([]asn1.ObjectIdentifier{clientAuth}))}},
		{"usage: malformed", []change{with(extended, false, []byte{0x30, 2, 6, 0})}},
		{"key usage: signature", []change{usage(digitalSignature)}},
		{"key usage: encipherment", []change{usage(keyEncipherment)}},
		{"key usage: agreement", []change{usage(keyAgreement)}},
		{"key usage: certificates", []change{usage(certSign)}},
		{"key usage: none", []change{usage()}},
		{"key usage: missing", []change{without(keyUsage)}},
		{"key usage: malformed", []change{with(keyUsage, true, []byte{3, 1, 9})}},
		{"CA: true", []change{ca(true, -1)}},
		{"CA: true, length 0", []change{ca(true, 0)}},
		{"CA: true, length 1", []change{ca(true, 1)}},
		{"CA: false", []change{ca(false, -1)}},
		{"CA: false, length 0", []change{ca(false, 0)}},
		{"CA: missing", []change{without(basic)}},
		{"CA: not critical", []change{with(basic, false, []byte{0x30, 3, 1, 1, 0xff})}},
		{"CA: true as 1", []change{with(basic, true, []byte{0x30, 3, 1, 1, 1})}},
		{"CA: negative length", []change{with(basic, true, []byte{0x30, 6, 1, 1, 0xff, 2, 1, 0xff})}},
		{"unknown extension", []change{extension(unknown, false, []byte{5, 0})}},
		{"unknown critical extension", []change{extension(unknown, true, []byte{5, 0})}},
		{"netscape's type", []change{extension(asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}, false, []byte{3, 2, 7, 0x80})}},
		{"extension twice", []change{with(extended, false, marshal([]asn1.ObjectIdentifier{clientAuth, serverAuth})),
			again(extended, marshal([]asn1.ObjectIdentifier{clientAuth}))}},
		{"expired", []change{valid(m.now.Add(-2*day), m.now.Add(-day))}},
		{"not valid yet", []change{valid(m.now.Add(day), m.now.Add(2*day))}},
		{"ends before it begins", []change{valid(m.now.Add(day), m.now.Add(-day))}},
		{"dates as GeneralizedTime", []change{dated(generalized(m.now.Add(-day)), generalized(m.now.Add(day)))}},
		{"valid until 9999", []change{dated(utc(m.now.Add(-day)), generalized(far))}},
		{"valid from 1950", []change{dated(utcText("500101000000Z"), utc(m.now.Add(day)))}},
		{"valid until 2050 as UTCTime", []change{dated(utc(m.now.Add(-day)), utcText("500101000000Z"))}},
		{"dates without seconds", []change{dated(utcText("2001010000Z"), utcText("4901010000Z"))}},
		{"dates with an offset", []change{dated(utcText("200101000000+0100"), utcText("490101000000-0100"))}},
		{"dates without a zone", []change{dated(utcText("200101000000"), utcText("490101000000"))}},
		{"date that is none", []change{dated(utcText("200230000000Z"), utcText("490101000000Z"))}},
		{"serial 0", []change{serial(0)}},
		{"negative serial", []change{serial(-5)}},
		{"serial of 30 bytes", []change{func(f *form) { f.serial = new(big.Int).Lsh(big.NewInt(1), 239) }}},
		{"subject in UTF-8", []change{text(asn1.TagUTF8String, fmt.Sprintf("größe 🦀 %d", m.row))}},
		{"subject in Latin-1", []change{text(asn1.TagT61String, fmt.Sprintf("gr\xf6\xdfe %d", m.row))}},
		{"subject in UCS-2", []change{text(asn1.TagBMPString, fmt.Sprintf("\x00a\x01%c", 'a'+m.row%26))}},
		{"subject in bad UTF-8", []change{text(asn1.TagUTF8String, fmt.Sprintf("\xff %d", m.row))}},
		{"subject with an @ in PrintableString", []change{text(asn1.TagPrintableString, fmt.Sprintf("a@b %d", m.row))}},
		{"subject with a * in PrintableString", []change{text(asn1.TagPrintableString, fmt.Sprintf("*.b %d", m.row))}},
		{"subject in UniversalString", []change{text(28, fmt.Sprintf("\x00\x00\x00%c", 'a'+m.row%26))}},
		{"subject with two common names", []change{called(pkix.Name{ExtraNames: []pkix.AttributeTypeAndValue{
			{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: fmt.Sprintf("one %d", m.row)},
			{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "two"}}})}},
		{"names: email", []change{local(name(1, "a@example.com"))}},
		{"names: SPIFFE", []change{local(name(6, "spiffe://example.org/ns/default"))}},
		{"names: malformed URI", []change{local(name(6, "https://a b/"))}},
		{"names: URI with a dot at its host's end", []change{local(name(6, "https://a.b./"))}},
		{"names: address of 5 bytes", []change{local(name(7, "12345"))}},
		{"names: not ASCII", []change{local(name(2, "gr\xc3\xb6\xc3\x9fe"))}},
		{"names: with a space", []change{local(name(2, "a b"))}},
		{"names: other name", []change{local(asn1.RawValue{Class: 2, Tag: 0, IsCompound: true, Bytes: marshal(anyUsage)})}},
		{"names: critical and not understood", []change{with(alternative, true, marshal([]asn1.RawValue{name(8, "\x2a\x03")}))}},
		{"names: malformed", []change{with(alternative, false, []byte{0x30, 3, 0x82, 5, 'a'})}},
		{"subject key identifier, critical", []change{with(subjectKey, true, marshal([]byte("x")))}},
		{"authority key identifier, critical", []change{with(authority, true, []byte{0x30, 0})}},
		{"authority information, malformed", []change{extension(asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 1}, false, []byte{0x30, 2, 0x30, 0})}},
		{"distribution points, malformed", []change{with(31, false, []byte{0x30, 2, 5, 0})}},
		{"policies", []change{having(policy(1), anyPolicy)}},
		{"policies, one twice", []change{having(policy(1), policy(1))}},
		{"trailing data", []change{damaged(func(der []byte) []byte { return append(der, 0) })}},
		{"damaged signature", []change{damaged(func(der []byte) []byte {
			der = slices.Clone(der)
			der[len(der)-1] ^= 1
			return der
		})}},
		{"length that is not the shortest", []change{damaged(longLength)}},
		{"another algorithm outside", []change{signedWith(scheme{sha256EC.identifier, sha256EC.parameters, crypto.SHA256, sha384EC.identifier})}},
		{"signed over SHA-384", []change{signedWith(sha384EC)}},
		{"signed over SHA-512", []change{signedWith(sha512EC)}},
		{"signed over SHA-1", []change{signedWith(sha1EC)}},
	}
	for _, key := range []string{"rsa-768", "rsa-1024", "rsa-2048", "rsa-3072", "p-224", "p-384", "p-521", "ed25519"} {
		all = append(all, said{"key: " + key, []change{keyed(key)}})
	}
	return all
}

// longLength writes the length of a certificate, which has two bytes, with three.
func longLength(der []byte) []byte {
	return slices.Concat([]byte{der[0], 0x83, 0}, der[2:])
}

// rows makes the whole matrix.
func rows(now time.Time, share bool) []testCase {
	m := &maker{keys: newKeys(), now: now, shares: share}
	var all []testCase
	add := func(name string, s testCase) {
		s.name = name
		all = append(all, s)
		if !m.shares {
			m.row++
		}
	}
	for at := range m.everywhere() {
		// The names in the changes have the row's number.
		one := func() said { return m.everywhere()[at] }
		add("leaf: "+one().name, m.chain(nil, nil, one().changes))
		add("middle: "+one().name, m.chain(nil, one().changes, nil))
		add("root: "+one().name, m.chain(one().changes, nil, nil))
		alone := m.leaf(nil, one().changes...)
		add("alone: "+one().name, testCase{shown: []*entity{alone}, trusted: []*entity{alone}})
	}
	for _, group := range []func(*maker, func(string, testCase)){signatures, paths, constrained, demanded, files, keyFiles} {
		group(m, add)
	}
	return all
}

// signatures are those of RSA keys, which sign in many ways.
func signatures(m *maker, add func(string, testCase)) {
	for _, one := range []struct {
		name string
		by   string
		how  scheme
	}{
		{"SHA-384", "rsa-2048", sha384RSA}, {"SHA-512", "rsa-2048", sha512RSA}, {"SHA-1", "rsa-2048", sha1RSA},
		{"SHA-384 with 1024 bits", "rsa-1024", sha384RSA},
		{"PSS with SHA-256", "rsa-2048", pss(crypto.SHA256, 1, 32)}, {"PSS with SHA-384", "rsa-2048", pss(crypto.SHA384, 2, 48)},
		{"PSS with SHA-512", "rsa-2048", pss(crypto.SHA512, 3, 64)}, {"PSS with 1024 bits", "rsa-1024", pss(crypto.SHA256, 1, 32)},
		{"PSS with a short salt", "rsa-2048", pss(crypto.SHA256, 1, 20)},
	} {
		top := m.ca("root", nil, keyed(one.by))
		add("RSA signature: "+one.name, testCase{shown: []*entity{m.leaf(top, signedWith(one.how))}, trusted: []*entity{top}})
	}
	for _, by := range []string{"p-224", "p-384", "p-521"} {
		for _, how := range []scheme{sha256EC, sha384EC, sha512EC} {
			top := m.ca("root", nil, keyed(by))
			add(fmt.Sprintf("ECDSA signature: %s with %v", by, how.options),
				testCase{shown: []*entity{m.leaf(top, signedWith(how))}, trusted: []*entity{top}})
		}
	}
}
