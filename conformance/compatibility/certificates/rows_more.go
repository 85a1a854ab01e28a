package certificates

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"time"
)

// paths are chains of every shape.
func paths(m *maker, add func(string, testCase)) {
	chain := func(changes ...change) (top, upper, lower, leaf *entity) {
		top = m.ca("root", nil)
		upper = m.ca("upper", top, changes...)
		lower = m.ca("lower", upper)
		return top, upper, lower, m.leaf(lower)
	}
	shape := func(name string, choose func(top, upper, lower, leaf *entity) (shown, trusted []*entity)) {
		shown, trusted := choose(chain())
		add("chain: "+name, testCase{shown: shown, trusted: trusted})
	}
	type list = []*entity
	shape("two CAs between", func(t, u, l, e *entity) (list, list) { return list{e, l, u}, list{t} })
	shape("in another order", func(t, u, l, e *entity) (list, list) { return list{e, u, l}, list{t} })
	shape("with its root", func(t, u, l, e *entity) (list, list) { return list{e, l, u, t}, list{t} })
	shape("each twice", func(t, u, l, e *entity) (list, list) { return list{e, l, l, u, u, e}, list{t} })
	shape("lower CA missing", func(t, u, l, e *entity) (list, list) { return list{e, u}, list{t} })
	shape("upper CA missing", func(t, u, l, e *entity) (list, list) { return list{e, l}, list{t} })
	shape("missing CA among the roots", func(t, u, l, e *entity) (list, list) { return list{e, l}, list{t, u} })
	shape("a CA between is the root", func(t, u, l, e *entity) (list, list) { return list{e}, list{l} })
	shape("upper CA is the root", func(t, u, l, e *entity) (list, list) { return list{e, l}, list{u} })
	shape("the leaf is trusted itself", func(t, u, l, e *entity) (list, list) { return list{e}, list{e} })
	shape("the CA comes first", func(t, u, l, e *entity) (list, list) { return list{l, e, u}, list{t} })
	shape("nobody is trusted who signed", func(t, u, l, e *entity) (list, list) { return list{e, l, u, t}, list{m.ca("stranger", nil)} })
	shape("a damaged certificate beside", func(t, u, l, e *entity) (list, list) {
		return list{e, l, u, {der: append(bytes.Clone(l.der), 0)}}, list{t}
	})
	shape("a stranger beside", func(t, u, l, e *entity) (list, list) { return list{e, m.ca("stranger", nil), l, u}, list{t} })

	for length := range 3 {
		top, upper, lower, leaf := chain(ca(true, length))
		add(fmt.Sprintf("chain: path length %d above one CA", length), testCase{shown: list{leaf, lower, upper}, trusted: list{top}})
	}

	// Two CAs of one name, as after a renewal with another key.
	top := m.ca("root", nil)
	old, renewed := m.ca("middle", top, keyed("p-256:old")), m.ca("middle", top, keyed("p-256:new"))
	add("chain: two keys of one CA", testCase{shown: list{m.leaf(renewed), old, renewed}, trusted: list{top}})
	top = m.ca("root", nil)
	old, renewed = m.ca("middle", top, keyed("p-256:old")), m.ca("middle", top, keyed("p-256:new"))
	add("chain: only the other key of a CA", testCase{shown: list{m.leaf(renewed), old}, trusted: list{top}})

	first, second := m.ca("root", nil, keyed("p-256:old")), m.ca("root", nil, keyed("p-256:new"))
	add("chain: two roots of one name", testCase{shown: list{m.leaf(second)}, trusted: list{first, second}})

	// An expired certificate of a CA beside a good one with the same key.
	top = m.ca("root", nil)
	expired := m.ca("middle", top, valid(m.now.Add(-48*time.Hour), m.now.Add(-24*time.Hour)))
	good := m.ca("middle", top)
	add("chain: an expired and a good certificate of one CA", testCase{shown: list{m.leaf(good), expired, good}, trusted: list{top}})

	// A root that a newer one has signed as well.
	first, second = m.ca("old root", nil), m.ca("new root", nil)
	crossed := m.ca("new root", first)
	add("chain: cross-signed, the old root trusted", testCase{shown: list{m.leaf(second), crossed}, trusted: list{first}})
	first, second = m.ca("old root", nil), m.ca("new root", nil)
	crossed = m.ca("new root", first)
	add("chain: cross-signed, the new root trusted", testCase{shown: list{m.leaf(second), crossed}, trusted: list{second}})

	// CAs that sign each other lead nowhere.
	one, other := m.ca("one", nil), m.ca("other", nil)
	add("chain: a circle", testCase{shown: list{m.leaf(one), m.ca("one", other), m.ca("other", one)}, trusted: list{m.ca("root", nil)}})

	for _, count := range []int{20, 90, 120} {
		top, shown := m.ca("root", nil), list{}
		good := m.ca("middle", top, keyed("p-256:good"))
		shown = append(shown, m.leaf(good))
		for range count {
			shown = append(shown, m.ca("middle", top, keyed("p-256:other"), serial(int64(len(shown)+1000))))
		}
		add(fmt.Sprintf("chain: behind %d CAs of its name", count), testCase{shown: append(shown, good), trusted: list{top}})
	}
	top = m.ca("root", nil)
	good = m.ca("middle", top, keyed("p-256:good"), identified("good", ""))
	shown := list{m.leaf(good, identified("", "good"))}
	for range 120 {
		shown = append(shown, m.ca("middle", top, keyed("p-256:other"), identified("other", ""), serial(int64(len(shown)+1000))))
	}
	add("chain: named by its identifier among 120", testCase{shown: append(shown, good), trusted: list{top}})

	// One certificate for everything, as openssl req -x509 makes it.
	for _, key := range []string{"rsa-2048", "p-256", "p-384"} {
		all := m.leaf(nil, keyed(key), ca(true, -1), identified("own", "own"))
		add("self-signed: CA, client and server, "+key, testCase{shown: list{all}, trusted: list{all}})
		all = m.leaf(nil, keyed(key), ca(true, -1))
		add("self-signed: another of its name and key is trusted, "+key,
			testCase{shown: list{all}, trusted: list{m.leaf(nil, keyed(key), ca(true, -1), serial(99))}})
	}
	empty := func(f *form) { f.rawSubject = []byte{0x30, 0} }
	top = m.ca("root", nil)
	add("leaf: empty subject", testCase{shown: list{m.leaf(top, empty)}, trusted: list{top}})
	add("leaf: issuer in other letters", testCase{shown: list{m.leaf(top, func(f *form) {
		f.rawIssuer = marshal(pkix.Name{CommonName: fmt.Sprintf("ROOT %d", m.row)}.ToRDNSequence())
	})}, trusted: list{top}})
}

