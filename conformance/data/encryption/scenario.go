package encryption

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

const (
	clearMarker  = "written-in-clear"
	secretMarker = "must-stay-secret"
	fileKey      = "aescbc: {keys: [{name: key1, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]}"
	identity     = "identity: {}"
)

// run is the scenario on one journal.
type run struct {
	ctx              context.Context
	binary, old, dir string
	// places must show clear text before encryption is on, which proves that the search works.
	places  map[string]search
	cluster *cluster.Cluster
	kms     plugin
	// marker is part of every new key and value.
	marker  string
	written map[string]string
}

func (r *run) scenario(journal string, count int) {
	r.old, r.marker, r.kms.socket = cmp.Or(r.old, r.binary), clearMarker, filepath.Join(r.dir, "kms.sock")
	members := must.Get(os.MkdirTemp(r.dir, "members"))
	args, archive := []string{"--log-level=info"}, must.Get(os.MkdirTemp(r.dir, "archive"))
	if r.old == r.binary {
		args = append(args, "--archive=file://"+archive, "--archive-retention=1checkpoints")
		r.places["the archive"] = inFiles(archive, "")
	}
	r.cluster = must.Get(cluster.Start(cluster.Options{Binary: r.old, Journal: journal, Count: count, Dir: members, Args: args}))
	defer r.cluster.Halt()
	r.turnOn()
	r.expect(!inFiles(members, "/data/")(clearMarker), "no earlier value is left in the data directories")
	r.marker = secretMarker
	r.put(r.cluster.Members[0], 90_000)
	kms := r.rotate()
	defer func() { r.kms.server.Stop() }()
	if inArchive := r.places["the archive"]; inArchive != nil {
		must.Get(process.Run(r.ctx, r.binary, "backup", "verify", "file://"+archive, configure(r.dir, kms)))
		r.expect(!inArchive(clearMarker), "the archive is readable without the old keys, and has no earlier value")
	}
	r.outage()
	if journal != "" {
		r.repair()
	}
	// As in etcd, the warning about a slow request names its key.
	r.expect(!inFiles(members, ".log")(secretMarker+secretMarker), "no value is in a member's log")
	r.places["the data directory"] = inFiles(members, "/data/")
	for name, search := range r.places {
		r.expect(!search(secretMarker), "no key or value is in "+name)
	}
	r.snapshot()
	configure(r.dir, identity, kms)
	r.awaitStatus("kms:vault:v2 may be destroyed", r.leader())
	for _, m := range r.cluster.Members {
		r.restart(m, r.old)
	}
	r.verify(r.cluster.Members[0].Server, "without the flag")
}

func (r *run) turnOn() {
	all := r.cluster.Members
	r.put(all[0], 4)
	for name, search := range r.places {
		r.await("clear text in "+name, func(context.Context) (bool, string) { return search(clearMarker), "" })
	}
	for i, m := range all {
		r.restart(m, r.binary, configure(r.dir, fileKey, identity))
		if i+1 < len(all) {
			r.awaitStatus("runs without --encryption-config", m)
			// This member must still be able to replay the journal.
			r.restart(all[i+1], r.old)
		}
	}
	r.awaitStatus("identity may be removed", r.leader())
}

// rotate goes to the KMS and then to its next key. It destroys each old key as soon as the leader allows it.
func (r *run) rotate() (provider string) {
	r.kms.rotate("v1")
	r.kms.start()
	provider = fmt.Sprintf("kms: {apiVersion: v2, name: vault, endpoint: 'unix://%s', timeout: 10s}", r.kms.socket)
	configure(r.dir, provider, fileKey)
	r.awaitStatus(`aescbc:key1#\w+ may be destroyed`, r.leader())
	configure(r.dir, provider)
	r.kms.rotate("v2")
	r.awaitStatus("kms:vault:v1 may be destroyed", r.leader())
	r.kms.keys.Delete("v1")
	for _, m := range r.cluster.Members {
		m.Kill()
	}
	for i, m := range r.cluster.Members {
		if i == 1 {
			must.Do(m.Empty(r.ctx))
		}
		must.Do(m.Restart())
		r.verify(m.Server, "on "+m.Name+" after the old keys were destroyed")
	}
	return provider
}

