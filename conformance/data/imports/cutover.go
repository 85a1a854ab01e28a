package imports

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
	"conformance/k8s/kubernetes"
)

const (
	// addedPauseGoal is what the store may add to the time that the operator takes to stop etcd.
	addedPauseGoal = 2 * time.Second
	// apiServerRate is the writes a second through each API server. They cost far more processor time than the direct ones.
	apiServerRate = 20
	directPrefix  = "/direct/"

	cacheInitializations = "apiserver_watch_cache_initializations_total"
	cacheRevision        = "apiserver_watch_cache_resource_version"
)

// controlPlane is three etcds and two API servers as kubeadm sets them up, and the Meridian that is to replace the etcds.
type controlPlane struct {
	*stage
	authority *pki.Authority
	etcds     []*cluster.Server
	// urls are those of the etcds at first, and Meridian's after the cut-over.
	urls []string
	// client knows only these URLs.
	client     *clientv3.Client
	store      *cluster.Server
	apiServers []*kubernetes.Standalone
}

// cutOver is the part cutover.
func cutOver(s *stage) {
	must.Do(expect(s.megabytes > 0 && s.rate > 2*apiServerRate && s.compaction >= time.Second,
		"-size must be above 0, -rate above %d, and -compaction at least 1s", 2*apiServerRate))
	p := &controlPlane{stage: s, authority: s.newControlPlaneAuthority()}
	p.startStores()
	loaded := s.load(p.client)
	s.change(p.client, "/leased/", "before")
	p.startAPIServers()

	var watches []*objectWatch
	for _, server := range p.apiServers {
		watches = append(watches, s.openWatch(server, must.Get(configMaps(server).List(s.ctx, metav1.ListOptions{})).ResourceVersion))
	}
	writesBegan := time.Now()
	ways := []*writers{s.startWriters("direct", s.rate-2*apiServerRate, putBelow(p.client, directPrefix))}
	for _, server := range p.apiServers {
		ways = append(ways, s.startWriters(server.Process.Name, apiServerRate, createThrough(server)))
	}
	compactor := s.startCompactor(p.client)
	must.Do(s.awaitWrites(ways...))

	imports := importer{s, []string{"--from=" + strings.Join(p.urls, ","), "--to=https://" + p.store.Endpoint,
		"--cacert=" + p.authority.Path("ca.crt"), "--cert=" + p.authority.Path("client.crt"), "--key=" + p.authority.Path("client.key")}}
	began := time.Now()
	follower := imports.follow()
	s.say("the import has caught up in %.1f s; killing it, and starting it again", time.Since(began).Seconds())
	follower.Kill()
	must.Do(s.awaitWrites(ways...))
	follower = imports.follow()

	// A watch shows neither a compaction nor a lease without keys, so the import has to find these by itself.
	s.change(p.client, "/leased/", "following")
	must.Get(p.client.Grant(s.ctx, longTTL+1))
	s.say("following until the next compaction")
	must.Do(compactor.awaitNext(follower))
	leases := s.leaseFacts(p.client)
	initializations := p.initializations()

	s.say("cutting over")
	compactor.finish()
	began = time.Now()
	stopTook := p.cutOver(imports)
	s.say("the cut-over command took %.2f s", time.Since(began).Seconds())
	must.Do(s.awaitWrites(ways...))
	p.awaitCaches()
	for _, w := range ways {
		w.stop()
	}
	gap := p.report(ways, writesBegan, began)
	pause := fmt.Sprintf("longest gap %.2f s, stop command %.2f s, difference %.2f s (goal: under %v)", gap.Seconds(), stopTook.Seconds(),
		(gap - stopTook).Seconds(), addedPauseGoal)
	s.say("%s", pause)

	p.checkWrites(ways, watches)
	must.Do(loaded.check(s, p.client))
	must.Do(same("the leases", leases, s.leaseFacts(p.client)))
	must.Do(same("the initializations of watch caches", initializations, p.initializations()))
	s.say("the loaded values and all %d leases are there, and none of %d watch caches was rebuilt", len(leases), len(initializations))
	if !s.Quick {
		must.Do(expect(gap-stopTook < addedPauseGoal, "all is correct, but writes have paused for too long: %s", pause))
	}
}

