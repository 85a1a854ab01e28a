package objects

import (
	"fmt"
	"strings"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// PodsOfNode is how many pods run on each node.
const PodsOfNode = 10

// deployment is what the pods of one replica set have in common.
type deployment struct {
	namespace, name, hash, replicaSetUID string
	// image has its name with the digest first, and then that with the tag.
	image    core.ContainerImage
	requests core.ResourceList
}

var deployments = func() (all []deployment) {
	teams := strings.Fields("shop billing search identity media analytics support logistics ads platform")
	parts := strings.Fields("api web worker gateway cache indexer mailer importer scheduler exporter " +
		"ledger reports sessions catalog uploads ranking audit notifier router archive")
	for _, team := range teams {
		for _, part := range parts {
			d := diceOf(ofDeployment, len(all))
			repository := "registry.example.com/" + team + "/" + part
			tag := fmt.Sprintf(":v%d.%d.%d", 1+d.IntN(4), d.IntN(30), d.IntN(10))
			all = append(all, deployment{namespace: team, name: team + "-" + part, hash: d.suffix(10), replicaSetUID: d.uuid(),
				image: core.ContainerImage{Names: []string{repository + "@sha256:" + d.hex(64), repository + tag},
					SizeBytes: d.Int64N(400e6)},
				requests: core.ResourceList{
					core.ResourceCPU:    *resource.NewMilliQuantity(50*(1+d.Int64N(16)), resource.DecimalSI),
					core.ResourceMemory: *resource.NewQuantity((1+d.Int64N(16))*32<<20, resource.BinarySI)}})
		}
	}
	return all
}()

// namePod draws a pod's deployment and name, and returns the dice for the rest.
func namePod(number int) (of deployment, name string, d dice) {
	d = diceOf(ofPod, number)
	of = deployments[d.IntN(len(deployments))]

	// The suffix looks random, but no two of the first 27⁵ pods share it, so their keys differ.
	const base = len(suffixLetters)
	suffix := make([]byte, 5)
	for i, rest := 0, number*8_868_113; i < len(suffix); i, rest = i+1, rest/base {
		suffix[i] = suffixLetters[rest%base]
	}
	return of, of.name + "-" + of.hash + "-" + string(suffix), d
}

// Pod is a running pod of a deployment, about 5.3 kB. A change is a new start of its container.
func Pod(number int) Object {
	of, name, _ := namePod(number)
	return Object{Key: []byte(Pods + of.namespace + "/" + name),
		Value: func(reported time.Time) []byte { return encodePod(number, reported) }}
}

func encodePod(number int, reported time.Time) []byte {
	of, name, d := namePod(number)
	m := machineOf(number / PodsOfNode)
	replicaSet := of.name + "-" + of.hash
	pod := capturedPod.DeepCopy()
	pod.Name, pod.GenerateName, pod.Namespace = name, replicaSet+"-", of.namespace
	pod.UID, pod.CreationTimestamp = types.UID(d.uuid()), d.creation()
	setOwner(&pod.ObjectMeta, replicaSet, of.replicaSetUID)
	setTimes(&pod.ObjectMeta, d, reported)

	pod.Labels["app.kubernetes.io/name"], pod.Labels["app.kubernetes.io/part-of"] = of.name, of.namespace
	pod.Labels["pod-template-hash"], pod.Labels[core.LabelTopologyZone] = of.hash, m.zone

	tokenVolume := "kube-api-access-" + d.suffix(5)
	pod.Spec.NodeName = m.name
	pod.Spec.Volumes[0].ConfigMap.Name, pod.Spec.Volumes[1].Name = of.name+"-config", tokenVolume

	container := &pod.Spec.Containers[0]
	renameFields(&pod.ObjectMeta, container.Name, of.name)
	container.Name, container.Image, container.Resources.Requests = of.name, of.image.Names[1], of.requests
	container.Env[2].ValueFrom.SecretKeyRef.Name = of.name + "-database"
	container.VolumeMounts[1].Name = tokenVolume

	address := fmt.Sprint(podNetwork(number/PodsOfNode), ".", 2+d.IntN(250))
	renameFields(&pod.ObjectMeta, pod.Status.PodIP, address)
	pod.Status.PodIP, pod.Status.PodIPs[0].IP = address, address
	pod.Status.HostIP, pod.Status.HostIPs[0].IP = m.address, m.address
	*pod.Status.StartTime = pod.CreationTimestamp
	for i, condition := range pod.Status.Conditions {
		pod.Status.Conditions[i].LastTransitionTime = d.soonAfter(pod.CreationTimestamp)
		if condition.Type == core.PodReady || condition.Type == core.ContainersReady {
			pod.Status.Conditions[i].LastTransitionTime = meta.NewTime(reported)
		}
	}

	running := &pod.Status.ContainerStatuses[0]
	running.Name, running.Image, running.ImageID = of.name, of.image.Names[1], of.image.Names[0]
	running.AllocatedResources, running.Resources.Requests = of.requests, of.requests
	running.VolumeMounts[1].Name = tokenVolume
	running.State.Running.StartedAt.Time = reported
	running.ContainerID = "containerd://" + diceOf(ofContainer, number+int(reported.UnixNano())).hex(64)
	return encode(pod)
}
