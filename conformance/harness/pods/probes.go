package pods

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"conformance/harness/process"
)

// probe runs the three probes, with their own delays, periods and thresholds, until the process ends.
func (c *container) probe(alive context.Context) {
	began := time.Now()
	if startup := c.spec.StartupProbe; startup != nil {
		for passed := range c.verdicts(alive, startup, began) {
			if passed {
				break
			}
			c.restart(alive, "startup")
		}
	}
	if alive.Err() != nil {
		return
	}
	c.update(func(s *State) {
		s.Started = true
		s.Ready = c.spec.ReadinessProbe == nil
	})

	var probing sync.WaitGroup
	defer probing.Wait()
	if readiness := c.spec.ReadinessProbe; readiness != nil {
		probing.Go(func() {
			for passed := range c.verdicts(alive, readiness, began) {
				c.update(func(s *State) { s.Ready = passed })
			}
		})
	}
	if liveness := c.spec.LivenessProbe; liveness != nil {
		for passed := range c.verdicts(alive, liveness, began) {
			if !passed {
				c.restart(alive, "liveness")
			}
		}
	}
}

func (c *container) restart(alive context.Context, probe string) {
	if c.pod.ending.Err() != nil {
		return
	}
	c.note("the %s probe failed, so the container is restarted", probe)
	grace, cancel := context.WithTimeout(alive, seconds(or(c.pod.Manifest.Spec.TerminationGracePeriodSeconds, 30)))
	defer cancel()
	c.stop(grace)
}

// verdicts yields a result whenever it has come as often in a row as its threshold asks.
func (c *container) verdicts(alive context.Context, probe *corev1.Probe, began time.Time) func(func(bool) bool) {
	return func(yield func(bool) bool) {
		process.Pause(alive, seconds(probe.InitialDelaySeconds)-time.Since(began))
		var successes, failures int32
		for alive.Err() == nil {
			attempt, cancel := context.WithTimeout(alive, seconds(cmp.Or(probe.TimeoutSeconds, 1)))
			err := c.act(attempt, probe.ProbeHandler)
			cancel()

			if err == nil {
				successes++
				failures = 0
			} else {
				failures++
				successes = 0
			}
			decided := successes >= cmp.Or(probe.SuccessThreshold, 1) || failures >= cmp.Or(probe.FailureThreshold, 3)
			if alive.Err() != nil || decided && !yield(err == nil) {
				return
			}
			process.Pause(alive, seconds(cmp.Or(probe.PeriodSeconds, 10)))
		}
	}
}

// act carries out a probe or a hook. Connections come from the node, as a kubelet's do.
func (c *container) act(ctx context.Context, handler corev1.ProbeHandler) error {
	switch {
	case handler.HTTPGet != nil:
		return c.get(ctx, handler.HTTPGet)
	case handler.TCPSocket != nil:
		connection, err := c.pod.node.Dial(ctx, "tcp", c.address(handler.TCPSocket.Host, handler.TCPSocket.Port))
		if err != nil {
			return err
		}
		return connection.Close()
	case handler.Exec != nil:
		// It has the container's volumes, variables and network, but does not see its processes.
		spec := c.spec
		spec.Command = handler.Exec.Command
		spec.Args = nil
		command, err := c.command(ctx, spec)
		if err != nil {
			return err
		}
		if output, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		return nil
	}
	return errors.New("the stand-in does not support this action")
}

func (c *container) get(ctx context.Context, action *corev1.HTTPGetAction) error {
	scheme := strings.ToLower(string(cmp.Or(action.Scheme, corev1.URISchemeHTTP)))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+c.address(action.Host, action.Port)+action.Path, nil)
	if err != nil {
		return err
	}
	for _, header := range action.HTTPHeaders {
		request.Header.Add(header.Name, header.Value)
	}

	// A kubelet does not verify the certificate either.
	transport := &http.Transport{DialContext: c.pod.node.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		return errors.New(response.Status)
	}
	return nil
}

func (c *container) address(host string, port intstr.IntOrString) string {
	number := port.IntValue()
	for _, named := range c.spec.Ports {
		if port.Type == intstr.String && named.Name == port.StrVal {
			number = int(named.ContainerPort)
		}
	}
	return net.JoinHostPort(cmp.Or(host, c.pod.Address), strconv.Itoa(number))
}

func seconds[T int32 | int64](count T) time.Duration { return time.Duration(count) * time.Second }