// startStores starts the etcds and an empty Meridian, all with mutual TLS.
func (p *controlPlane) startStores() {
	// The watch of a quiet resource resumes from its last progress notification, which must be newer than the compaction. With the
	// default -compaction this is kubeadm's 5 s.
	args := append(p.authority.ServerFlags("store"), "--watch-progress-notify-interval="+(p.compaction/6).String(),
		fmt.Sprint("--quota-backend-bytes=", (2000+4*p.megabytes)*megabyte))
	config := must.Get(p.authority.Client("client"))
	secure := func(binary string) cluster.ServerOptions {
		return cluster.ServerOptions{Binary: binary, Secure: config, Args: slices.Clone(args)}
	}

	var peers []string
	for i := range 3 {
		name := fmt.Sprint("etcd-", i+1)
		etcd := p.newServer(name, secure(options.Tool("etcd")))
		peer := "https://" + etcd.Peer()
		etcd.Add("--name="+name, "--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer)
		etcd.Add(p.authority.PeerFlags("peer")...)
		peers = append(peers, name+"="+peer)
		p.etcds = append(p.etcds, etcd)
		p.urls = append(p.urls, "https://"+etcd.Endpoint)
	}
	var started errgroup.Group
	for _, etcd := range p.etcds {
		// All share two cores, and an election that a busy machine brings about is not what is judged.
		etcd.Add("--initial-cluster="+strings.Join(peers, ","), "--election-timeout=3000")
		started.Go(etcd.Restart)
	}

	p.store = p.newServer("meridian", secure(p.Meridian))
	p.store.Add("--take-over-client-urls=" + strings.Join(p.urls, ","))
	started.Go(p.store.Restart)
	must.Do(started.Wait())
	p.client = p.connect(config, p.urls...)
}

// startAPIServers gives each API server the address of one member only. They leave compaction to the compactor.
func (p *controlPlane) startAPIServers() {
	p.say("starting two API servers")
	for i, url := range p.urls[:2] {
		p.apiServers = append(p.apiServers, p.launchAPIServer(p.authority, fmt.Sprint("apiserver-", i+1), url, "--etcd-compaction-interval=0"))
	}
	for _, server := range p.apiServers {
		must.Do(server.AwaitReady(p.ctx))
	}
	p.awaitCaches()
}

// cutOver runs the command, and returns the time that its stop command took by its own clock.
func (p *controlPlane) cutOver(imports importer) time.Duration {
	var etcds []*process.Process
	for _, etcd := range p.etcds {
		etcds = append(etcds, etcd.Process())
	}
	times := p.path("stop-times")
	stamp := fmt.Sprintf("date +%%s%%N >>'%s'", times)
	must.Do(imports.cutOver("--stop-command=" + stamp + " && " + killCommand(etcds...) + " && " + stamp))

	var began, ended time.Duration
	must.Get(fmt.Sscan(string(must.Get(os.ReadFile(times))), &began, &ended))
	return ended - began
}

// awaitCaches waits until every watch cache has heard of the store's present revision. Until then, one may still be about to be
// built, or to find that its watch cannot resume.
func (p *controlPlane) awaitCaches() {
	revision := p.revision(p.client, directPrefix)
	for _, server := range p.apiServers {
		must.Do(p.await(fmt.Sprintf("the watch caches of %s to reach revision %d", server.Process.Name, revision), func() error {
			reached, err := server.Series(p.ctx, cacheRevision)
			for cache, at := range reached {
				if int64(at) < revision {
					// The page is costly to make.
					process.Pause(p.ctx, 250*time.Millisecond)
					return fmt.Errorf("%s is %.0f", cache, at)
				}
			}
			return err
		}, server.Process, p.store.Process()))
	}
}

// initializations says how often each watch cache has been built.
func (p *controlPlane) initializations() (f facts) {
	for _, server := range p.apiServers {
		for cache, count := range must.Get(server.Series(p.ctx, cacheInitializations)) {
			f.add("%s of %s is %.0f", cache, server.Process.Name, count)
		}
	}
	return f
}

// report prints what the writers have met, and returns the longest gap of any one way, from the cut-over on.
func (p *controlPlane) report(ways []*writers, writesBegan, cutOverBegan time.Time) time.Duration {
	var longest time.Duration
	before := 0
	for _, w := range ways {
		gap := w.longestGap(cutOverBegan)
		longest = max(longest, gap)
		before += len(w.acknowledged) - len(w.since(cutOverBegan))
		p.say("%s: %d writes acknowledged, %d failed; the longest gap from the cut-over on is %.2f s", w.way, len(w.acknowledged), w.failures, gap.Seconds())
	}

	p.say("%d MB, and %.0f of the %d writes a second that were asked for until the cut-over", p.megabytes,
		float64(before)/cutOverBegan.Sub(writesBegan).Seconds(), p.rate)
	return longest
}

// checkWrites compares what was acknowledged with what the store has, and that with what the watches have delivered.
func (p *controlPlane) checkWrites(ways []*writers, watches []*objectWatch) {
	objects := p.foundThrough(p.apiServers[0])
	found := p.foundBelow(p.client, directPrefix)
	maps.Copy(found, objects)
	for _, w := range ways {
		must.Do(w.checkKept(found))
	}

	// Every write is a revision of its own, also one whose answer was lost.
	owners := map[int64]string{}
	for name, revision := range found {
		must.Do(expect(owners[revision] == "", "revision %d was given to %s and to %s", revision, owners[revision], name))
		owners[revision] = name
	}

	var want facts
	for _, name := range slices.SortedFunc(maps.Keys(objects), func(a, b string) int { return cmp.Compare(objects[a], objects[b]) }) {
		want = append(want, event(watch.Added, name, objects[name]))
	}
	for _, w := range watches {
		must.Do(p.checkWatch(w, want))
	}
	p.say("every acknowledged write is there at a revision of its own, and both watches have delivered all %d objects", len(want))
}
