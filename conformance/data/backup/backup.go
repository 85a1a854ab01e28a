// Package backup judges --archive, `meridian restore URL` and `meridian backup` with real object stores, databases and etcd.
package backup

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"conformance/backends/cosmos"
	"conformance/backends/objectstore"
	"conformance/backends/postgres"
	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Main is the area backup.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	kinds := flag.String("stores", strings.Join(objectstore.Kinds, ","), "the object stores to archive to")
	backlog := flag.Int("backlog", 150, "MiB written during an outage; from 64 on, the server wants to trim its journal")
	common := options.Parse(map[string]string{"stores": objectstore.Azurite, "backlog": "8"})
	for kind := range strings.SplitSeq(*kinds, ",") {
		fmt.Println("archive on", kind)
		must.Do(judge(&run{ctx: ctx, binary: common.Meridian}, kind, *backlog))
	}
	return nil
}

func judge(r *run, kind string, backlog int) (err error) {
	defer must.Return(&err)
	r.dir = must.Get(os.MkdirTemp("", "backup-"))
	defer process.Discard(r.dir)
	r.store = must.Get(objectstore.Start(kind, r.dir))
	defer r.store.Stop()
	defer r.killServers()
	url := r.store.URL("single")
	server := r.server(r.binary, "--archive="+url)
	must.Do(server.Restart())
	early := r.write(server, 20, 100)
	r.archived(server, early)
	r.refusals(url)
	late := r.faults(server, backlog)
	server.Kill()
	r.meridian("backup", "verify", url)
	snapshot := r.exportToEtcd(url, late)
	r.resume(url, late)
	r.restoreInPlace(server, url, early, late)
	r.sharedJournals(url, snapshot, early, late)
	return nil
}

func (r *run) refusals(url string) {
	refused := func(url, words string) {
		server := r.server(r.binary, "--archive="+url)
		expect(server.Restart() != nil && strings.Contains(server.ExitReason(), words), "%s: no %q in %s", url, words, server.ExitReason())
		_, err := os.Stat(server.Data())
		expect(os.IsNotExist(err), "a refused server has created its data directory")
	}
	refused(url, "in use by another cluster")
	refused(strings.Replace(url, "//bucket/", "//absent/", 1), "absent")
	r.store.SetFaults(objectstore.Faults{Share: 1, Status: 403, Code: "AccessDenied"})
	refused(r.store.URL("denied"), "AccessDenied")
	fmt.Println("  another cluster, a wrong bucket and a missing permission are refused")
}

// faults writes while requests fail, then during an outage in which the server is killed.
func (r *run) faults(server *cluster.Server, backlog int) moment {
	for _, faults := range []objectstore.Faults{
		{Share: 0.5, Status: 503, Code: "SlowDown", Delay: 50 * time.Millisecond}, {Share: 0.5, Status: 429},
		{Share: 0.5, Late: time.Millisecond}, {Share: 0.5, Status: 403, Code: "ExpiredToken"},
	} {
		r.store.SetFaults(faults)
		for before := r.store.Failed.Load(); r.store.Failed.Load() == before; {
			r.archived(server, r.write(server, 5, 100))
		}
	}
	r.store.SetFaults(objectstore.Faults{Share: 1})
	r.write(server, backlog, 1<<20)
	server.Kill()
	must.Do(server.Restart())
	last := r.write(server, 5, 100)
	r.awaitMetric(server, "lag_seconds", func(lag float64) bool { return lag > 3 })
	r.store.SetFaults(objectstore.Faults{})
	r.archived(server, last)
	r.awaitMetric(server, "lag_seconds", func(lag float64) bool { return lag == 0 })
	fmt.Printf("  503, 429, cut connections, expired credentials, and an outage with %d MiB and a kill only delay the copy\n", backlog)
	return last
}

func (r *run) exportToEtcd(url string, want moment) string {
	file, etcd := filepath.Join(r.dir, "export.db"), r.server(options.Tool("etcd"))
	r.meridian("backup", "export", url, file)
	must.Get(process.Run(r.ctx, options.Tool("etcdutl"), "snapshot", "restore", file, "--data-dir", etcd.Data()))
	must.Do(etcd.Restart())
	defer etcd.Kill()
	got := r.holds(etcd, want)
	expect(got.revision == want.revision && got.hash == want.hash, "etcd has %v, not %v", got, want)
	fmt.Println("  etcd restores the export, with the same keys, revision and HashKV")
	return file
}

