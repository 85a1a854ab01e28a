package pods

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
	"conformance/harness/process"
)

// Pod is a running pod. Its containers are restarted as its restartPolicy says, until Stop or Kill.
type Pod struct {
	Manifest *corev1.Pod
	// Address is the pod's own, or its node's with hostNetwork.
	Address string

	node      *Node
	namespace *namespace
	sources   Sources
	folder    string
	volumes   map[string]volume

	// initial are the init containers, among them the sidecars; regular are the others.
	initial, regular []*container
	// ending is cancelled when no container may start any more.
	ending  context.Context
	end     context.CancelFunc
	running sync.WaitGroup
}

// Start prepares a pod's volumes and network, and starts it without waiting. If a Secret is missing it fails and may be tried again.
func (n *Node) Start(manifest *corev1.Pod, sources Sources) (p *Pod, err error) {
	defer must.Return(&err)
	p = &Pod{Manifest: manifest.DeepCopy(), node: n, namespace: n.namespace, sources: sources, volumes: map[string]volume{}}
	p.Manifest.Namespace = cmp.Or(manifest.Namespace, "default")
	p.folder = must.Get(os.MkdirTemp(n.network.folder, "pod-"+manifest.Name+"-"))
	must.Do(os.Mkdir(filepath.Join(p.folder, "root"), 0o755))

	if !manifest.Spec.HostNetwork {
		p.namespace = must.Get(n.network.addNamespace())
	}
	p.Address = p.namespace.address
	if err := p.prepare(); err != nil {
		p.releaseAddress()
		_ = os.RemoveAll(p.folder)
		return nil, fmt.Errorf("pod %s: %w", manifest.Name, err)
	}

	p.ending, p.end = context.WithCancel(context.Background())
	p.running.Go(p.run)
	return p, nil
}

func (p *Pod) prepare() (err error) {
	defer must.Return(&err)
	spec := p.Manifest.Spec
	for _, volume := range spec.Volumes {
		if p.volumes[volume.Name], err = p.prepareVolume(volume); err != nil {
			return fmt.Errorf("volume %s: %w", volume.Name, err)
		}
	}
	p.writeResolverFiles()

	policy := cmp.Or(spec.RestartPolicy, corev1.RestartPolicyAlways)
	for _, c := range spec.InitContainers {
		p.initial = append(p.initial, must.Get(p.newContainer(c, initPolicy(c, policy))))
	}
	for _, c := range spec.Containers {
		p.regular = append(p.regular, must.Get(p.newContainer(c, policy)))
	}
	return nil
}

func initPolicy(c corev1.Container, ofPod corev1.RestartPolicy) corev1.RestartPolicy {
	if or(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways {
		return corev1.RestartPolicyAlways
	}
	if ofPod == corev1.RestartPolicyNever {
		return ofPod
	}
	return corev1.RestartPolicyOnFailure
}

func (p *Pod) hostname() string {
	if p.Manifest.Spec.HostNetwork {
		return p.node.Name
	}
	return cmp.Or(p.Manifest.Spec.Hostname, p.Manifest.Name)
}

func (p *Pod) writeResolverFiles() {
	spec := p.Manifest.Spec
	domain := p.Manifest.Namespace + ".svc." + clusterDomain

	names := p.hostname()
	if spec.Subdomain != "" {
		names = fmt.Sprintf("%s.%s.%s %s", names, spec.Subdomain, domain, names)
	}
	hosts := fmt.Sprintf("127.0.0.1 localhost\n%s %s\n", p.Address, names)
	for _, alias := range spec.HostAliases {
		hosts += alias.IP + " " + strings.Join(alias.Hostnames, " ") + "\n"
	}
	must.Do(os.WriteFile(filepath.Join(p.folder, "hosts"), []byte(hosts), 0o644))

	resolver := "nameserver " + Gateway + "\n"
	if !spec.HostNetwork || spec.DNSPolicy == corev1.DNSClusterFirstWithHostNet {
		resolver += fmt.Sprintf("search %s svc.%s %s\noptions ndots:5\n", domain, clusterDomain, clusterDomain)
	}
	must.Do(os.WriteFile(filepath.Join(p.folder, "resolv.conf"), []byte(resolver), 0o644))
}

// run starts the init containers in order: each when the one before has succeeded or, if that is a sidecar, has started.
func (p *Pod) run() {
	for _, c := range p.initial {
		p.running.Go(c.run)
		for !c.letsNextStart() {
			if process.Pause(p.ending, 20*time.Millisecond); p.ending.Err() != nil {
				return
			}
		}
	}
	for _, c := range p.regular {
		p.running.Go(c.run)
	}
}

// Stop ends the pod as its deletion does: preStop, SIGTERM, and SIGKILL after the grace period. Sidecars end last. The error says
// that a container had to be killed.
func (p *Pod) Stop() error {
	seconds := or(p.Manifest.DeletionGracePeriodSeconds, or(p.Manifest.Spec.TerminationGracePeriodSeconds, 30))
	grace, cancel := context.WithTimeout(context.Background(), time.Duration(seconds)*time.Second)
	defer cancel()
	p.end()

	var stopping sync.WaitGroup
	for _, c := range p.regular {
		stopping.Go(func() { c.stop(grace) })
	}
	stopping.Wait()
	for _, c := range slices.Backward(p.initial) {
		c.stop(grace)
	}

	p.Kill()
	if grace.Err() != nil {
		return fmt.Errorf("pod %s did not end within its grace period of %d s", p.Manifest.Name, seconds)
	}
	return nil
}

// Kill ends the pod at once, as the loss of its node does.
func (p *Pod) Kill() {
	p.end()
	p.Crash()
	p.running.Wait()
	p.releaseAddress()
}

// Crash sends SIGKILL to every container. They are then restarted in the same pod.
func (p *Pod) Crash() {
	for _, c := range slices.Concat(p.initial, p.regular) {
		c.kill()
	}
}

func (p *Pod) releaseAddress() {
	if !p.Manifest.Spec.HostNetwork {
		p.namespace.remove()
	}
}
