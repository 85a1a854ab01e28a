package recipes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/yaml"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

var k0smotron = recipe{name: "k0smotron", derive: deriveK0smotron, whileRunning: expectRenewal}

// k0sConfig has the parts of k0s's configuration file that the recipe sets.
type k0sConfig struct {
	Spec struct {
		API struct {
			ExternalAddress string
			Port            int
		}
		Konnectivity struct{ AgentPort int }
		Storage      struct {
			Etcd struct {
				ExternalCluster struct {
					Endpoints                             []string
					EtcdPrefix                            string
					CAFile, ClientCertFile, ClientKeyFile string
				}
			}
		}
	}
}

// deriveK0smotron follows k0smotron's StatefulSet and entry point to the file that k0s reads, and then k0s's
// pkg/component/controller/apiserver.go.
func deriveK0smotron(t *tenant) *pod {
	var cluster struct {
		Spec struct {
			ExternalAddress      string
			Service              struct{ APIPort, KonnectivityPort int }
			ControllerPlaneFlags []string
			KineDataSourceURL    string
			Mounts               []struct {
				Path string
				corev1.VolumeSource
			}
		}
	}
	t.decode("cluster.yaml", &cluster)
	expect(cluster.Spec.KineDataSourceURL != "", "k0smotron would start an etcd")

	p := t.newPod()
	for _, mount := range cluster.Spec.Mounts {
		p.mount(mount.Path, t.volume(mount.VolumeSource))
	}

	var config k0sConfig
	for _, flag := range cluster.Spec.ControllerPlaneFlags {
		if file, found := strings.CutPrefix(flag, "--config="); found {
			must.Do(yaml.Unmarshal(p.read(file), &config))
		}
	}
	expect(config.Spec.API.ExternalAddress == cluster.Spec.ExternalAddress, "k0s and k0smotron have different addresses")
	expect(config.Spec.API.Port == cluster.Spec.Service.APIPort, "k0s and k0smotron have different ports for the API")
	expect(config.Spec.Konnectivity.AgentPort == cluster.Spec.Service.KonnectivityPort, "k0s and k0smotron have different ports for agents")

	external := config.Spec.Storage.Etcd.ExternalCluster
	p.servers = strings.Join(external.Endpoints, ",")
	p.prefix = external.EtcdPrefix
	p.caFile = external.CAFile
	p.certFile = external.ClientCertFile
	p.keyFile = external.ClientKeyFile
	return p
}

// expectRenewal replaces the certificate under the running API server, as the kubelet does when the Secret changes. A revocation
// stands in for the expiry of the old one.
func expectRenewal(t *tenant, p *pod, server *apiServer) {
	old := p.tlsConfig()
	admin := "--admin=" + string(t.hosts.Admin())
	renewed := filepath.Join(t.home, "renewed")
	must.Get(process.Run(t.ctx, t.meridian, "account", "credentials", t.name, "--rotate", "--out", renewed, admin))
	must.Do(pki.Replace(p.outside(p.certFile), must.Get(os.ReadFile(filepath.Join(renewed, "client.crt")))))
	must.Do(pki.Replace(p.outside(p.keyFile), must.Get(os.ReadFile(filepath.Join(renewed, "client.key")))))

	must.Get(process.Run(t.ctx, t.meridian, "account", "revoke", t.name, "--old", admin))
	for _, host := range t.hosts.Endpoints() {
		t.eventually(host+" to refuse the old certificate", func(ctx context.Context) error {
			if err := knock(ctx, host, old); !isDenied(err) {
				return fmt.Errorf("a request gives the error %v", err)
			}
			return nil
		})
	}

	// From here on, a write can only succeed on a connection that was opened with the new certificate.
	t.service.dropConnections()
	t.expectStored(p, server, "after-renewal")
}
