package certificates

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	_ "crypto/sha1" // Old certificates are signed over it.
	_ "crypto/sha256"
	_ "crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"slices"
	"time"
)

// form describes a certificate, which may be invalid. crypto/x509 creates only valid ones.
type form struct {
	subject pkix.Name
	// version is 1, 2 or 3; others are written as they are.
	version int
	serial  *big.Int
	// from and to are written as they are if their kind is set, else as UTCTime.
	from, to   time.Time
	validity   []asn1.RawValue
	key        string
	signed     scheme
	extensions []pkix.Extension
	// rawSubject stands for subject if it is set, rawIssuer for the issuer's.
	rawSubject, rawIssuer []byte
	// edit changes the certificate before signing, damage after it.
	edit, damage func([]byte) []byte
}

// entity is a certificate with its key.
type entity struct {
	der     []byte
	subject []byte
	key     crypto.Signer
}

// change is one thing that a certificate says otherwise than usual.
type change func(*form)

// scheme is how a certificate is signed. Without an identifier it follows from the signer's key.
type scheme struct {
	identifier asn1.ObjectIdentifier
	parameters asn1.RawValue
	options    crypto.SignerOpts
	// named, if set, is written to the certificate instead.
	named asn1.ObjectIdentifier
}

var (
	sha256RSA = scheme{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 11}, asn1.NullRawValue, crypto.SHA256, nil}
	sha384RSA = scheme{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 12}, asn1.NullRawValue, crypto.SHA384, nil}
	sha512RSA = scheme{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 13}, asn1.NullRawValue, crypto.SHA512, nil}
	sha1RSA   = scheme{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 5}, asn1.NullRawValue, crypto.SHA1, nil}
	sha256EC  = scheme{asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}, asn1.RawValue{}, crypto.SHA256, nil}
	sha384EC  = scheme{asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 3}, asn1.RawValue{}, crypto.SHA384, nil}
	sha512EC  = scheme{asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 4}, asn1.RawValue{}, crypto.SHA512, nil}
	sha1EC    = scheme{asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 1}, asn1.RawValue{}, crypto.SHA1, nil}
	plainEd   = scheme{asn1.ObjectIdentifier{1, 3, 101, 112}, asn1.RawValue{}, crypto.Hash(0), nil}
)

// pss is RSA-PSS with one hash for all and a salt of this length.
func pss(hash crypto.Hash, number, salt int) scheme {
	type identifier struct {
		Algorithm  asn1.ObjectIdentifier
		Parameters asn1.RawValue `asn1:"optional"`
	}
	digest := identifier{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, number}, asn1.NullRawValue}
	parameters := marshal(struct {
		Hash identifier `asn1:"explicit,tag:0"`
		MGF  identifier `asn1:"explicit,tag:1"`
		Salt int        `asn1:"explicit,tag:2"`
	}{digest, identifier{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 8}, asn1.RawValue{FullBytes: marshal(digest)}}, salt})
	return scheme{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10}, asn1.RawValue{FullBytes: parameters},
		&rsa.PSSOptions{SaltLength: salt, Hash: hash}, nil}
}

// marshal encodes a value whose encoding cannot fail.
func marshal(value any) []byte {
	der, err := asn1.Marshal(value)
	if err != nil {
		panic(err)
	}
	return der
}

// keys are made once for each name, and a certificate once for all that it says.
type keys struct {
	made   map[string]crypto.Signer
	issued map[string][]byte
}

func newKeys() keys { return keys{map[string]crypto.Signer{}, map[string][]byte{}} }

// get creates a key such as "rsa-2048", "p-256" or "ed25519". A suffix after a colon distinguishes keys of one kind.
func (k keys) get(name string) crypto.Signer {
	if key := k.made[name]; key != nil {
		return key
	}
	var kind string
	var bits int
	var err error
	var key crypto.Signer
	if _, err = fmt.Sscanf(name, "rsa-%d", &bits); err == nil {
		kind = "rsa"
	} else if _, err = fmt.Sscanf(name, "p-%d", &bits); err == nil {
		kind = "ec"
	}
	switch {
	case kind == "rsa" && bits < 1024:
		key = newSmallRSA(bits)
	case kind == "rsa":
		key, err = rsa.GenerateKey(rand.Reader, bits)
	case kind == "ec":
		curve := map[int]elliptic.Curve{224: elliptic.P224(), 256: elliptic.P256(), 384: elliptic.P384(), 521: elliptic.P521()}[bits]
		key, err = ecdsa.GenerateKey(curve, rand.Reader)
	default:
		_, key, err = ed25519.GenerateKey(rand.Reader)
	}
	if err != nil {
		panic(err)
	}
	k.made[name] = key
	return key
}

// smallRSA signs with keys that Go's crypto/rsa refuses to use.
type smallRSA struct {
	public  rsa.PublicKey
	private *big.Int
}

