package kubernetes

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"

	"conformance/harness/must"
)

const (
	sealedSecrets = 40
	// revealed is in every secret, so that a value that is not encrypted shows it.
	revealed      = "conformance-plaintext"
	plainValue    = "k8s\x00"
	firstSealed   = "k8s:enc:secretbox:v1:first:"
	secondSealed  = "k8s:enc:secretbox:v1:second:"
	encryptedKind = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - secretbox:
      keys:
%s  - identity: {}
`
)

// sealed holds the secrets of the encrypting API server and the hashes of their contents.
type sealed struct {
	*run
	typed.SecretInterface
	want map[string]string
}

// encryption runs a third API server with a separate cluster in the same store: without a key, with one, then with a new first
// key. Its responses must not change, and the stored values must match its configuration.
func (r *run) encryption() {
	s := &sealed{run: r, want: map[string]string{}}
	first, second := providerKey("first"), providerKey("second")
	s.start("")
	s.create("before")
	s.checkStored("unencrypted before encryption is configured", plainValue, sealedSecrets)
	s.start(first)
	s.checkRead("after encryption was configured")
	s.create("with-first")
	s.checkStored("new secrets encrypted, old ones as they were", firstSealed, sealedSecrets)
	s.rewrite(firstSealed)
	s.start(second + first)
	s.checkRead("by the old key")
	s.rewrite(secondSealed)
	r.closeSealed()
}

// providerKey is one key of the provider, as it stands in its configuration.
func providerKey(name string) string {
	key := make([]byte, 32)
	must.Get(rand.Read(key))
	return fmt.Sprintf("      - {name: %s, secret: %q}\n", name, base64.StdEncoding.EncodeToString(key))
}

// start starts the API server anew with the given keys, of which the first encrypts.
func (s *sealed) start(keys string) {
	server, flags := s.run.sealed, []string{"--etcd-prefix=/sealed"}
	if keys != "" {
		path := s.authority.Path("encryption.yaml")
		must.Do(os.WriteFile(path, fmt.Appendf(nil, encryptedKind, keys), 0o600))
		flags = append(flags, "--encryption-provider-config="+path)
	}
	server.process.Kill()
	s.startServer(server, flags...)
	s.SecretInterface = server.CoreV1().Secrets("default")
}

// create makes secrets of any bytes.
func (s *sealed) create(prefix string) {
	for i := range sealedSecrets {
		value := make([]byte, 64*(i+1))
		must.Get(rand.Read(value))
		name := fmt.Sprintf("%s-%02d", prefix, i)
		must.Get(s.Create(s.ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name},
			Data: map[string][]byte{"value": value, "text": []byte(revealed)}}, metav1.CreateOptions{}))
		s.want[name] = hashOf(value)
	}
}

func hashOf(value []byte) string { return fmt.Sprintf("%x", sha256.Sum256(value)) }

// checkRead verifies every secret's contents, by list and by get.
func (s *sealed) checkRead(when string) {
	listed, got := map[string]string{}, map[string]string{}
	for _, secret := range must.Get(s.List(s.ctx, metav1.ListOptions{})).Items {
		listed[secret.Name] = hashOf(secret.Data["value"])
		got[secret.Name] = hashOf(must.Get(s.Get(s.ctx, secret.Name,
			metav1.GetOptions{})).Data["value"])
	}
	wrong := append(differences(listed, s.want), differences(got, s.want)...)
	s.sound(wrong, "secrets read back "+when, "%d", len(listed))
}

// rewrite writes every secret unchanged, which encrypts it with the first key, and checks the returned and the stored values.
func (s *sealed) rewrite(prefix string) {
	for _, secret := range must.Get(s.List(s.ctx, metav1.ListOptions{})).Items {
		must.Get(s.Update(s.ctx, &secret, metav1.UpdateOptions{}))
	}
	s.checkRead("after they were rewritten")
	s.checkStored("all encrypted after they were rewritten", prefix, len(s.want))
}

// checkStored counts the stored values that begin with prefix, and checks that encrypted ones contain no clear text.
func (s *sealed) checkStored(what, prefix string, count int) {
	conn := s.dial()
	defer conn.Close()
	stored := must.Get(pb.NewKVClient(conn).Range(s.ctx,
		&pb.RangeRequest{Key: []byte("/sealed/secrets/"), RangeEnd: []byte("/sealed/secrets0")}))
	var values [][]byte
	for _, kv := range stored.Kvs {
		values = append(values, kv.Value)
	}
	begin, shown := judgeStored(values, prefix)
	s.check(begin == count && shown == 0, "secrets in the store: "+what,
		"%d of %d begin with %q; %d show their text",
		begin, len(values), prefix, shown)
}

// judgeStored counts the values that begin with prefix, and those that show their text although
// they are not kept plain.
func judgeStored(values [][]byte, prefix string) (begin, shown int) {
	for _, value := range values {
		if bytes.HasPrefix(value, []byte(prefix)) {
			begin++
		}
		if !bytes.HasPrefix(value, []byte(plainValue)) && bytes.Contains(value, []byte(revealed)) {
			shown++
		}
	}
	return begin, shown
}

// closeSealed reads the API server's metrics and log, and stops it.
func (r *run) closeSealed() {
	m := r.sealed.scrape(r.ctx)
	const transformations = "apiserver_storage_transformation_operations_total"
	good := m.sum(transformations, `status="OK"`, `transformer_prefix="k8s:enc:secretbox:v1:"`)
	bad := m.sum(transformations, `!status="OK"`)
	r.check(good > 0 && bad == 0, "sealed API server decrypts everything", "%.0f times, %.0f failed",
		good, bad)
	errors := slices.DeleteFunc(m, discarded).sum("etcd_request_errors_total")
	r.check(errors == 0, "sealed etcd_request_errors_total is empty", "%.0f", errors)
	_, outside := storageErrors(r.sealed.process.Log).split(nil)
	r.sound(outside, "sealed log has no error that names storage", "")
	r.sealed.process.Kill()
}
