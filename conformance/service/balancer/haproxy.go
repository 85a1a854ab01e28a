package balancer

import (
	"context"
	"encoding/csv"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// shippedFile is the configuration under test.
var shippedFile = filepath.Join(options.Root(), "../deploy/haproxy/haproxy.cfg")

// haproxy is one HAProxy in front of the service. Its steps end by the package must.
type haproxy struct {
	*process.Process
	// endpoint is host:port for clients.
	endpoint string
	statsURL string
}

// without writes a copy of the shipped file in which no line ends with a setting, and returns its path.
func (r *run) without(setting string) string {
	shipped := string(must.Get(os.ReadFile(shippedFile)))
	changed := strings.ReplaceAll(shipped, " "+setting+"\n", "\n")
	if changed == shipped {
		must.Do(fmt.Errorf("no line of %s ends with %q", shippedFile, setting))
	}

	path := filepath.Join(r.service.Dir, "control.cfg")
	must.Do(os.WriteFile(path, []byte(changed), 0o644))
	return path
}

// launchHAProxy replaces every address of the file through the environment, and does not wait.
func (r *run) launchHAProxy(file string) *haproxy {
	ports := must.Get(process.FreePorts(2))
	b := &haproxy{endpoint: fmt.Sprint("127.0.0.1:", ports[0]), statsURL: fmt.Sprintf("http://127.0.0.1:%d/stats;csv", ports[1])}

	root := options.Tool("haproxy")
	libraries := must.Get(filepath.Glob(filepath.Join(root, "usr/lib/*-linux-*")))
	environment := []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":"), "RUN_AS=root", "LISTEN=" + b.endpoint,
		fmt.Sprint("VERDICT_PORT=", ports[1])}
	for _, h := range r.service.Hosts {
		name := strings.ToUpper(h.Name)
		environment = append(environment, name+"_CLIENTS="+h.Endpoint, name+"_METRICS="+r.metrics[h.Name])
	}

	b.Process = must.Get(process.Start(process.Spec{Binary: filepath.Join(root, "usr/sbin/haproxy"), Args: []string{"-db", "-f", file},
		Env: environment, Log: filepath.Join(r.service.Dir, "haproxy.log")}))
	return b
}

// stat is a column of HAProxy's statistics, for one host in a backend.
func (b *haproxy) stat(ctx context.Context, backend string, h *hosts.Host, column string) (value string, err error) {
	defer must.Return(&err)
	response := must.Get(http.DefaultClient.Do(must.Get(http.NewRequestWithContext(ctx, http.MethodGet, b.statsURL, nil))))
	defer response.Body.Close()

	rows := must.Get(csv.NewReader(response.Body).ReadAll())
	for _, row := range rows {
		if row[0] == backend && row[1] == h.Name {
			return row[slices.Index(rows[0], column)], nil
		}
	}
	return "", fmt.Errorf("the statistics have no %s/%s", backend, h.Name)
}

// await waits until each of the hosts has had a status in a backend.
func (b *haproxy) await(ctx context.Context, backend, status string, all ...*hosts.Host) {
	for _, h := range all {
		must.Do(process.Await(ctx, waitLimit, backend+"/"+h.Name+" to be "+status, func(ctx context.Context) (bool, string) {
			now, err := b.stat(ctx, backend, h, "status")
			return now == status, fmt.Sprint(now, " ", err)
		}, b.Process))
	}
}