func newSmallRSA(bits int) *smallRSA {
	for {
		p, errP := rand.Prime(rand.Reader, bits/2)
		q, errQ := rand.Prime(rand.Reader, bits/2)
		if errP != nil || errQ != nil {
			panic("no primes")
		}
		one := big.NewInt(1)
		phi := new(big.Int).Mul(new(big.Int).Sub(p, one), new(big.Int).Sub(q, one))
		private := new(big.Int).ModInverse(big.NewInt(65537), phi)
		if private != nil && p.Cmp(q) != 0 {
			return &smallRSA{rsa.PublicKey{N: new(big.Int).Mul(p, q), E: 65537}, private}
		}
	}
}

func (s *smallRSA) Public() crypto.PublicKey { return &s.public }

// Sign makes a signature of PKCS #1 v1.5 over SHA-256.
func (s *smallRSA) Sign(_ io.Reader, digest []byte, _ crypto.SignerOpts) ([]byte, error) {
	prefix := []byte{0x30, 0x31, 0x30, 0x0d, 0x06, 0x09, 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, 0x01, 0x05, 0x00, 0x04, 0x20}
	size := s.public.Size()
	message := slices.Concat([]byte{0, 1}, slices.Repeat([]byte{0xff}, size-3-len(prefix)-len(digest)), []byte{0}, prefix, digest)
	return new(big.Int).Exp(new(big.Int).SetBytes(message), s.private, s.public.N).FillBytes(make([]byte, size)), nil
}

func schemeOf(key crypto.Signer) scheme {
	switch key := key.Public().(type) {
	case *rsa.PublicKey:
		return sha256RSA
	case *ecdsa.PublicKey:
		switch key.Curve {
		case elliptic.P384():
			return sha384EC
		case elliptic.P521():
			return sha512EC
		}
		return sha256EC
	}
	return plainEd
}

type validity struct{ From, To asn1.RawValue }

// issue makes a certificate; without a signer it signs itself.
func (k keys) issue(f form, by *entity) *entity {
	key := k.get(f.key)
	subject := f.rawSubject
	if subject == nil {
		subject = marshal(f.subject.ToRDNSequence())
	}
	if by == nil {
		by = &entity{subject: subject, key: key}
	}
	issuer := f.rawIssuer
	if issuer == nil {
		issuer = by.subject
	}
	signed := f.signed
	if signed.identifier == nil {
		signed = schemeOf(by.key)
	}
	algorithm := pkix.AlgorithmIdentifier{Algorithm: signed.identifier, Parameters: signed.parameters}
	outer := algorithm
	if signed.named != nil {
		outer.Algorithm = signed.named
	}
	dates := f.validity
	if dates == nil {
		dates = []asn1.RawValue{utc(f.from), utc(f.to)}
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		panic(err)
	}
	tbs := marshal(struct {
		Version    int `asn1:"optional,explicit,default:0,tag:0"`
		Serial     *big.Int
		Algorithm  pkix.AlgorithmIdentifier
		Issuer     asn1.RawValue
		Validity   validity
		Subject    asn1.RawValue
		Key        asn1.RawValue
		Extensions []pkix.Extension `asn1:"omitempty,optional,explicit,tag:3"`
	}{f.version - 1, f.serial, algorithm, raw(issuer), validity{dates[0], dates[1]}, raw(subject), raw(public), f.extensions})
	if f.edit != nil {
		tbs = f.edit(tbs)
	}
	id := fmt.Sprintf("%s %v %p", tbs, outer.Algorithm, by.key)
	if k.issued[id] == nil {
		signature := sign(tbs, by.key, signed.options)
		k.issued[id] = marshal(struct {
			TBS       asn1.RawValue
			Algorithm pkix.AlgorithmIdentifier
			Signature asn1.BitString
		}{raw(tbs), outer, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}})
	}
	der := k.issued[id]
	if f.damage != nil {
		der = f.damage(der)
	}
	return &entity{der, subject, key}
}

func sign(message []byte, key crypto.Signer, options crypto.SignerOpts) []byte {
	if hash := options.HashFunc(); hash != 0 {
		h := hash.New()
		h.Write(message)
		message = h.Sum(nil)
	}
	signature, err := key.Sign(rand.Reader, message, options)
	if err != nil {
		panic(err)
	}
	return signature
}

func raw(der []byte) asn1.RawValue { return asn1.RawValue{FullBytes: der} }

func utc(at time.Time) asn1.RawValue {
	return asn1.RawValue{Tag: asn1.TagUTCTime, Bytes: []byte(at.UTC().Format("060102150405Z"))}
}

func generalized(at time.Time) asn1.RawValue {
	return asn1.RawValue{Tag: asn1.TagGeneralizedTime, Bytes: []byte(at.UTC().Format("20060102150405Z"))}
}

func block(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// pems is a file of certificates.
func pems(all []*entity) []byte {
	var text []byte
	for _, one := range all {
		text = append(text, block("CERTIFICATE", one.der)...)
	}
	return text
}
