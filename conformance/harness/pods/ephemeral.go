package pods

import (
	"context"

	corev1 "k8s.io/api/core/v1"
)

// RunEphemeral runs a container that has been added to the pod, as by `kubectl debug`, to its end. It returns the output.
func (p *Pod) RunEphemeral(ctx context.Context, added corev1.EphemeralContainer) (string, error) {
	spec := corev1.Container(added.EphemeralContainerCommon)
	command, err := (&container{pod: p, spec: spec}).command(ctx, spec)
	if err != nil {
		return "", err
	}
	output, err := command.CombinedOutput()
	return string(output), err
}
