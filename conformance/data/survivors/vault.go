package survivors

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"conformance/harness/must"
	"conformance/harness/process"
)

const vaultConfiguration = `{"storage": {"etcd": {"address": "http://%s", "ha_enabled": "true"}}, "disable_mlock": true,
 "listener": {"tcp": {"address": "%[2]s", "cluster_address": "%[3]s", "tls_disable": true}}, "api_addr": "http://%[2]s"}`

// vault is one Vault, which leads by a lock in the store and caches all that it reads or writes.
type vault struct {
	*stage
	address, file string
	process       *process.Process
	// key unseals it, and token is that of its root.
	key, token string
}

// rollBackUnderVault takes back a secret and a rotation of the key, long after Vault has taken its lock. A Vault that went on leading
// would serve the later secret, and encrypt new ones with a key that the store no longer has.
func (r *run) rollBackUnderVault() {
	r.beginAnew("vault")
	v := startVault(r.stage, r.address)
	v.call(r.ctx, "POST", "sys/mounts/kv", `{"type": "kv"}`)
	v.call(r.ctx, "PUT", "kv/old", `{"v": "good"}`)

	moment := r.markMoment()
	v.call(r.ctx, "PUT", "kv/old", `{"v": "mistake"}`)
	v.call(r.ctx, "PUT", "sys/rotate", "")
	v.expectSecret("old", "mistake")
	r.rollBackTo(moment)

	// Its first answer counts, since a later one could hide a time in which it has led on its cache.
	v.awaitLeading()
	v.expectSecret("old", "good")
	v.call(r.ctx, "PUT", "kv/new", `{"v": "kept"}`)

	must.Do(v.process.Stop(process.Patient(waitLimit)))
	v.start()
	v.unseal()
	v.expectSecret("new", "kept")
	log.Print("rollback under Vault: it serves the earlier secret, and keeps a new one")
}

func startVault(s *stage, store string) *vault {
	ports := must.Get(process.FreePorts(2))
	v := &vault{stage: s, address: fmt.Sprint("127.0.0.1:", ports[0]), file: filepath.Join(s.dir, "vault.json")}
	settings := fmt.Sprintf(vaultConfiguration, store, v.address, fmt.Sprint("127.0.0.1:", ports[1]))
	must.Do(os.WriteFile(v.file, []byte(settings), 0o644))
	v.start()

	var initialised struct {
		Keys      []string
		RootToken string `json:"root_token"`
	}
	must.Do(json.Unmarshal(v.call(s.ctx, "PUT", "sys/init", `{"secret_shares": 1, "secret_threshold": 1}`), &initialised))
	v.key, v.token = initialised.Keys[0], initialised.RootToken
	v.unseal()
	return v
}

func (v *vault) start() {
	v.process = must.Get(process.Start(process.Spec{Name: "Vault", Binary: installed("vault"), Args: []string{"server", "-config", v.file},
		Env: []string{"HOME=" + v.dir}, Log: filepath.Join(v.dir, "vault.log")}))
	v.atEnd(v.process.Kill)
	v.await("Vault to listen", func(ctx context.Context) { v.call(ctx, "GET", "sys/seal-status", "") }, v.process)
}

func (v *vault) unseal() {
	v.call(v.ctx, "PUT", "sys/unseal", fmt.Sprintf(`{"key": %q}`, v.key))
	v.awaitLeading()
}

func (v *vault) awaitLeading() {
	v.await("Vault to lead", func(ctx context.Context) { v.call(ctx, "GET", "sys/health", "") }, v.process)
}

func (v *vault) expectSecret(name, want string) {
	var secret struct{ Data struct{ V string } }
	must.Do(json.Unmarshal(v.call(v.ctx, "GET", "kv/"+name, ""), &secret))
	must.Do(expect(secret.Data.V == want, "the secret %s is %q instead of %q", name, secret.Data.V, want))
}

// call returns the body of a successful answer.
func (v *vault) call(ctx context.Context, method, path, body string) []byte {
	request := must.Get(http.NewRequestWithContext(ctx, method, "http://"+v.address+"/v1/"+path, strings.NewReader(body)))
	request.Header.Set("X-Vault-Token", v.token)
	response := must.Get(http.DefaultClient.Do(request))
	defer response.Body.Close()

	answer := must.Get(io.ReadAll(response.Body))
	must.Do(expect(response.StatusCode < 300, "%s %s: %s %s", method, path, response.Status, answer))
	return answer
}
