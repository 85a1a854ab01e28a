package objects

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// machine is what a node's lease and pods know of it.
type machine struct {
	name, uid, address, zone string
	created                  meta.Time
}

func machineOf(number int) machine {
	// An odd factor gives each number below 2²⁴ an address of its own.
	host := number * 0x9e3779 & 0xffffff
	address := fmt.Sprintf("10.%d.%d.%d", host>>16, host>>8&0xff, host&0xff)

	d := diceOf(ofMachine, number)
	return machine{name: "ip-" + strings.ReplaceAll(address, ".", "-") + ".eu-west-1.compute.internal", address: address,
		uid: d.uuid(), zone: "eu-west-1" + string(d.text("abc", 1)), created: d.creation()}
}

// podNetwork is the first three parts of the addresses of a node's pods.
func podNetwork(node int) string {
	return fmt.Sprintf("%d.%d.%d", 100+node>>16, node>>8&0xff, node&0xff)
}

// Node is a node whose kubelet reports its status, about 7.8 kB.
func Node(number int) Object {
	return Object{Key: []byte(Nodes + machineOf(number).name),
		Value: func(reported time.Time) []byte { return encodeNode(number, reported) }}
}

func encodeNode(number int, reported time.Time) []byte {
	m, d := machineOf(number), diceOf(ofNode, number)
	instance := "i-0" + d.hex(16)
	node := capturedNode.DeepCopy()
	node.Name, node.UID, node.CreationTimestamp = m.name, types.UID(m.uid), m.created
	setTimes(&node.ObjectMeta, d, reported)

	node.Labels[core.LabelHostname] = m.name
	for label := range node.Labels {
		if strings.HasSuffix(label, "/zone") {
			node.Labels[label] = m.zone
		}
	}
	node.Annotations["alpha.kubernetes.io/provided-node-ip"] = m.address
	node.Annotations["csi.volume.kubernetes.io/nodeid"] = `{"disk.csi.example.com":"` + instance + `"}`

	network := podNetwork(number) + ".0/24"
	renameFields(&node.ObjectMeta, node.Spec.PodCIDR, network)
	node.Spec.PodCIDR, node.Spec.PodCIDRs = network, []string{network}
	node.Spec.ProviderID = "aws:///" + m.zone + "/" + instance

	setNodeStatus(&node.Status, m, d, reported)
	return encode(node)
}

// setTimes has the status change last, and all else soon after the creation.
func setTimes(o *meta.ObjectMeta, d dice, reported time.Time) {
	for _, entry := range o.ManagedFields {
		*entry.Time = d.soonAfter(o.CreationTimestamp)
		if entry.Subresource == "status" {
			entry.Time.Time = reported
		}
	}
}

func setNodeStatus(status *core.NodeStatus, m machine, d dice, reported time.Time) {
	for i := range status.Conditions {
		status.Conditions[i].LastHeartbeatTime.Time = reported
		status.Conditions[i].LastTransitionTime = d.soonAfter(m.created)
	}
	for i, address := range status.Addresses {
		status.Addresses[i].Address = m.name
		if address.Type == core.NodeInternalIP {
			status.Addresses[i].Address = m.address
		}
	}
	status.NodeInfo.MachineID, status.NodeInfo.SystemUUID, status.NodeInfo.BootID = d.hex(32), d.uuid(), d.uuid()

	// The kernels of equal machines keep different numbers of pages for themselves.
	reserved := 4096 * d.Int64N(16)
	for _, resources := range []core.ResourceList{status.Capacity, status.Allocatable} {
		resources[core.ResourceMemory] = *resource.NewQuantity(resources.Memory().Value()-reserved, resource.BinarySI)
	}

	// All nodes have the images of the daemon sets. The others are those of the pods that have run there.
	const ofDaemonSets = 10
	for i, drawn := range d.Perm(len(deployments))[:len(status.Images)-ofDaemonSets] {
		status.Images[ofDaemonSets+i] = deployments[drawn].image
	}
	slices.SortFunc(status.Images, func(a, b core.ContainerImage) int { return cmp.Compare(b.SizeBytes, a.SizeBytes) })
}