// constrained are CAs that may sign for some names only.
func constrained(m *maker, add func(string, testCase)) {
	dns, mail, uri := 2, 1, 6
	directory := asn1.RawValue{Class: 2, Tag: 4, IsCompound: true, Bytes: marshal(pkix.Name{CommonName: "x"}.ToRDNSequence())}
	home := below(name(dns, "localhost"), network("127.0.0.0/8"))
	for _, one := range []struct {
		name                string
		permitted, excluded []subtree
		names               []asn1.RawValue
	}{
		{"permitted", home, nil, nil},
		{"only another name permitted", below(name(dns, "example.com")), nil, nil},
		{"only another network permitted", below(network("10.0.0.0/8")), nil, nil},
		{"only a network of IPv6 permitted", below(network("fd00::/8")), nil, nil},
		{"its name excluded", nil, below(name(dns, "localhost")), nil},
		{"its network excluded", nil, below(network("127.0.0.0/8")), nil},
		{"everything excluded", nil, below(name(dns, "")), nil},
		{"another excluded", nil, below(name(dns, "example.com")), nil},
		{"a name below", append(below(name(dns, "example.com")), home...), nil, []asn1.RawValue{name(dns, "a.Example.com")}},
		{"a name that only ends so", append(below(name(dns, "example.com")), home...), nil, []asn1.RawValue{name(dns, "badexample.com")}},
		{"with a dot, itself", append(below(name(dns, ".example.com")), home...), nil, []asn1.RawValue{name(dns, "example.com")}},
		{"with a dot, below", append(below(name(dns, ".example.com")), home...), nil, []asn1.RawValue{name(dns, "a.example.com")}},
		{"a wildcard over an excluded name", nil, below(name(dns, "a.example.com")), []asn1.RawValue{name(dns, "*.example.com")}},
		{"a wildcard beside an excluded name", nil, below(name(dns, "a.b.example.com")), []asn1.RawValue{name(dns, "*.example.com")}},
		{"a name that cannot be compared", nil, below(name(dns, "example.com")), []asn1.RawValue{name(dns, "a..b")}},
		{"an email's domain", below(name(mail, "example.com")), nil, []asn1.RawValue{name(mail, "a@Example.com")}},
		{"an email", below(name(mail, "a@example.com")), nil, []asn1.RawValue{name(mail, "a@example.com")}},
		{"another email", below(name(mail, "a@example.com")), nil, []asn1.RawValue{name(mail, "b@example.com")}},
		{"a malformed email", nil, below(name(dns, "example.com")), []asn1.RawValue{name(mail, "a")}},
		{"a URI's host", below(name(uri, "example.com")), nil, []asn1.RawValue{name(uri, "spiffe://a.example.com/x")}},
		{"another URI's host", below(name(uri, "example.com")), nil, []asn1.RawValue{name(uri, "spiffe://example.org/x")}},
		{"a URI without a host", nil, below(name(uri, "example.com")), []asn1.RawValue{name(uri, "urn:x")}},
		{"a URI with an address", nil, below(name(dns, "example.com")), []asn1.RawValue{name(uri, "https://10.0.0.1/")}},
		{"a directory name", below(directory), nil, nil},
		{"nothing", nil, nil, nil},
		{"a mask with holes", below(name(7, "\x7f\x00\x00\x00\xff\x00\xff\x00")), nil, nil},
		{"a name with a dot at its end", below(name(dns, "example.com.")), nil, nil},
	} {
		for _, critical := range []bool{true, false} {
			if !critical && one.name != "a directory name" && one.name != "only another name permitted" {
				continue
			}
			title := fmt.Sprintf("constraints: %s, critical %v", one.name, critical)
			limit := constrain(critical, one.permitted, one.excluded)
			add(title, m.chain(nil, []change{limit}, []change{local(one.names...)}))
			add(title+", at the root", m.chain([]change{limit}, nil, []change{local(one.names...)}))
		}
	}
}

