package chart

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	corev1 "k8s.io/api/core/v1"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/nodes"
)

// longLived is a release in one of the chart's layouts, with an archive.
type longLived struct {
	*release
	isShared, isHosts bool
	// clients has one for the store, or for each account.
	clients []*tls.Config
	// written is the traffic during the upgrade.
	written *traffic
}

// onLastNode makes the pod of a file journal begin on the node that will be lost.
const onLastNode = "affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight=100," +
	"affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].preference.matchFields[0].key=metadata.name," +
	"affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].preference.matchFields[0].operator=In," +
	"affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].preference.matchFields[0].values={node-3}"

// lifetime takes a release of each layout from the last release of the chart and the program to this one, through the loss of a
// node, and through the loss of everything but its archive. Each ends with all that was written on the way.
func (r *run) lifetime() {
	all := []*longLived{
		{release: r.newRelease("one-server")},
		{release: r.newRelease("one-host"), isHosts: true},
		{release: r.newRelease("three-members"), isShared: true},
		{release: r.newRelease("three-hosts"), isShared: true, isHosts: true},
	}
	each := func(step func(*longLived)) { must.Do(must.Each(all, len(all), step)) }

	each((*longLived).installLastRelease)
	each((*longLived).upgradeUnderTraffic)

	lost := r.nodes[2]
	interruption := r.loseNode(lost, all[2:])
	all[0].follow(manual.Block("lost-node"), "NODE="+lost.Name)
	each((*longLived).awaitRollout)
	each((*longLived).expectAllWrites)
	lost.Boot()
	r.cluster.AwaitNode(lost, corev1.ConditionTrue)
	all[0].follow(manual.Block("node-is-back"), "NODE="+lost.Name)
	r.cluster.SpreadDNS(len(r.nodes))

	each((*longLived).loseAllButArchive)
	each((*longLived).restore)
	for _, l := range all {
		// These commands take a port, so they run for one release at a time.
		if l.isHosts {
			l.follow(manual.Block("restore-accounts"))
		}
	}
	each((*longLived).expectAllWrites)
	each((*longLived).uninstall)
	expect(interruption <= nodes.LostNodeLimit, "the loss of a node has interrupted a client on another for %v", interruption)
}

func (l *longLived) installLastRelease() {
	l.createClaim("backups")
	v := values{"certManager.enabled=true,archive.claimName=backups,image.tag=" + nodes.OldTag}
	if l.isShared {
		v = v.with(l.ownDatabase()...).with("mode=cluster,journal.token=prod")
	} else {
		v = v.with(onLastNode)
	}
	if l.isHosts {
		v = v.with("mode=hosts")
	} else {
		v = v.with("certManager.clients={root}")
	}
	l.startInstall(l.chartOf(nodes.OldTag), v)
	l.awaitRollout()

	if l.isHosts {
		l.addClient(l.createAccount("shop"))
	} else {
		l.addClient(clientTLS(l.secret(fullName + "-client-root")))
	}
}

func (l *longLived) addClient(config *tls.Config) {
	l.putAndGet(clientAddress(l.namespace), config)
	l.clients = append(l.clients, config)
}

func (l *longLived) upgradeUnderTraffic() {
	clients := l.startTraffic(clientAddress(l.namespace), l.clients[0])
	l.written = clients
	l.upgrade("image.tag=")

	if l.isShared {
		clients.finish()
		l.expectSpread()
	} else {
		clients.finishInterrupted()
	}
}

// loseNode switches a node off, with a leader, an account and a pod of DNS on it. Until Kubernetes has noticed, clients on the other
// nodes write through the Services: on each node and for each store, one that keeps its connection and one that does not. It
// returns the longest time that one of them went without an answer.
func (r *run) loseNode(lost *nodes.Node, shared []*longLived) time.Duration {
	askers := map[string]*nodes.Asker{}
	for _, l := range shared {
		l.bringWorkTo(lost)
		for number, config := range l.clients {
			for _, n := range r.nodes {
				if n != lost {
					name := fmt.Sprintf("%s, store %d, from %s", l.namespace, number, n.Name)
					askers[name+", one connection"], askers[name+", new connections"] = l.startAskers(n, config)
				}
			}
		}
	}
	expect(strings.Contains(r.cluster.Kubectl("get", "pods", "--namespace=kube-system", "--selector=k8s-app=kube-dns", "--output=wide"), lost.Name),
		"%s has no pod of DNS", lost.Name)

	began := time.Now()
	lost.PowerOff()
	r.cluster.AwaitNode(lost, corev1.ConditionUnknown)
	log.Printf("Kubernetes has noticed the loss of %s after %v", lost.Name, time.Since(began).Round(time.Second))

	var longest time.Duration
	for name, asker := range askers {
		record := asker.Finish()
		log.Printf("%s: %v", name, record)
		longest = max(longest, record.Longest)
	}
	return longest
}

