package encryption

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	kmsapi "k8s.io/kms/apis/v2"
	"k8s.io/kms/pkg/service"

	"conformance/harness/must"
)

// annotation must come back with the ciphertext, as it must for Azure Key Vault's plugin.
const annotation = "context.kms.example"

// plugin is a KMS v2 plugin whose keys can be rotated and destroyed.
type plugin struct {
	socket  string
	server  *grpc.Server
	keys    sync.Map
	current atomic.Value
}

func (p *plugin) start() {
	p.server = grpc.NewServer()
	kmsapi.RegisterKeyManagementServiceServer(p.server, service.NewGRPCService(p.socket, time.Minute, p))
	go p.server.Serve(must.Get(net.Listen("unix", p.socket)))
}

func (p *plugin) rotate(id string) {
	p.keys.Store(id, must.Get(cipher.NewGCMWithRandomNonce(must.Get(aes.NewCipher([]byte(rand.Text()[:16]))))))
	p.current.Store(id)
}

func (p *plugin) Status(context.Context) (*service.StatusResponse, error) {
	return &service.StatusResponse{Version: "v2", Healthz: "ok", KeyID: p.current.Load().(string)}, nil
}

func (p *plugin) Encrypt(_ context.Context, uid string, data []byte) (*service.EncryptResponse, error) {
	id := p.current.Load().(string)
	key, _ := p.keys.Load(id)
	return &service.EncryptResponse{KeyID: id, Ciphertext: key.(cipher.AEAD).Seal(nil, nil, data, []byte(uid)),
		Annotations: map[string][]byte{annotation: []byte(uid)}}, nil
}

func (p *plugin) Decrypt(_ context.Context, _ string, request *service.DecryptRequest) ([]byte, error) {
	key, ok := p.keys.Load(request.KeyID)
	if !ok {
		return nil, fmt.Errorf("key %s was destroyed", request.KeyID)
	}
	return key.(cipher.AEAD).Open(nil, nil, request.Ciphertext, request.Annotations[annotation])
}
