package controller

// The hosts, and what an operator and a client see of them.

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/process"
)

// host serves its admin API only over mutual TLS, unlike those of the package hosts.
type host struct {
	endpoint, admin string
	spec            process.Spec
	process         *process.Process
}

// view is an account as the service shows it.
type view struct {
	ID, State string
	Document  struct {
		Quota      string
		Throughput struct{ Ceiling int }
		Retention  struct{ History string }
		Clients    struct{ CA, Of string }
	}
}

// addHost starts another host of the service.
func (r *run) addHost() {
	name := fmt.Sprintf("h%d", len(r.hosts)+1)
	r.hosts = append(r.hosts, r.newHost(name, "--journal="+r.database.Journal(name), "--listen-peer-urls=https://"+freeAddress()))
}

func (r *run) newHost(name string, extra ...string) *host {
	h := &host{endpoint: "https://" + freeAddress(), admin: "https://" + freeAddress()}
	args := []string{"host", "--name=" + name, "--data-dir=" + r.path(name), "--listen-client-urls=" + h.endpoint,
		"--listen-admin-urls=" + h.admin, "--admin-cert-file=" + r.admins.Path("api.crt"), "--admin-key-file=" + r.admins.Path("api.key"),
		"--admin-trusted-ca-file=" + r.admins.Path("ca.crt"), "--admin-allowed-cn=operator,controller"}
	h.spec = process.Spec{Name: name, Binary: r.meridian, Args: append(args, extra...)}
	r.startHost(h)
	return h
}

func (r *run) startHost(h *host) {
	h.process = r.start(h.spec)
	r.await(h.spec.Name+" to answer", func() { must.Get(r.commandAt(h, "account list")) }, h.process)
}

func (r *run) adminFlags(h *host, user string) []string {
	return []string{"--admin=" + h.admin, "--admin-cacert=" + r.admins.Path("ca.crt"),
		"--admin-cert=" + r.admins.Path(user+".crt"), "--admin-key=" + r.admins.Path(user+".key")}
}

// commandAt runs meridian as the operator, with arguments that are separated by spaces.
func (r *run) commandAt(h *host, args string) (string, error) {
	return process.Run(r.ctx, r.meridian, append(strings.Fields(args), r.adminFlags(h, "operator")...)...)
}

func (r *run) command(args string) string { return must.Get(r.commandAt(r.hosts[0], args)) }

func (r *run) show(name string) (account view) {
	must.Do(json.Unmarshal([]byte(r.command("account show -w json "+name)), &account))
	return account
}

func (r *run) expectNoAccount(h *host, name string) {
	said, _ := r.commandAt(h, "account show "+name)
	expectText(said, "there is no account "+name)
}

// logged counts the lines with a message about an account in the log of the host that the controller asks.
func (r *run) logged(message, account string) (count int) {
	for line := range strings.Lines(string(must.Get(os.ReadFile(r.hosts[0].process.Log)))) {
		var entry struct{ Msg, Account string }
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Msg == message && entry.Account == account {
			count++
		}
	}
	return count
}

func (r *run) issued(account string) int { return r.logged("issued a client certificate", account) }

// awaitPasses returns when the controller has finished a whole pass over an Account, which must have the default quota. Each
// reverted drift shows a pass, and the second cannot begin before the first has ended.
func (r *run) awaitPasses(name string) {
	file := r.path("drift.yaml")
	must.Do(os.WriteFile(file, []byte("{name: "+name+", quota: 1GiB}"), 0o600))
	for range 2 {
		r.command("account apply -f " + file)
		r.await("the quota of "+name+" to be reverted", func() { expectEqual("the quota", r.show(name).Document.Quota, "2GiB") })
	}
}

// asClient connects with nothing but the entries of a Secret.
func (r *run) asClient(entries map[string][]byte, do func(context.Context, *clientv3.Client)) {
	credentials := hosts.Credentials{CA: string(entries["ca.crt"]), Certificate: string(entries["tls.crt"]), Key: string(entries["tls.key"])}
	client := must.Get(hosts.Connect(strings.Split(string(entries["endpoints"]), ","), must.Get(credentials.Config())))
	defer client.Close()

	ctx, cancel := context.WithTimeout(r.ctx, process.Patient(30*time.Second))
	defer cancel()
	do(ctx, client)
}

func (r *run) put(entries map[string][]byte, value string) {
	r.asClient(entries, func(ctx context.Context, client *clientv3.Client) { must.Get(client.Put(ctx, "key", value)) })
}

// expectValue checks what put has written. An account without it has the empty value.
func (r *run) expectValue(entries map[string][]byte, want string) {
	r.asClient(entries, func(ctx context.Context, client *clientv3.Client) {
		got := ""
		for _, pair := range must.Get(client.Get(ctx, "key")).Kvs {
			got = string(pair.Value)
		}
		expectEqual("the value in the account", got, want)
	})
}
