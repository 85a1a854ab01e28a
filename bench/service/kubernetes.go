package service

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

// configMaps is the number of objects that each control plane is given.
const configMaps = 200

// store is where an API server keeps its objects: URLs, and the flags for their TLS.
type store struct {
	urls  string
	flags []string
}

// kubernetes runs real API servers, each on an account or on three etcds, and measures the memory of the stores.
func (b *bench) kubernetes() {
	var memory, databaseMemory, etcdMemory, cpu, etcdCPU float64
	b.scope(func() {
		database := b.startDatabase()
		service := b.startService(database.Journal, 3)
		var stores []store
		for number := range b.planes {
			must.Do(service.Admin().Apply(b.ctx, hosts.Document{Name: accountName(number)}))
			dir := b.saveCredentials(service, accountName(number))
			stores = append(stores, store{"https://" + strings.Join(service.Endpoints(), ",https://"), []string{
				"--etcd-cafile=" + filepath.Join(dir, "ca.crt"), "--etcd-certfile=" + filepath.Join(dir, "client.crt"),
				"--etcd-keyfile=" + filepath.Join(dir, "client.key")}})
		}
		memory, cpu = b.underAPIServers(stores, ofHosts(service))
		databaseMemory = b.ofDatabase(database).mebibytes()
	})
	b.scope(func() {
		var stores []store
		var all processes
		for range b.planes {
			etcds := b.startEtcds()
			stores = append(stores, store{urls: "http://" + strings.Join(etcds.Endpoints(), ",http://")})
			all = append(all, ofEtcds(etcds)...)
		}
		etcdMemory, etcdCPU = b.underAPIServers(stores, all)
	})

	under := fmt.Sprintf("%d API servers: ", b.planes)
	b.report(row{under + "memory of three hosts, or of three etcds for each", "MiB", memory, etcdMemory, ofEtcd(0.2)})
	b.report(row{under + "the same with PostgreSQL's", "MiB", memory + databaseMemory, etcdMemory, goal{}})
	b.report(row{under + "CPU of those hosts or etcds", "ms/s", cpu, etcdCPU, goal{}})
}

// saveCredentials returns the directory into which the command line has written them.
func (b *bench) saveCredentials(service *hosts.Service, account string) string {
	dir := filepath.Join(b.tempDir(), account)
	must.Get(process.Run(b.ctx, b.binary, "account", "credentials", account, "--out", dir, "--admin", string(service.Admin())))
	return dir
}

// underAPIServers starts and fills an API server on each store, and measures the processes while those are left alone.
func (b *bench) underAPIServers(stores []store, measured processes) (mebibytes, cpu float64) {
	authority := must.Get(pki.New(b.tempDir(), "control planes"))
	must.Do(kubernetes.IssueAll(authority, ""))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: must.Get(authority.Client("admin"))}}

	// One after the other, because an API server gives up if its start takes too long.
	for number, s := range stores {
		url := fmt.Sprintf("https://127.0.0.1:%d", must.Get(process.FreePorts(1))[0])
		// Of two flags with the same name, the later one counts.
		args := append(kubernetes.ServerFlags(authority, url, s.urls, authority.Path(fmt.Sprint("generated-", number))), s.flags...)
		server := must.Get(process.Start(process.Spec{Binary: options.Tool("kube-apiserver"), Args: args,
			Log: authority.Path(fmt.Sprintf("apiserver-%d.log", number))}))
		b.atEnd(server.Kill)

		must.Do(process.Await(b.ctx, time.Minute, "an API server to be ready", func(ctx context.Context) (bool, string) {
			err := send(ctx, client, http.MethodGet, url+"/readyz", "")
			return err == nil, fmt.Sprint(err)
		}, server))
		inParallel(configMaps, 4, func(i int) {
			object := fmt.Sprintf(`{"metadata":{"name":"map-%d"},"data":{"value":%q}}`, i, value)
			must.Do(send(b.ctx, client, http.MethodPost, url+"/api/v1/namespaces/kube-system/configmaps", object))
		})
	}

	meter := measured.meterCPU()
	process.Pause(b.ctx, b.lasts)
	return measured.mebibytes(), meter()
}

func send(ctx context.Context, client *http.Client, method, url, body string) error {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s", method, url, response.Status)
	}
	return nil
}
