package chart

import (
	"fmt"
	"maps"
	"os"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"conformance/harness/must"
	"conformance/harness/pods"
)

// bareRelease is the pods of a rendered chart, started without Kubernetes. Its Services are names for the first pod.
type bareRelease struct {
	rendered objects
	secrets  map[string]secret
	pods     []*pods.Pod
}

func (r *run) startBare(v values, secrets map[string]secret) *bareRelease {
	folder := must.Get(os.MkdirTemp(r.folder, "bare-"))
	b := &bareRelease{rendered: r.render(quickProbes.with("shutdownDelaySeconds=0").with(v...))}
	b.secrets = newCertManager(folder).issueNew(b.rendered)
	maps.Copy(b.secrets, secrets)

	set := only[appsv1.StatefulSet](b.rendered, "StatefulSet")
	for ordinal := range int(*set.Spec.Replicas) {
		manifest := podOf(set, ordinal)
		pod := must.Get(r.nodes[ordinal].Start(manifest, pods.Sources{
			Image:     r.image,
			Secret:    b.secret,
			ConfigMap: b.configMap,
			Claim:     func(name string) (string, error) { return folder + "/claim-" + name, nil },
			Token: func(token *corev1.ServiceAccountTokenProjection) (string, error) {
				return tokenFor(manifest.Spec.ServiceAccountName, token.Audience), nil
			},
		}))
		r.atEnd(pod.Kill)
		r.network.SetName(manifest.Name+"."+serviceName(set.Spec.ServiceName, set.Namespace), pod.Address)
		b.pods = append(b.pods, pod)
	}

	for _, service := range ofKind[corev1.Service](b.rendered, "Service") {
		r.network.SetName(serviceName(service.Name, service.Namespace), b.pods[0].Address)
	}
	return b
}

// podOf is a pod as the StatefulSet controller makes it.
func podOf(set appsv1.StatefulSet, ordinal int) *corev1.Pod {
	template := set.Spec.Template.DeepCopy()
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Name = fmt.Sprint(set.Name, "-", ordinal)
	pod.Namespace = set.Namespace
	pod.Spec.Hostname = pod.Name
	pod.Spec.Subdomain = set.Spec.ServiceName

	for _, claim := range set.Spec.VolumeClaimTemplates {
		source := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name + "-" + pod.Name}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: source}})
	}
	return pod
}

func tokenFor(account, audience string) string { return "token-of-" + account + "-for-" + audience }

func (b *bareRelease) secret(name string) (*corev1.Secret, error) {
	if data, found := b.secrets[name]; found {
		return &corev1.Secret{Data: data}, nil
	}
	return nil, apierrors.NewNotFound(corev1.Resource("secrets"), name)
}

func (b *bareRelease) configMap(name string) (*corev1.ConfigMap, error) {
	all := ofKind[corev1.ConfigMap](b.rendered, "ConfigMap")
	if i := slices.IndexFunc(all, func(c corev1.ConfigMap) bool { return c.Name == name }); i >= 0 {
		return &all[i], nil
	}
	return nil, apierrors.NewNotFound(corev1.Resource("configmaps"), name)
}

func (b *bareRelease) kill() {
	for _, pod := range b.pods {
		pod.Kill()
	}
}
