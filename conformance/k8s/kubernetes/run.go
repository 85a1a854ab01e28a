package kubernetes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"k8s.io/klog/v2"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// run is one pass over one store: its processes, writes and observations.
type run struct {
	settings
	report
	// ctx cancels the background work.
	ctx       context.Context
	cancel    context.CancelFunc
	dir       string
	began     time.Time
	authority *pki.Authority
	// store is one process; in its place may be several members, or an account.
	store   *store
	members *members
	account *account
	// cached is an API server as people run it. plain shares its cluster and has no watch cache, so that each of its lists and
	// watches is the store's own answer. sealed has a cluster of its own under another prefix of the store, and encrypts.
	cached, plain, sealed *apiServer
	// components are kube-controller-manager and kube-scheduler.
	components []*component
	kubelets   []*kubelet
	ledger     *ledger
	// from is the revision at which the watches of the whole run begin.
	from    int64
	events  *recording
	held    *held
	outages []*outage
}

// servers are the two that share a cluster.
func (r *run) servers() []*apiServer { return []*apiServer{r.cached, r.plain} }

func (r *run) allServers() []*apiServer { return []*apiServer{r.cached, r.plain, r.sealed} }

// authorityName names the CA of a run.
const authorityName = "conformance-ca"

// prepare writes the credentials and chooses the addresses. It starts members, but not a store of one process.
func (r *run) prepare() {
	r.dir = must.Get(os.MkdirTemp("", "kubernetes-conformance-"))
	quietClient(r.dir)
	r.authority = must.Get(pki.New(r.dir, authorityName))
	for _, s := range r.allServers() {
		s.url = fmt.Sprintf("https://127.0.0.1:%d", must.Get(process.FreePorts(1))[0])
	}
	must.Do(IssueAll(r.authority, r.cached.url))
	must.Do(r.authority.Revoke())
	switch {
	case r.kind == hosted:
		r.account = &account{}
		r.startAccount()
		r.cached.etcd, r.plain.etcd = r.account.endpoints(), r.account.endpoints()
	case r.journal != "":
		r.members = &members{}
		r.startMembers()
		r.cached.etcd, r.plain.etcd = r.members.endpoints(0), r.members.endpoints(1)
	default:
		binary := r.binary
		if r.kind == moving {
			binary = r.tool("etcd")
		}
		r.store = r.newStore(binary)
		if r.kind == rolledBack {
			r.addArchive()
		}
		r.cached.etcd, r.plain.etcd = r.store.clients[0], r.store.clients[1]
	}
	r.sealed.etcd = r.cached.etcd
}

// quietClient redirects the client library's log to a file.
func quietClient(dir string) {
	flags := flag.NewFlagSet("klog", flag.ContinueOnError)
	klog.InitFlags(flags)
	klog.SetOutput(must.Get(os.Create(filepath.Join(dir, "client.log"))))
	must.Do(flags.Parse([]string{"-logtostderr=false", "-stderrthreshold=FATAL"}))
}

// performAll performs the phases of this kind of run until a vital one fails or a process is gone.
func (r *run) performAll() {
	for _, p := range phases {
		if p.traits&r.kind == 0 || r.quick && p.traits&whole != 0 {
			continue
		}
		fmt.Println(p.name)
		began := time.Now()
		err := must.Try(func() { p.do(r) })
		fmt.Printf("  took %.1f s\n", time.Since(began).Seconds())
		if r.ctx.Err() != nil {
			err = errors.New("stopped by a signal")
		}
		if err != nil {
			r.check(false, p.name, "%v", err)
		}
		gone := r.gone()
		if len(gone) > 0 {
			r.sound(gone, "every process still runs", "")
		}
		if len(gone) > 0 || r.ctx.Err() != nil || err != nil && p.traits&vital != 0 {
			return
		}
	}
}

// gone names the children that ended by themselves and are not started again.
func (r *run) gone() (all findings) {
	var children []*process.Process
	for _, s := range r.allServers() {
		children = append(children, s.process)
	}
	if r.store != nil {
		children = append(children, r.store.Process())
	}
	for _, p := range children {
		if failure := p.Failure(); failure != "" {
			all.add("%s", failure)
		}
	}
	return all
}

// eventually waits for a condition. A time-out ends the phase, because later steps depend on it.
func (r *run) eventually(limit time.Duration, name string, done func(context.Context) error,
	needed ...*process.Process) {
	began := time.Now()
	must.Do(process.Await(r.ctx, limit, name, func(ctx context.Context) (bool, string) {
		err := done(ctx)
		return err == nil, fmt.Sprint(err)
	}, needed...))
	r.check(true, name, "after %.1f s", time.Since(began).Seconds())
}

// close ends every child, the store last, and removes the data of a run that passed.
func (r *run) close() {
	r.cancel()
	for _, c := range r.components {
		<-c.ended
	}
	for _, s := range r.allServers() {
		s.process.Kill()
	}
	if r.members != nil {
		r.members.stop()
	}
	if r.account != nil {
		r.account.stop()
	}
	if r.store == nil {
		return
	}
	if r.store.Process() != nil {
		r.stopStore("store stops on SIGTERM")
	}
	if len(r.failed) == 0 {
		// This includes the earlier stages of a migration and its snapshots.
		for _, path := range must.Get(filepath.Glob(r.store.Data() + "*")) {
			must.Do(os.RemoveAll(path))
		}
	}
}