func (l *longLived) startAskers(from *nodes.Node, config *tls.Config) (keeping, reconnecting *nodes.Asker) {
	connect := l.connector(from, clientAddress(l.namespace), config)
	kept := connect()
	l.site.AtEnd(func() { kept.Close() })

	keeping = l.site.Ask(l.namespace, func(ctx context.Context) error { return put(ctx, kept, "asked") })
	reconnecting = l.site.Ask(l.namespace, func(ctx context.Context) error {
		connection := connect()
		defer connection.Close()
		return put(ctx, connection, "asked")
	})
	return keeping, reconnecting
}

// bringWorkTo makes the pod on that node the leader, or the host of an account.
func (l *longLived) bringWorkTo(n *nodes.Node) {
	pods := l.servers()
	pod := pods[slices.IndexFunc(pods, func(pod corev1.Pod) bool { return pod.Spec.NodeName == n.Name })]
	if l.isHosts {
		l.addAccountOn(pod)
		return
	}

	address := func(pod corev1.Pod) string {
		return fmt.Sprintf("%s.%s-headless.%s.svc:2379", pod.Name, fullName, l.namespace)
	}
	target := l.connect(address(pod), l.clients[0])
	defer target.Close()
	l.await(pod.Name+" to lead", func() (bool, string) {
		status := must.Get(pb.NewMaintenanceClient(target).Status(l.ctx, &pb.StatusRequest{}))
		for _, other := range pods {
			// Only the leader accepts this.
			connection := l.connect(address(other), l.clients[0])
			_, _ = pb.NewMaintenanceClient(connection).MoveLeader(l.ctx, &pb.MoveLeaderRequest{TargetID: status.Header.MemberId})
			connection.Close()
		}
		return status.Leader == status.Header.MemberId, ""
	})
}

// addAccountOn creates accounts until the hash of a name has chosen that pod.
func (l *longLived) addAccountOn(pod corev1.Pod) {
	admin := clientTLS(l.secret(fullName + "-admin-client"))
	for number := 0; ; number++ {
		name := fmt.Sprint("blog-", number)
		config := l.createAccount(name)
		var status hosts.Status
		must.Do(json.Unmarshal([]byte(must.Get(l.fetch(admin, http.MethodGet, adminURL(l.namespace)+"/v1/accounts/"+name, ""))), &status))
		if slices.Equal(status.Placement, []string{pod.Name + "." + l.namespace}) {
			l.addClient(config)
			return
		}
		expect(number < 30, "no account is placed on %s", pod.Name)
	}
}

func (l *longLived) expectAllWrites() {
	for _, config := range l.clients {
		l.expectGreeting(clientAddress(l.namespace), config)
	}
	l.written.expectKept()
}

// loseAllButArchive takes the pods with their folders, and the database or the volume. The pods stop in order, so that the archive
// has their last writes.
func (l *longLived) loseAllButArchive() {
	l.expectNoRestore()
	replicas := len(l.servers())
	l.kubectl("", "scale", "statefulset", fullName, "--replicas=0")
	l.awaitNoPods()
	if l.isShared {
		l.site.Database().Create(l.namespace)
	} else {
		l.kubectl("", "delete", "pvc", "data-"+fullName+"-0")
	}

	l.kubectl("", "scale", "statefulset", fullName, fmt.Sprint("--replicas=", replicas))
	l.await("all pods to refuse to start", func() (bool, string) {
		pods := l.servers()
		return len(pods) == replicas && !slices.ContainsFunc(pods, func(pod corev1.Pod) bool {
			return len(pod.Status.ContainerStatuses) == 0 || pod.Status.ContainerStatuses[0].RestartCount == 0
		}), ""
	})
}

func (l *longLived) restore() {
	l.runScript("reached revision", strings.TrimSpace(manual.Block("restore"))+" --dry-run")
	l.runScript("ready:", manual.Block("restore"))
	l.follow(manual.Block("restart"))
	l.awaitRollout()
}
