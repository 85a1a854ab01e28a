package pods

import (
	"fmt"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
)

// variables are those that a pod gives a container. Only they can be referred to as $(NAME).
type variables map[string]string

var reference = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// expand follows Kubernetes: "$$" is one dollar sign, and a reference to an unknown variable stays as it is.
func (v variables) expand(text string) string {
	return reference.ReplaceAllStringFunc(text, func(found string) string {
		if found == "$$" {
			return "$"
		}
		if value, known := v[found[2:len(found)-1]]; known {
			return value
		}
		return found
	})
}

func (p *Pod) variables(container corev1.Container) (all variables, err error) {
	defer must.Return(&err)
	all = variables{}
	for _, from := range container.EnvFrom {
		var keys content
		if from.SecretRef != nil {
			keys = must.Get(p.sources.secret(from.SecretRef.Name, from.SecretRef.Optional))
		} else {
			keys = must.Get(p.sources.configMap(from.ConfigMapRef.Name, from.ConfigMapRef.Optional))
		}
		for key, value := range keys {
			all[from.Prefix+key] = string(value)
		}
	}

	// The order matters: a value can refer only to the variables before it.
	for _, variable := range container.Env {
		if variable.ValueFrom == nil {
			all[variable.Name] = all.expand(variable.Value)
			continue
		}
		value, found, err := p.valueFrom(container, variable.ValueFrom)
		if err != nil {
			return nil, fmt.Errorf("variable %s: %w", variable.Name, err)
		}
		if found {
			all[variable.Name] = string(value)
		}
	}
	return all, nil
}

func (p *Pod) valueFrom(container corev1.Container, from *corev1.EnvVarSource) (value []byte, found bool, err error) {
	defer must.Return(&err)
	switch {
	case from.FieldRef != nil:
		return []byte(must.Get(p.field(from.FieldRef.FieldPath))), true, nil
	case from.SecretKeyRef != nil:
		ref := from.SecretKeyRef
		return must.Get(p.sources.secret(ref.Name, ref.Optional)).key("Secret "+ref.Name, ref.Key, ref.Optional)
	case from.ConfigMapKeyRef != nil:
		ref := from.ConfigMapKeyRef
		return must.Get(p.sources.configMap(ref.Name, ref.Optional)).key("ConfigMap "+ref.Name, ref.Key, ref.Optional)
	case from.ResourceFieldRef != nil && from.ResourceFieldRef.Resource == "limits.memory" && from.ResourceFieldRef.Divisor.Value() <= 1:
		return fmt.Append(nil, container.Resources.Limits.Memory().Value()), true, nil
	}
	return nil, false, fmt.Errorf("the stand-in does not support %v", from)
}

// field is a value of the downward API.
func (p *Pod) field(path string) (string, error) {
	switch path {
	case "metadata.name":
		return p.Manifest.Name, nil
	case "metadata.namespace":
		return p.Manifest.Namespace, nil
	case "metadata.uid":
		return string(p.Manifest.UID), nil
	case "spec.nodeName":
		return p.node.Name, nil
	case "spec.serviceAccountName":
		return p.Manifest.Spec.ServiceAccountName, nil
	case "status.hostIP":
		return p.node.Address, nil
	case "status.podIP":
		return p.Address, nil
	}

	if key, found := strings.CutPrefix(path, "metadata.labels['"); found {
		return p.Manifest.Labels[strings.TrimSuffix(key, "']")], nil
	}
	if key, found := strings.CutPrefix(path, "metadata.annotations['"); found {
		return p.Manifest.Annotations[strings.TrimSuffix(key, "']")], nil
	}
	return "", fmt.Errorf("the stand-in does not support the field %s", path)
}
