package pods

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Image is what a container image holds and configures. Every image also has the CA certificates, and the machine's libraries,
// which a debug build needs.
type Image struct {
	// Programs maps paths in the image to files of this machine.
	Programs map[string]string
	// Links maps paths in the image to the targets of symbolic links.
	Links           map[string]string
	Entrypoint, Cmd []string
	// User is the number of the user and of the group.
	User int64
}

// KubeadmImage is the target `kubeadm` of deploy/docker/Dockerfile with the given program.
func KubeadmImage(binary string) Image {
	return Image{
		Programs:   map[string]string{"/usr/local/bin/meridian": binary},
		Links:      map[string]string{"/usr/local/bin/etcd": "meridian"},
		Entrypoint: []string{"/usr/local/bin/meridian"},
	}
}

// MeridianImage is the default target of deploy/docker/Dockerfile with the given program.
func MeridianImage(binary string) Image {
	image := KubeadmImage(binary)
	image.User = 65532
	image.Cmd = []string{"--data-dir=/var/lib/meridian/data", "--listen-client-urls=http://0.0.0.0:2379",
		"--advertise-client-urls=http://127.0.0.1:2379", "--listen-metrics-urls=http://0.0.0.0:2381"}
	return image
}

// Only gives every container the same image, whatever it names.
func Only(image Image) func(string) (Image, error) {
	return func(string) (Image, error) { return image, nil }
}

// Sources are the objects that a pod refers to. Only Image is required. A missing object is reported as the API server does it.
type Sources struct {
	Image     func(name string) (Image, error)
	Secret    func(name string) (*corev1.Secret, error)
	ConfigMap func(name string) (*corev1.ConfigMap, error)
	// Token is a token of the pod's service account.
	Token func(*corev1.ServiceAccountTokenProjection) (string, error)
	// Claim is the folder that stands for a PersistentVolumeClaim.
	Claim func(name string) (string, error)
	// Env is what a kubelet adds to every container, such as KUBERNETES_SERVICE_HOST=ADDRESS.
	Env []string
}

// content is the keys of a Secret or ConfigMap. It is nil for one that is optional and missing.
type content map[string][]byte

func (s Sources) secret(name string, optional *bool) (content, error) {
	if s.Secret == nil {
		return nil, errors.New("the pod uses a Secret, but Sources has none")
	}
	secret, err := s.Secret(name)
	if err != nil {
		return nil, unlessOptional(err, optional)
	}
	return secret.Data, nil
}

func (s Sources) configMap(name string, optional *bool) (content, error) {
	if s.ConfigMap == nil {
		return nil, errors.New("the pod uses a ConfigMap, but Sources has none")
	}
	configMap, err := s.ConfigMap(name)
	if err != nil {
		return nil, unlessOptional(err, optional)
	}

	keys := content{}
	for key, value := range configMap.Data {
		keys[key] = []byte(value)
	}
	for key, value := range configMap.BinaryData {
		keys[key] = value
	}
	return keys, nil
}

func unlessOptional(err error, optional *bool) error {
	if apierrors.IsNotFound(err) && or(optional, false) {
		return nil
	}
	return err
}

// key returns a value and whether it exists. A missing one is an error unless it is optional.
func (c content) key(owner, key string, optional *bool) ([]byte, bool, error) {
	value, found := c[key]
	if !found && !or(optional, false) {
		return nil, false, fmt.Errorf("%s has no key %s", owner, key)
	}
	return value, found, nil
}

// or is the value of an optional field.
func or[T any](field *T, otherwise T) T {
	if field == nil {
		return otherwise
	}
	return *field
}
