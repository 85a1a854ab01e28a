// Package pods stands in for the kubelet and the container runtime. It runs each container of a corev1.Pod as a process with exactly
// the command, arguments, variables and files that the pod gives it. No path or address is rewritten: the process has namespaces of
// its own, a root like its image's, and its volumes at their mount paths. It needs root.
//
//	must.Do(pods.Isolate()) // first: the judge starts again in namespaces of its own
//	network := must.Get(pods.NewNetwork(folder))
//	defer network.Close()
//	node := must.Get(network.AddNode("node-1"))
//	pod := must.Get(node.Start(manifest, pods.Sources{Image: pods.Only(pods.MeridianImage(binary))}))
//	defer pod.Stop()
//	must.Do(pod.AwaitReady(ctx))
//
// It does not enforce resource limits or seccomp profiles, and there is no /sys. Every process gets COSMOS_DISABLE_IMDS=1 besides
// the pod's own variables, and the network has no route out. A field that it cannot honour, such as another type of volume, is an
// error.
package pods
