package pods

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
)

// fromMachine is what every container gets from this machine, if it has it.
var fromMachine = []string{"/lib", "/lib64", "/etc/ssl/certs/ca-certificates.crt", "/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"}

// plan works out how a container starts. It is called for every start, because a kubelet reads Secrets anew each time.
func (p *Pod) plan(container corev1.Container) (l launch, err error) {
	defer must.Return(&err)
	image := must.Get(p.sources.Image(container.Image))
	variables := must.Get(p.variables(container))
	l = launch{Root: filepath.Join(p.folder, "root"), Network: p.namespace.file, Hostname: p.hostname(), Directory: container.WorkingDir,
		Links: image.Links}

	l.Command = commandOf(container, image, variables)
	if len(l.Command) == 0 {
		return l, errors.New("neither the container nor its image has a command")
	}

	all := map[string]string{"PATH": "/usr/local/bin", "HOME": "/", "HOSTNAME": l.Hostname, "COSMOS_DISABLE_IMDS": "1"}
	for _, variable := range p.sources.Env {
		name, value, _ := strings.Cut(variable, "=")
		all[name] = value
	}
	maps.Copy(all, variables)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		l.Env = append(l.Env, name+"="+all[name])
	}

	l.Mounts = must.Get(p.mounts(container, image, variables))
	return l, l.secure(or(p.Manifest.Spec.SecurityContext, corev1.PodSecurityContext{}), or(container.SecurityContext, corev1.SecurityContext{}), image)
}

// commandOf follows Kubernetes: `command` replaces the image's entry point and its arguments, and `args` only the arguments.
func commandOf(container corev1.Container, image Image, variables variables) []string {
	if len(container.Command) == 0 && len(container.Args) == 0 {
		return slices.Concat(image.Entrypoint, image.Cmd)
	}

	var command []string
	if len(container.Command) == 0 {
		command = slices.Clone(image.Entrypoint)
	}
	for _, word := range slices.Concat(container.Command, container.Args) {
		command = append(command, variables.expand(word))
	}
	return command
}

func (p *Pod) mounts(container corev1.Container, image Image, variables variables) ([]mount, error) {
	mounts := []mount{
		{Source: filepath.Join(p.folder, "hosts"), Target: "/etc/hosts"},
		{Source: filepath.Join(p.folder, "resolv.conf"), Target: "/etc/resolv.conf"},
	}
	for _, path := range fromMachine {
		if _, err := os.Stat(path); err == nil {
			mounts = append(mounts, mount{Source: path, Target: path, ReadOnly: true})
		}
	}
	for path, program := range image.Programs {
		mounts = append(mounts, mount{Source: program, Target: path, ReadOnly: true})
	}

	for _, m := range container.VolumeMounts {
		volume, found := p.volumes[m.Name]
		if !found {
			return nil, fmt.Errorf("the pod has no volume %s", m.Name)
		}
		source := filepath.Join(volume.path, cmp.Or(m.SubPath, variables.expand(m.SubPathExpr)))
		if _, err := os.Stat(source); err != nil {
			if err := errors.Join(os.MkdirAll(source, 0o755), p.giveToGroup(source, 0o660)); err != nil {
				return nil, err
			}
		}
		mounts = append(mounts, mount{Source: source, Target: filepath.Clean(m.MountPath), ReadOnly: m.ReadOnly || volume.projected})
	}
	return mounts, nil
}

// secure applies the security contexts. The container's takes precedence over the pod's, and that over the image.
func (l *launch) secure(pod corev1.PodSecurityContext, container corev1.SecurityContext, image Image) error {
	l.User = int(or(container.RunAsUser, or(pod.RunAsUser, image.User)))
	l.Group = int(or(container.RunAsGroup, or(pod.RunAsGroup, image.User)))
	if l.User == 0 && or(container.RunAsNonRoot, or(pod.RunAsNonRoot, false)) {
		return errors.New("the container has runAsNonRoot and would run as root")
	}

	if pod.FSGroup != nil {
		l.Groups = append(l.Groups, int(*pod.FSGroup))
	}
	for _, group := range pod.SupplementalGroups {
		l.Groups = append(l.Groups, int(group))
	}

	l.ReadOnlyRoot = or(container.ReadOnlyRootFilesystem, false)
	capabilities := or(container.Capabilities, corev1.Capabilities{})
	if len(capabilities.Add) > 0 {
		return errors.New("the stand-in does not support added capabilities")
	}
	l.NoCapabilities = slices.Contains(capabilities.Drop, "ALL")
	return nil
}
