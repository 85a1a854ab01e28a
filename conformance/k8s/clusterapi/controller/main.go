// Command controller takes one step of Cluster API's control-plane controller, with that controller's own code:
//
//	cluster-api -ca DIR -machines NAME=HOST:PORT,... inspect | forward FROM TO | remove NAME
//
// inspect prints the controller's verdict as JSON. DIR has ca.crt and ca.key, from which the controller issues its client certificate.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/go-logr/logr/funcr"
	controlplanev1 "sigs.k8s.io/cluster-api/api/controlplane/kubeadm/v1beta2"
	clusterv1 "sigs.k8s.io/cluster-api/api/core/v1beta2"
	kcp "sigs.k8s.io/cluster-api/controlplane/kubeadm/pkg"
	"sigs.k8s.io/cluster-api/controlplane/kubeadm/pkg/etcd"
	etcdutil "sigs.k8s.io/cluster-api/controlplane/kubeadm/pkg/etcd/util"
	"sigs.k8s.io/cluster-api/util/collections"
	"sigs.k8s.io/cluster-api/util/conditions"
	ctrl "sigs.k8s.io/controller-runtime"
)

// verdict is what the controller has concluded. The judge has the same type.
type verdict struct {
	// Healthy and Message are those of the condition EtcdClusterHealthy.
	Healthy bool
	Message string
	// Matching says that each machine has a member of its name, and each member a machine.
	Matching bool
	Members  []*etcd.Member
	Leader   *etcd.Member
}

func main() {
	authority := flag.String("ca", "", "the folder of etcd's CA")
	machines := flag.String("machines", "", "the machines, with the client addresses of their members")
	flag.Parse()
	ctrl.SetLogger(funcr.New(func(_, line string) { log.Print(line) }, funcr.Options{}))

	addresses := map[string]string{}
	for machine := range strings.SplitSeq(*machines, ",") {
		name, address, _ := strings.Cut(machine, "=")
		addresses[name] = address
	}
	if err := step(context.Background(), *authority, addresses, flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func step(ctx context.Context, authority string, addresses map[string]string, args []string) error {
	apiServer := forwardPorts(addresses)
	defer apiServer.Close()
	workload, err := connect(ctx, apiServer.URL, authority)
	if err != nil {
		return err
	}

	// Each reconciliation begins with the conditions.
	plane := newControlPlane(addresses)
	workload.UpdateEtcdConditions(ctx, plane)

	switch {
	case len(args) == 1 && args[0] == "inspect":
		return printVerdict(plane)
	case len(args) == 3 && args[0] == "forward":
		return workload.ForwardEtcdLeadership(ctx, args[1], args[2])
	case len(args) == 2 && args[0] == "remove":
		if plane.EtcdMembers == nil {
			return errors.New("the members could not be listed")
		}
		member := etcdutil.MemberForName(plane.EtcdMembers, args[1])
		if member == nil {
			// An earlier attempt has had its effect.
			return nil
		}
		return workload.RemoveEtcdMember(ctx, member, plane.Nodes)
	}
	return fmt.Errorf("%q is none of inspect, forward FROM TO and remove NAME", args)
}

// newControlPlane has a machine and a node of each name. The nodes have no time of creation, so the controller takes them for old,
// and does not excuse a missing member.
func newControlPlane(addresses map[string]string) *kcp.ControlPlane {
	plane := &kcp.ControlPlane{KCP: &controlplanev1.KubeadmControlPlane{}, Machines: collections.New()}
	for name := range addresses {
		machine := &clusterv1.Machine{}
		machine.Name = name
		machine.Spec.ProviderID = name
		machine.Status.NodeRef.Name = name
		plane.Machines.Insert(machine)
		plane.Nodes = append(plane.Nodes, &kcp.Node{ObjectMeta: kcp.ObjectMeta{Name: name}})
	}
	return plane
}

func printVerdict(plane *kcp.ControlPlane) error {
	const healthy = controlplanev1.KubeadmControlPlaneEtcdClusterHealthyCondition
	condition := conditions.Get(plane.KCP, healthy)
	if condition == nil {
		return errors.New("the controller has not set " + healthy)
	}
	return json.NewEncoder(os.Stdout).Encode(verdict{Healthy: conditions.IsTrue(plane.KCP, healthy), Message: condition.Message,
		Matching: plane.EtcdMembersAndMachinesAreMatching, Members: plane.EtcdMembers, Leader: plane.EtcdLeader})
}