// demanded are CAs that want policies below them.
func demanded(m *maker, add func(string, testCase)) {
	for _, one := range []struct {
		name         string
		middle, leaf []change
	}{
		{"none is there", []change{demanding(0)}, nil},
		{"only the CA has one", []change{demanding(0), having(policy(1))}, nil},
		{"both have it", []change{demanding(0), having(policy(1))}, []change{having(policy(1))}},
		{"they have others", []change{demanding(0), having(policy(1))}, []change{having(policy(2))}},
		{"the CA has any", []change{demanding(0), having(anyPolicy)}, []change{having(policy(2))}},
		{"the leaf has any", []change{demanding(0), having(policy(1))}, []change{having(anyPolicy)}},
		{"the leaf has any, which is not allowed", []change{demanding(0), having(policy(1)), with(noAny, true, marshal(0))}, []change{having(anyPolicy)}},
		{"one is mapped", []change{demanding(0), having(policy(1)), mapping(policy(1), policy(2))}, []change{having(policy(2))}},
		{"the one before the mapping", []change{demanding(0), having(policy(1)), mapping(policy(1), policy(2))}, []change{having(policy(1))}},
		{"any is mapped", []change{having(policy(1)), mapping(anyPolicy, policy(2))}, []change{having(policy(1))}},
		{"only from one below on", []change{demanding(1)}, nil},
		{"only from two below on", []change{demanding(2)}, nil},
		{"by the leaf itself", nil, []change{demanding(0)}},
	} {
		add("policies demanded: "+one.name, m.chain(nil, one.middle, one.leaf))
		add("policies demanded at the root: "+one.name, m.chain(one.middle, one.middle, one.leaf))
	}
}

