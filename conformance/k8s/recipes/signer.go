package recipes

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"

	"conformance/harness/hosts"
	"conformance/harness/must"
)

// signer is a CA as Kamaji and HyperShift read it: the first certificate of its file signs, and all of them are trusted.
type signer struct {
	file        []byte
	certificate *x509.Certificate
	key         *rsa.PrivateKey
}

// readSigner takes only RSA in PKCS #1, because some versions of both cannot read PKCS #8.
func readSigner(file, key []byte) signer {
	s := signer{
		file:        file,
		certificate: must.Get(x509.ParseCertificate(firstBlock(file))),
		key:         must.Get(x509.ParsePKCS1PrivateKey(firstBlock(key))),
	}
	expect(s.key.PublicKey.Equal(s.certificate.PublicKey), "the CA's key is not that of its first certificate, %s", s.certificate.Subject)
	return s
}

// sign makes a new key and a certificate for it.
func (s signer) sign(template *x509.Certificate) hosts.Credentials {
	key := must.Get(rsa.GenerateKey(rand.Reader, 2048))
	certificate := must.Get(x509.CreateCertificate(rand.Reader, template, s.certificate, key.Public(), s.key))
	return hosts.Credentials{
		CA:          string(s.file),
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})),
		Key:         string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
	}
}

func firstBlock(text []byte) []byte {
	block, _ := pem.Decode(text)
	expect(block != nil, "an entry of a Secret is missing, or is not in PEM")
	return block.Bytes
}
