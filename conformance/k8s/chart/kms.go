package chart

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"log"
	"os"
	"time"

	"k8s.io/kms/pkg/service"

	"conformance/harness/must"
)

// The image of the KMS plugin holds the judge itself, which becomes the plugin when it is started under this path.
const (
	kmsImage   = "localhost/kms-plugin:1"
	kmsProgram = "/usr/local/bin/kms-plugin"
	kmsSocket  = "/run/kms/plugin.sock"
)

var withKMS = values{"encryption.secretName=keys,encryption.kmsPlugin.image=" + kmsImage, "encryption.kmsPlugin.args={" + kmsSocket + "}"}

func kmsConfiguration() secret {
	return encryptionConfiguration("kms: {apiVersion: v2, name: judge, endpoint: 'unix://" + kmsSocket + "', timeout: 30s}")
}

func encryptionConfiguration(provider string) secret {
	return secret{"config.yaml": []byte(`apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: ['*.*']
  providers:
  - ` + provider)}
}

func init() {
	if os.Args[0] != kmsProgram {
		return
	}
	// The plugins of all pods must have one key, as those of a real KMS do.
	key := sha256.Sum256([]byte("the judge's key"))
	plugin := kmsPlugin{must.Get(cipher.NewGCMWithRandomNonce(must.Get(aes.NewCipher(key[:]))))}
	_ = os.Remove(os.Args[1])
	log.Fatal(service.NewGRPCService(os.Args[1], time.Minute, plugin).ListenAndServe())
}

type kmsPlugin struct{ key cipher.AEAD }

func (kmsPlugin) Status(context.Context) (*service.StatusResponse, error) {
	return &service.StatusResponse{Version: "v2", Healthz: "ok", KeyID: "1"}, nil
}

func (p kmsPlugin) Encrypt(_ context.Context, _ string, data []byte) (*service.EncryptResponse, error) {
	return &service.EncryptResponse{KeyID: "1", Ciphertext: p.key.Seal(nil, nil, data, nil)}, nil
}

func (p kmsPlugin) Decrypt(_ context.Context, _ string, request *service.DecryptRequest) ([]byte, error) {
	return p.key.Open(nil, nil, request.Ciphertext, nil)
}
