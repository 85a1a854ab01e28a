package survivors

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// The script follows luaKey, the only key with luaPrefix.
const (
	luaPrefix = "/lua/"
	luaKey    = luaPrefix + "route"
)

var (
	//go:embed nginx.conf
	nginxConfiguration string
	//go:embed client.lua
	luaScript []byte
)

// lua is an nginx that runs client.lua.
type lua struct {
	*stage
	store   *clientv3.Client
	process *process.Process
	url     string
	// values counts those that the key was given, so that none comes twice.
	values int
}

// cached is what the script knows of the key.
type cached struct {
	Value string
	// Source is "list" or "watch".
	Source string
}

func startLua(s *stage, address string, store *clientv3.Client) *lua {
	root := filepath.Join(options.Root(), "bin/survivors/nginx")
	dir := s.folder("nginx")
	listen := fmt.Sprint("127.0.0.1:", must.Get(process.FreePorts(1))[0])
	l := &lua{stage: s, store: store, url: "http://" + listen}
	l.put(s.ctx)

	// Debian's folders for libraries are named after the architecture.
	libraries := must.Get(filepath.Glob(root + "/usr/lib/*-linux-*"))
	must.Do(expect(len(libraries) == 1, "nginx is not installed: run conformance/data/survivors/install.sh"))
	libraries = append(libraries, must.Get(filepath.Glob(root+"/lib/*-linux-*"))...)

	settings := map[string]string{"ROOT": root, "LIBRARIES": libraries[0], "DIR": dir, "LISTEN": listen, "STORE": address, "KEY": luaKey}
	file := filepath.Join(dir, "nginx.conf")
	must.Do(os.WriteFile(file, []byte(os.Expand(nginxConfiguration, func(name string) string { return settings[name] })), 0o644))
	must.Do(os.WriteFile(filepath.Join(dir, "client.lua"), luaScript, 0o644))

	l.process = must.Get(process.Start(process.Spec{Binary: root + "/usr/sbin/nginx", Args: []string{"-p", dir, "-c", file, "-e", "stderr"},
		Env: []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}, Log: filepath.Join(s.dir, "nginx.log")}))
	s.atEnd(l.process.Kill)
	return l
}

// check waits until the script has the store's value, and then has it see an event and swap the value.
func (l *lua) check() {
	l.awaitValue(valueOf(l.ctx, l.store, luaKey))

	// A script that is just listing again may get a value by that list. It has no reason to list a second time.
	if l.awaitValue(l.put(l.ctx)).Source != "watch" {
		source := l.awaitValue(l.put(l.ctx)).Source
		must.Do(expect(source == "watch", "it learns of changes only by a %s", source))
	}

	swapped := l.nextValue()
	var swap struct{ Succeeded bool }
	l.ask(l.ctx, "/swap?value="+swapped, &swap)
	must.Do(expect(swap.Succeeded, "its compare-and-swap has failed, although it had seen the last change"))
	stored := valueOf(l.ctx, l.store, luaKey)
	must.Do(expect(stored == swapped, "it has written %q, but the store has %q", swapped, stored))
	l.awaitValue(swapped)
}

func (l *lua) nextValue() string {
	l.values++
	return fmt.Sprint("value-", l.values)
}

// put gives the key a new value behind the script's back, and returns it.
func (l *lua) put(ctx context.Context) string {
	value := l.nextValue()
	must.Get(l.store.Put(ctx, luaKey, value))
	return value
}

func (l *lua) awaitValue(want string) (got cached) {
	l.await("the script to know of "+want, func(ctx context.Context) {
		l.ask(ctx, "/cached", &got)
		must.Do(expect(got.Value == want, "it has %q from a %s", got.Value, got.Source))
	}, l.process)
	return got
}

func (l *lua) ask(ctx context.Context, path string, answer any) {
	response := must.Get(http.DefaultClient.Do(must.Get(http.NewRequestWithContext(ctx, http.MethodGet, l.url+path, nil))))
	defer response.Body.Close()
	body := must.Get(io.ReadAll(response.Body))
	must.Do(expect(response.StatusCode == http.StatusOK, "nginx answers %s with %s", path, response.Status))
	must.Do(json.Unmarshal(body, answer))
}
