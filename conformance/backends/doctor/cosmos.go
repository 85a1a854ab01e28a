package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"time"

	"conformance/backends/cosmos"
	"conformance/harness/must"
	"conformance/harness/process"
)

func (j judge) cosmos() {
	account := must.Get(cosmos.Start(cosmos.Options{}, j.dir))
	defer account.Stop()
	j.local("no container", "database", "cosmos init", account.JournalWithKey(""))
	j.local("no container, with an identity", "database", "template", account.Journal(""))
	must.Get(process.Run(j.ctx, j.meridian, "cosmos", "init", account.JournalWithKey(""), "--manual", "4000"))

	member, endpoint := j.start("c1", account.Journal(""))
	j.expect("healthy member on Cosmos DB", "", "member c1", endpoint)
	account.SetRole(cosmos.NoRole)
	j.expect("identity of a running member loses its role", "database", "403", endpoint)
	member.Kill()

	member, endpoint = j.start("c1", account.JournalWithKey(""))
	account.SetKey(cosmos.NewKey())
	j.expect("account refuses a running member's key", "database", "401", endpoint)
	member.Kill()

	account = must.Get(cosmos.Start(cosmos.Options{Consistency: cosmos.BoundedStaleness}, j.dir))
	defer account.Stop()
	must.Do(account.Init(j.ctx, j.meridian))
	j.local("Bounded Staleness", "bounded-staleness", "300 s", account.Journal(""))
	// Only a key may read the throughput.
	j.local("autoscale", "autoscale bounded-staleness", "Autoscale", account.JournalWithKey(""))
	for _, c := range [][4]string{
		{"manual-index", "bounded-staleness indexing", "not automatic", `"indexingPolicy":{"automatic":false}`},
		{"no-index", "bounded-staleness indexing", "no consistent", `"indexingPolicy":{"automatic":true,"excludedPaths":[{"path":"/*"}]}`},
		{"full-index", "bounded-staleness indexing", "All fields", `"indexingPolicy":{"automatic":true,"includedPaths":[{"path":"/*"}]}`},
		{"ttl", "database", "time to live", `"defaultTtl":60`},
	} {
		createContainer(account, c[0], c[3])
		j.local("container with "+c[0], c[1], c[2], strings.Replace(account.Journal(""), "EtcdData", c[0], 1))
	}

	skewed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Date", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
		w.WriteHeader(http.StatusForbidden)
	}))
	defer skewed.Close()
	j.local("wrong clock", "database", "set the clock", fmt.Sprintf("cosmos://%s/d/c?emulator=on&key_file=%s", skewed.Listener.Addr(), account.KeyFile))
}

func createContainer(account *cosmos.Service, name, setting string) {
	body := fmt.Sprintf(`{"id":%q,"partitionKey":{"paths":["/pk"],"kind":"Hash","version":2},%s}`, name, setting)
	request := must.Get(http.NewRequest(http.MethodPost, account.URL()+"dbs/EtcdDB/colls", strings.NewReader(body)))
	key, date := strings.TrimSpace(string(must.Get(os.ReadFile(account.KeyFile)))), time.Now().UTC().Format(http.TimeFormat)
	request.Header.Set("x-ms-date", date)
	request.Header.Set("Authorization", url.QueryEscape("type=master&ver=1.0&sig="+cosmos.Sign(key, request.Method, "colls", "dbs/EtcdDB", date)))
	must.Do(must.Get(http.DefaultClient.Do(request)).Body.Close())
}
