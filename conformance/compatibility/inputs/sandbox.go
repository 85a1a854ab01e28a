package inputs

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"conformance/harness/process"
)

const startLimit = 30 * time.Second

// sandbox runs the servers one after the other on the same ports and paths, so that derived ids are
// equal.
type sandbox struct {
	// dir is the working directory, empty at each start.
	dir string
	// client, secure and peer are host:port.
	client, secure, peer string
	// binary and server belong to the current run.
	binary string
	server *process.Process
}

func newSandbox(dir string) (*sandbox, error) {
	ports, err := process.FreePorts(3)
	if err != nil {
		return nil, err
	}
	at := func(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
	return &sandbox{dir: filepath.Join(dir, "run"), client: at(ports[0]), secure: at(ports[1]), peer: at(ports[2])}, nil
}

func (p *sandbox) fill(text string) string {
	return strings.NewReplacer("{dir}", p.dir, "{client}", p.client, "{secure}", p.secure, "{peer}", p.peer).Replace(text)
}

// usual holds the default settings. Short timeouts make etcd elect itself quickly.
var usual = [][2]string{
	{"name", "one"}, {"data-dir", "{dir}/data"},
	{"listen-client-urls", "http://{client}"}, {"advertise-client-urls", "http://{client}"},
	{"listen-peer-urls", "http://{peer}"}, {"initial-advertise-peer-urls", "http://{peer}"}, {"initial-cluster", "one=http://{peer}"},
	{"heartbeat-interval", "10"}, {"election-timeout", "50"}, {"log-level", "warn"},
}

// try runs one server on an input and describes the result.
func (p *sandbox) try(ctx context.Context, binary string, one input) (string, error) {
	if err := os.RemoveAll(p.dir); err != nil {
		return "", err
	}
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return "", err
	}
	if one.prepare != nil {
		if err := one.prepare(p.dir); err != nil {
			return "", err
		}
	}
	args, err := p.arguments(one)
	if err != nil {
		return "", err
	}
	var env []string
	for _, setting := range one.env {
		env = append(env, p.fill(setting))
	}
	p.binary = binary
	p.server, err = process.Start(process.Spec{Binary: binary, Args: args, Env: env, Dir: p.dir, Log: filepath.Join(p.dir, "log")})
	if err != nil {
		return "", err
	}
	defer func() { p.server.Kill() }()
	if started, err := p.serves(ctx); err != nil || !started {
		return refused, err
	}
	if one.look == nil {
		return "serves", nil
	}
	return one.look(ctx, p)
}

func (p *sandbox) arguments(one input) ([]string, error) {
	var args []string
	if one.config == "" && one.save == nil {
		for _, setting := range usual {
			args = append(args, "--"+setting[0]+"="+p.fill(setting[1]))
		}
		for _, arg := range one.args {
			args = append(args, p.fill(arg))
		}
		return args, nil
	}
	var text strings.Builder
	for _, setting := range usual {
		fmt.Fprintf(&text, "%s: %s\n", setting[0], p.fill(setting[1]))
	}
	text.WriteString(p.fill(one.config))
	file := []byte(text.String())
	if one.save != nil {
		file = one.save(file)
	}
	path := filepath.Join(p.dir, "etcd.conf")
	return []string{"--config-file=" + path}, os.WriteFile(path, file, 0o600)
}

// serves waits until the server is healthy; false if it has ended instead.
func (p *sandbox) serves(ctx context.Context) (bool, error) {
	err := process.Await(ctx, startLimit, p.server.Name+" to serve or to end", func(ctx context.Context) (bool, string) {
		if !p.server.Alive() {
			return true, ""
		}
		page, err := p.page(ctx, "GET", "/health", "")
		return err == nil && strings.Contains(page, `"true"`), fmt.Sprint(page, err)
	})
	return p.server.Alive(), err
}

// page sends an HTTP request and returns the body.
func (p *sandbox) page(ctx context.Context, method, path, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+p.client+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

// members are the ids, names and URLs, which follow from the settings.
func members(ctx context.Context, p *sandbox) (string, error) {
	page, err := p.page(ctx, "POST", "/v3/cluster/member/list", "{}")
	if err != nil {
		return "", err
	}
	var list struct {
		Header  struct{ Cluster_ID string }
		Members []map[string]any
	}
	if err := json.Unmarshal([]byte(page), &list); err != nil {
		return "", fmt.Errorf("%w: %s", err, page)
	}
	return fmt.Sprint(list.Header.Cluster_ID, list.Members), nil
}

// quota is the size at which writes are refused.
func quota(ctx context.Context, p *sandbox) (string, error) {
	page, err := p.page(ctx, "GET", "/metrics", "")
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "etcd_server_quota_backend_bytes ") {
			_, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			number, err := strconv.ParseFloat(value, 64)
			return fmt.Sprint(number), err
		}
	}
	return "no quota in /metrics", err
}
