package imports

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

const (
	eventsPrefix = "/registry/events/"
	// objectsEachRound is the number of ConfigMaps, and of events, that makeObjects creates.
	objectsEachRound = 10
)

// buildKine serves `-quick -parts kine`: the area installs kine only for a full run.
func buildKine(ctx context.Context) error {
	build := process.Command(ctx, filepath.Join(options.Root(), "build-kine.sh"))
	build.Stdout, build.Stderr = os.Stderr, os.Stderr
	return build.Run()
}

// fromKine is the part kine.
func fromKine(s *stage) {
	// Without an endpoint, kine keeps a SQLite file below its working directory, as in k3s.
	s.within("SQLite", func(s *stage) { s.replaceKine() })
	s.within("PostgreSQL", func(s *stage) {
		database := must.Get(hosts.StartDatabase(s.ctx, os.TempDir()))
		s.atEnd(database.Stop)
		s.replaceKine("--endpoint=" + database.Journal("postgres"))
	})
}

// replaceKine runs an API server on a kine with these flags, imports that, and starts the API server again on Meridian.
func (s *stage) replaceKine(flags ...string) {
	address := fmt.Sprintf("127.0.0.1:%d", must.Get(process.FreePorts(1))[0])
	kine := must.Get(process.Start(process.Spec{Binary: options.Tool("kine-sqlite"), Dir: s.dir, Log: s.path("kine.log"),
		Args: append(flags, "--listen-address="+address, "--metrics-bind-address=0")}))
	s.atEnd(kine.Kill)
	store := s.newServer("meridian", cluster.ServerOptions{Binary: s.Meridian})
	must.Do(store.Restart())

	authority := s.newControlPlaneAuthority()
	server := s.launchAPIServer(authority, "apiserver-on-kine", "http://"+address)
	must.Do(server.AwaitReady(s.ctx))
	s.makeObjects(server, "copied")

	imports := importer{s, []string{"--from=" + address, "--to=" + store.Endpoint}}
	imports.follow()
	earlier := must.Get(configMaps(server).List(s.ctx, metav1.ListOptions{})).ResourceVersion
	followed := s.makeObjects(server, "followed")
	last := must.Get(configMaps(server).List(s.ctx, metav1.ListOptions{})).ResourceVersion
	objects := s.objectFacts(server)

	server.Process.Kill()
	keys := s.kineFacts(s.connect(nil, address))
	must.Do(imports.cutOver("--quiet-for=1s", "--stop-command="+killCommand(kine)))
	client := s.connect(nil, store.Endpoint)
	must.Do(same("the keys", keys, s.kineFacts(client)))
	s.checkEventLeases(client)

	// A new watch cache refuses every resourceVersion from before its start, on any store. Without one, the store is asked.
	server = s.launchAPIServer(authority, "apiserver-on-meridian", "http://"+store.Endpoint, "--watch-cache-sizes=configmaps#0")
	must.Do(server.AwaitReady(s.ctx))
	must.Do(same("the objects", objects, s.objectFacts(server)))

	fromLast := s.openWatch(server, last)
	fromEarlier := s.openWatch(server, earlier)
	since := append(facts{s.update(server, "copied-2"), s.update(server, "followed-0")}, s.makeObjects(server, "since")...)
	must.Do(s.checkWatch(fromLast, since))
	must.Do(s.checkWatch(fromEarlier, append(followed, since...)))
	s.say("%d keys have kept their revisions, events have leases, updates work, and watches resume", len(keys))
}

// makeObjects creates ConfigMaps and events, updates one ConfigMap and deletes another. It returns what a watch must deliver.
func (s *stage) makeObjects(server *kubernetes.Standalone, round string) (changes facts) {
	for n := range objectsEachRound {
		name := fmt.Sprint(round, "-", n)
		must.Get(server.CoreV1().Events(metav1.NamespaceDefault).Create(s.ctx, &corev1.Event{ObjectMeta: metav1.ObjectMeta{Name: name},
			InvolvedObject: corev1.ObjectReference{Kind: "ConfigMap", Namespace: metav1.NamespaceDefault, Name: name}}, metav1.CreateOptions{}))
		changes = append(changes, event(watch.Added, name, must.Get(createThrough(server)(s.ctx, name))))
	}

	// The answer to a deletion does not tell its revision.
	deletions := must.Get(configMaps(server).Watch(s.ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + round + "-1"}))
	defer deletions.Stop()
	<-deletions.ResultChan()
	must.Do(configMaps(server).Delete(s.ctx, round+"-1", metav1.DeleteOptions{}))
	deleted, ok := (<-deletions.ResultChan()).Object.(*corev1.ConfigMap)
	must.Do(expect(ok, "a watch has not delivered the deletion of %s-1", round))
	return append(changes, event(watch.Deleted, deleted.Name, deleted.ResourceVersion), s.update(server, round+"-0"))
}

// update changes a ConfigMap on the condition of its resourceVersion, and returns the event that a watch must deliver.
func (s *stage) update(server *kubernetes.Standalone, name string) string {
	object := must.Get(configMaps(server).Get(s.ctx, name, metav1.GetOptions{}))
	object.Data["replaces"] = object.ResourceVersion
	return event(watch.Modified, name, must.Get(configMaps(server).Update(s.ctx, object, metav1.UpdateOptions{})).ResourceVersion)
}

// objectFacts describes the objects of makeObjects, and the roles that the API server has made for itself.
func (s *stage) objectFacts(server *kubernetes.Standalone) (f facts) {
	add := func(kind string, o metav1.ObjectMeta) {
		f.add("%s %s has the uid %s and the resourceVersion %s", kind, o.Name, o.UID, o.ResourceVersion)
	}
	for _, o := range must.Get(configMaps(server).List(s.ctx, metav1.ListOptions{})).Items {
		add("ConfigMap", o.ObjectMeta)
	}
	for _, o := range must.Get(server.CoreV1().Events(metav1.NamespaceDefault).List(s.ctx, metav1.ListOptions{})).Items {
		add("Event", o.ObjectMeta)
	}
	for _, o := range must.Get(server.RbacV1().ClusterRoles().List(s.ctx, metav1.ListOptions{})).Items {
		add("ClusterRole", o.ObjectMeta)
	}
	return f
}

// kineFacts describes the keys of Kubernetes by what kine knows of them: it counts no versions, and has no real leases.
func (s *stage) kineFacts(c *clientv3.Client) (f facts) {
	for _, kv := range s.list(c, "/registry/") {
		f.add("%q has the checksum %08x at revision %d; expires: %t", kv.Key, crc32.ChecksumIEEE(kv.Value), kv.ModRevision, kv.Lease != 0)
	}
	return f
}

// checkEventLeases checks that every event will expire, after the hour that an API server gives it and its allowance for reuse.
func (s *stage) checkEventLeases(c *clientv3.Client) {
	events := s.list(c, eventsPrefix)
	must.Do(expect(len(events) >= 2*objectsEachRound, "there are only %d events", len(events)))
	for _, kv := range events {
		lease := must.Get(c.TimeToLive(s.ctx, clientv3.LeaseID(kv.Lease)))
		must.Do(expect(lease.TTL > 0 && lease.GrantedTTL >= 3600 && lease.GrantedTTL <= 3660,
			"the lease of %s has %d of %d s left", kv.Key, lease.TTL, lease.GrantedTTL))
	}
}
