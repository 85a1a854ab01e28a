package chart

import (
	"crypto/tls"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/must"
	"conformance/harness/nodes"
)

const (
	tenantsManual nodes.Page = "service/controller.md"
	// tenantAddress is that of the tenant's load balancer.
	tenantAddress = "10.0.1.1"
)

// hostedControlPlane follows the manual from a service with the controller to a tenant's pod on a worker of its own. The tenant goes
// on while all hosts are replaced, and its objects outlast its API server.
func (r *run) hostedControlPlane() {
	service := r.newRelease("meridian")
	service.install(service.ownDatabase().with("mode=hosts,journal.token=tenants,certManager.enabled=true,controller.enabled=true"))
	shop := &release{run: r, namespace: "shop"}
	variables := []string{"ADDRESS=" + tenantAddress}
	service.follow(tenantsManual.Block("apply"), variables...)
	shop.playLoadBalancer()

	// The nodes' own settings for the kubelet go into the manual's kubeadm.yaml.
	invite := nodes.Replaced(tenantsManual.Block("invite"), "\nEND\n", "\n"+nodes.KubeletConfig()+"END\n")
	kubeconfig := r.site.Path("shop.conf")
	invitation := service.follow(tenantsManual.Block("connect")+invite+"cp shop.conf "+kubeconfig, variables...)
	tenant := r.site.Connect(string(must.Get(os.ReadFile(kubeconfig))), invitation)

	worker := tenant.Grow("worker")[0]
	defer worker.PowerOff()
	workload := tenant.Deploy(worker)
	api := r.site.AskToWrite("the tenant's API server", tenant)

	service.upgrade("image.tag=next")
	record := api.Finish()
	log.Printf("the tenant's writes while the hosts were replaced: %v", record)
	expect(record.Failures == 0, "writes of the tenant have failed: %v", record)

	shop.kubectl("", "delete", "pods", "--all")
	r.await("the tenant's objects", func() (bool, string) {
		found := must.Get(tenant.CoreV1().ConfigMaps(metav1.NamespaceDefault).List(r.ctx, metav1.ListOptions{})).Items
		return len(found) > record.Answers, fmt.Sprint(len(found), " objects")
	})
	workload.Finish()

	shop.kubectl("", "delete", "deployment/control-plane", "account/shop")
	service.uninstall()
	service.kubectl("", "delete", "crd/accounts.meridian.internal")
}

// playLoadBalancer gives the tenant's Service its address. The gateway routes that to a node, whose kube-proxy serves it.
func (r *release) playLoadBalancer() {
	r.kubectl("", "patch", "service/control-plane", "--subresource=status",
		"--patch", fmt.Sprintf(`{"status": {"loadBalancer": {"ingress": [{"ip": %q}]}}}`, tenantAddress))
	r.nodes[0].Route(tenantAddress)

	r.await("the tenant's API server", func() (bool, string) {
		page, err := r.fetch(&tls.Config{InsecureSkipVerify: true}, http.MethodGet, "https://"+tenantAddress+":6443/readyz", "")
		return strings.TrimSpace(page) == "ok", fmt.Sprint(err)
	})
}
