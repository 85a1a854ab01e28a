package certificates

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"net"
	"slices"
	"time"
)

// The numbers of extensions under 2.5.29.
const (
	subjectKey  = 14
	keyUsage    = 15
	alternative = 17
	basic       = 19
	constraints = 30
	policies    = 32
	mappings    = 33
	authority   = 35
	demands     = 36
	extended    = 37
	noAny       = 54
)

// Bits of the key usage.
const (
	digitalSignature = 0
	keyEncipherment  = 2
	keyAgreement     = 4
	certSign         = 5
	crlSign          = 6
)

var (
	anyUsage   = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
	serverAuth = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	clientAuth = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
	otherUsage = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 99999, 1}
)

// with puts an extension in the place of the one with the same number, or behind the others.
func with(number int, critical bool, value []byte) change {
	return extension(asn1.ObjectIdentifier{2, 5, 29, number}, critical, value)
}

func extension(id asn1.ObjectIdentifier, critical bool, value []byte) change {
	return func(f *form) {
		without(id[len(id)-1])(f)
		f.extensions = append(f.extensions, pkix.Extension{Id: id, Critical: critical, Value: value})
	}
}

// again adds an extension even if there is one.
func again(number int, value []byte) change {
	return func(f *form) {
		f.extensions = append(f.extensions, pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, number}, Value: value})
	}
}

func without(numbers ...int) change {
	return func(f *form) {
		f.extensions = slices.DeleteFunc(f.extensions, func(e pkix.Extension) bool {
			return len(e.Id) == 4 && slices.Contains(numbers, e.Id[3])
		})
	}
}

// version is that of a certificate; before 3 it has no extensions.
func version(number int) change {
	return func(f *form) {
		f.version = number
		if number < 3 {
			f.extensions = nil
		}
	}
}

func ca(is bool, length int) change {
	return with(basic, true, marshal(struct {
		IsCA   bool `asn1:"optional"`
		Length int  `asn1:"optional,default:-1"`
	}{is, length}))
}

func usage(bits ...int) change {
	value := make([]byte, 2)
	for _, bit := range bits {
		value[bit/8] |= 0x80 >> (bit % 8)
	}
	return with(keyUsage, true, marshal(asn1.BitString{Bytes: value, BitLength: 9}))
}

func usages(all ...asn1.ObjectIdentifier) change { return with(extended, false, marshal(all)) }

func keyed(name string) change { return func(f *form) { f.key = name } }

func signedWith(s scheme) change { return func(f *form) { f.signed = s } }

func valid(from, to time.Time) change {
	return func(f *form) { f.from, f.to = from, to }
}

func dated(from, to asn1.RawValue) change {
	return func(f *form) { f.validity = []asn1.RawValue{from, to} }
}

func serial(number int64) change { return func(f *form) { f.serial = big.NewInt(number) } }

func called(name pkix.Name) change { return func(f *form) { f.subject = name } }

// name is one of the alternative names: 1 an email, 2 DNS, 6 a URI, 7 an address.
func name(kind int, value string) asn1.RawValue {
	return asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: kind, Bytes: []byte(value)}
}

func address(text string) asn1.RawValue {
	ip := net.ParseIP(text)
	if four := ip.To4(); four != nil {
		ip = four
	}
	return name(7, string(ip))
}

func names(all ...asn1.RawValue) change { return with(alternative, false, marshal(all)) }

// local are the names of the servers here, and more.
func local(more ...asn1.RawValue) change {
	return names(append([]asn1.RawValue{name(2, "localhost"), address("127.0.0.1")}, more...)...)
}

type subtree struct{ Base asn1.RawValue }

func below(all ...asn1.RawValue) []subtree {
	var trees []subtree
	for _, base := range all {
		trees = append(trees, subtree{base})
	}
	return trees
}

// constrain limits the names below a CA.
func constrain(critical bool, permitted, excluded []subtree) change {
	return with(constraints, critical, marshal(struct {
		Permitted []subtree `asn1:"optional,omitempty,tag:0"`
		Excluded  []subtree `asn1:"optional,omitempty,tag:1"`
	}{permitted, excluded}))
}

// network is a constraint on addresses.
func network(text string) asn1.RawValue {
	_, found, err := net.ParseCIDR(text)
	if err != nil {
		panic(err)
	}
	return name(7, string(found.IP)+string(found.Mask))
}

// identified gives a certificate a key identifier, and names one of its issuer.
func identified(own, issuer string) change {
	return func(f *form) {
		if own != "" {
			with(subjectKey, false, marshal([]byte(own)))(f)
		}
		if issuer != "" {
			with(authority, false, marshal(struct {
				ID []byte `asn1:"optional,tag:0"`
			}{[]byte(issuer)}))(f)
		}
	}
}

func policy(number int) asn1.ObjectIdentifier {
	return asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 99999, 2, number}
}

var anyPolicy = asn1.ObjectIdentifier{2, 5, 29, 32, 0}

func having(all ...asn1.ObjectIdentifier) change {
	var list []struct{ ID asn1.ObjectIdentifier }
	for _, id := range all {
		list = append(list, struct{ ID asn1.ObjectIdentifier }{id})
	}
	return with(policies, false, marshal(list))
}

// demanding has every certificate below the next skip ones have a policy.
func demanding(skip int) change {
	return with(demands, true, marshal([]asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: 0, Bytes: []byte{byte(skip)}}}))
}

func mapping(from, to asn1.ObjectIdentifier) change {
	return with(mappings, false, marshal([]struct{ From, To asn1.ObjectIdentifier }{{from, to}}))
}

func edited(how func([]byte) []byte) change { return func(f *form) { f.edit = how } }

func damaged(how func([]byte) []byte) change { return func(f *form) { f.damage = how } }