func (r *run) outage() {
	r.kms.server.Stop()
	r.awaitStatus("warning .*kms:vault is not available", r.cluster.Members...)
	leader := r.leader()
	leader.Kill()
	for _, m := range r.cluster.Others(leader) {
		r.put(m, 4)
		r.verify(m.Server, "on "+m.Name+" without the KMS and the leader")
	}
	r.expect(leader.Restart() != nil && strings.Contains(leader.ExitReason(), r.kms.socket), "a start without the KMS names it")
	r.kms.start()
	must.Do(leader.Restart())
}

// repair has `meridian repair` read the encrypted store and begin a timeline in it.
func (r *run) repair() {
	first := r.cluster.Members[0]
	flags := strings.Split(string(must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", first.PID())))), "\x00")
	for _, m := range r.cluster.Members {
		must.Do(m.Stop())
	}
	must.Get(process.Run(r.ctx, r.binary, append([]string{"repair", "--keep=database"}, flags[1:len(flags)-1]...)...))
	for _, m := range r.cluster.Members {
		must.Do(m.Restart())
	}
	r.verify(first.Server, "after a repair")
}

func (r *run) snapshot() {
	file := filepath.Join(r.dir, "snapshot.db")
	etcd := must.Get(cluster.NewServer(cluster.ServerOptions{Binary: options.Tool("etcd")}))
	must.Get(process.Run(r.ctx, options.Tool("etcdctl"), "--endpoints", r.cluster.Members[0].Endpoint, "snapshot", "save", file))
	must.Get(process.Run(r.ctx, options.Tool("etcdutl"), "snapshot", "restore", file, "--data-dir", etcd.Data()))
	must.Do(etcd.Restart())
	defer etcd.Remove()
	r.verify(etcd, "on an etcd restored from a snapshot")
}

// configure replaces the configuration file and returns the flag for it.
func configure(dir string, providers ...string) string {
	path := filepath.Join(dir, "encryption.yaml")
	must.Do(pki.Replace(path, []byte("apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n"+
		"- resources: [secrets]\n  providers:\n  - "+strings.Join(providers, "\n  - "))))
	return "--encryption-config=" + path
}

// leader knows of a trim first. On Cosmos DB and buckets, followers learn of it minutes later.
func (r *run) leader() *cluster.Member { return must.Get(r.cluster.Leader(r.ctx)) }

func (r *run) restart(m *cluster.Member, binary string, args ...string) {
	must.Do(m.Stop())
	m.Become(binary, args...)
	must.Do(m.Restart())
	r.put(m, 4)
}

// awaitStatus keeps writing until `meridian status` of each member matches the pattern.
func (r *run) awaitStatus(pattern string, members ...*cluster.Member) {
	for _, m := range members {
		r.await(pattern, func(ctx context.Context) (bool, string) {
			process.Pause(ctx, 200*time.Millisecond)
			r.put(m, 4)
			status, err := process.Run(ctx, r.binary, "status", "http://"+m.Endpoint)
			return regexp.MustCompile(pattern).MatchString(status), fmt.Sprint(status, err)
		})
	}
	fmt.Println("  status:", pattern)
}

func (r *run) put(m *cluster.Member, markers int) {
	conn := must.Get(m.Dial())
	defer conn.Close()
	key, value := fmt.Sprint("/", r.marker, len(r.written)), strings.Repeat(r.marker, markers)
	r.await("a put on "+m.Name, func(ctx context.Context) (bool, string) {
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
		return err == nil, fmt.Sprint(err)
	}, m.Process())
	r.written[key] = value
}

func (r *run) verify(server *cluster.Server, when string) {
	conn := must.Get(server.Dial())
	defer conn.Close()
	found := must.Get(pb.NewKVClient(conn).Range(r.ctx, &pb.RangeRequest{Key: []byte("/"), RangeEnd: []byte("0")})).Kvs
	same := len(found) == len(r.written)
	for _, kv := range found {
		same = same && r.written[string(kv.Key)] == string(kv.Value)
	}
	r.expect(same, fmt.Sprintf("all %d values are read %s", len(r.written), when))
}

func (r *run) await(what string, done func(context.Context) (bool, string), needed ...*process.Process) {
	must.Do(process.Await(r.ctx, 40*time.Second, what, done, needed...))
}

func (r *run) expect(ok bool, claim string) {
	if !ok {
		must.Do(fmt.Errorf("not true: %s", claim))
	}
	fmt.Println("  " + claim)
}