// resume kills a restore after its first download.
func (r *run) resume(url string, want moment) {
	server := r.server(r.binary)
	arguments := []string{"restore", url, "--data-dir", server.Data()}
	r.store.SetFaults(objectstore.Faults{Delay: 500 * time.Millisecond})
	first := must.Get(process.Start(process.Spec{Binary: r.binary, Args: arguments, Log: server.LogPath()}))
	defer first.Kill()
	must.Do(process.Await(r.ctx, time.Minute, "a download", func(context.Context) (bool, string) {
		// The name of an unfinished file ends with a tilde.
		return len(must.Get(filepath.Glob(server.Data()+"/downloads/0*[^~]"))) > 0, ""
	}, first))
	first.Kill()
	r.store.SetFaults(objectstore.Faults{})
	expect(server.Restart() != nil, "a server starts on an interrupted restore")
	expect(strings.Contains(r.meridian(arguments...), "resuming"), "the restore does not resume")
	must.Do(server.Restart())
	defer server.Kill()
	r.holds(server, want)
	fmt.Println("  a killed restore resumes")
}

// restoreInPlace takes a server back in time under a running watch.
func (r *run) restoreInPlace(server *cluster.Server, url string, early, late moment) {
	must.Do(server.Restart())
	compacted := r.watch(server, late.revision+1)
	must.Do(server.Stop())
	must.Do(os.RemoveAll(server.Data()))
	r.meridian("restore", url, "--data-dir", server.Data(), "--at", early.time.Format(time.RFC3339Nano))
	must.Do(server.Restart())
	defer server.Kill()
	expect(r.holds(server, early).revision > late.revision, "revisions are used twice")
	compacted()
	r.archived(server, r.write(server, 3, 100))
	r.timelines(url, 2)
	fmt.Println("  after a restore to a time, a watcher is told to list again and a second timeline begins")
}

func (r *run) sharedJournals(url, snapshot string, early, late moment) {
	database := must.Get(postgres.Start(r.ctx, postgres.Options{Nodes: 1}))
	defer database.Stop()
	account := must.Get(cosmos.Start(cosmos.Options{}, r.dir))
	defer account.Stop()
	must.Do(account.Init(r.ctx, r.binary))
	for i, journal := range []string{database.URL(), account.Journal(""), r.store.URL("journal")} {
		restore := []string{"restore", url, "--revision", fmt.Sprint(early.revision), "--journal", journal,
			"--initial-cluster-token=restored", "--data-dir", filepath.Join(r.dir, "scratch")}
		r.meridian(restore...)
		r.changeLeaders(cluster.Options{Binary: r.binary, Journal: journal, Token: "restored", Args: []string{"--archive=" + url}}, url, early)
		r.timelines(url, 3+i)
		output, _ := process.Run(r.ctx, r.binary, restore...)
		expect(strings.Contains(output, "already holds a cluster"), "a second restore says: %s", output)
		fmt.Printf("  restored into %s; three members keep one timeline through a killed leader\n", strings.Split(journal, ":")[0])
	}
	server := r.server(r.binary, "--journal="+database.URL(), "--archive=file://"+r.dir)
	r.meridian("restore", snapshot, "--journal", database.URL(), "--initial-cluster-token=conformance", "--data-dir", server.Data())
	must.Do(server.Restart())
	defer server.Kill()
	r.archived(server, r.holds(server, late))
	r.timelines("file://"+r.dir, 1)
	fmt.Println("  an etcd snapshot is restored into PostgreSQL, and archived to a folder")
}

func (r *run) changeLeaders(settings cluster.Options, url string, want moment) {
	members := must.Get(cluster.Start(settings))
	defer members.Stop()
	r.archivedByLeader(members, r.holds(members.Members[0].Server, want))
	first := must.Get(members.Leader(r.ctx))
	r.write(first.Server, 10, 100)
	first.Kill()
	second := must.Get(members.NextLeader(r.ctx, first))
	last := r.write(second.Server, 5, 100)
	r.archivedByLeader(members, last)
	copied := r.server(r.binary)
	r.meridian("restore", url, "--data-dir", copied.Data())
	must.Do(copied.Restart())
	defer copied.Kill()
	r.holds(copied, last)
}
