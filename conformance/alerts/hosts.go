package alerts

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// about selects the alerts of that name for one account.
func about(name, account string) alert { return alert{name, fmt.Sprintf("account=%q", account)} }

func (s *stage) enter(h *hosts.Host, config *tls.Config) *clientv3.Client {
	return s.own(hosts.Connect([]string{h.Endpoint}, config))
}

// command runs a subcommand against the host's admin API.
func (s *stage) command(h *hosts.Host, words ...string) {
	must.Get(process.Run(s.ctx, s.meridian, append(words, "--admin", string(h.Admin))...))
}

func troubledAccounts(s *stage) {
	h := s.host(hosts.Options{})
	url := string(h.Admin)
	create := func(document hosts.Document) *clientv3.Client {
		client := s.enter(h, must.Get(h.Admin.Create(s.ctx, document)))
		must.Do(s.put(client, "key", 1))
		return client
	}

	full := create(hosts.Document{Name: "full", Quota: "2MiB"})
	s.provoke(url, "an account at its quota", once, func() { s.fill(full, 100_000) },
		about("MeridianAccountQuotaNearlyUsed", "full"), about("MeridianAccountCritical", "full"))

	lost := create(hosts.Document{Name: "lost"})
	folder := filepath.Join(h.Data, "accounts", must.Get(h.Admin.Show(s.ctx, "lost")).ID)
	s.provoke(url, "an account whose folder is gone", once, func() {
		must.Do(h.Stop())
		must.Do(os.Rename(folder, s.path("aside")))
		must.Do(h.Start(s.ctx))
		s.keepWriting(lost, 1)
	}, about("MeridianAccountFailed", "lost"))

	busy := create(hosts.Document{Name: "busy"})
	s.command(h, "account", "set", "busy", "throughput.floor=5", "throughput.ceiling=5")
	s.provoke(url, "an account above its ceiling", lasting, func() { s.keepWriting(busy, 10) },
		about("MeridianAccountThrottled", "busy"))
}

func hostWithoutDatabase(s *stage) {
	db := s.database()
	h := s.host(hosts.Options{Journal: func(string) string { return db.journal() }})
	s.provoke(string(h.Admin), "a host without its database", once, func() { db.do("keep") }, alert{name: "MeridianHostNotReady"})
}