// files are one good chain, written in ways that people's files have.
func files(m *maker, add func(string, testCase)) {
	crlf := func(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")) }
	headed := func(text []byte) []byte {
		block, rest := pem.Decode(text)
		block.Headers = map[string]string{"friendlyName": "x"}
		return append(pem.EncodeToMemory(block), rest...)
	}
	half := func(text []byte) []byte { return append(bytes.Clone(text[:200]), append([]byte("\n"), text...)...) }
	key := block("EC PARAMETERS", []byte{6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7})
	for _, one := range []struct {
		name string
		how  func([]byte) []byte
	}{
		{"as it is", bytes.Clone},
		{"Windows line ends", crlf},
		{"text before", func(t []byte) []byte { return append([]byte("subject=CN = x\nissuer=CN = y\n\n"), t...) }},
		{"text behind", func(t []byte) []byte { return append(bytes.Clone(t), "that is all\n"...) }},
		{"text between", func(t []byte) []byte {
			return bytes.ReplaceAll(t, []byte("-----END CERTIFICATE-----\n"), []byte("-----END CERTIFICATE-----\n\n# next\n"))
		}},
		{"no line end at the end", func(t []byte) []byte { return bytes.TrimRight(t, "\n") }},
		{"spaces at the line ends", func(t []byte) []byte { return bytes.ReplaceAll(t, []byte("\n"), []byte("  \n")) }},
		{"on one long line", oneLine},
		{"headers in a block", headed},
		{"half a block before", half},
		{"another block before", func(t []byte) []byte { return append(bytes.Clone(key), t...) }},
		{"another block behind", func(t []byte) []byte { return append(bytes.Clone(t), key...) }},
		{"X509 CERTIFICATE", func(t []byte) []byte {
			return bytes.ReplaceAll(t, []byte(" CERTIFICATE-"), []byte(" X509 CERTIFICATE-"))
		}},
		{"TRUSTED CERTIFICATE", func(t []byte) []byte {
			return bytes.ReplaceAll(t, []byte(" CERTIFICATE-"), []byte(" TRUSTED CERTIFICATE-"))
		}},
		{"joined without a line end", func(t []byte) []byte {
			return bytes.ReplaceAll(t, []byte("-----END CERTIFICATE-----\n-"), []byte("-----END CERTIFICATE------"))
		}},
		{"indented", func(t []byte) []byte {
			return append([]byte("  "), bytes.ReplaceAll(t, []byte("\n"), []byte("\n  "))...)
		}},
		{"a byte order mark", func(t []byte) []byte { return append([]byte("\xef\xbb\xbf"), t...) }},
		{"empty", func([]byte) []byte { return nil }},
		{"not PEM", func([]byte) []byte { return []byte("hello\n") }},
		{"DER", func(t []byte) []byte { block, _ := pem.Decode(t); return block.Bytes }},
	} {
		s := m.chain(nil, nil, nil)
		s.shownFile = one.how(pems(s.shown))
		add("file of a server: "+one.name, s)
		s = m.chain(nil, nil, nil)
		s.trustedFile = one.how(pems([]*entity{m.ca("beside", nil), s.trusted[0]}))
		add("file of CAs: "+one.name, s)
	}
}

func oneLine(text []byte) []byte {
	var out []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		lines := bytes.Split(bytes.TrimSpace(pem.EncodeToMemory(block)), []byte("\n"))
		middle := bytes.Join(lines[1:len(lines)-1], nil)
		out = append(out, bytes.Join([][]byte{lines[0], middle, lines[len(lines)-1], nil}, []byte("\n"))...)
	}
	return out
}
