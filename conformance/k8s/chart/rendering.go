package chart

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"

	"conformance/harness/must"
)

var (
	someCluster = values{"mode=cluster,certManager.enabled=true,journal.token=prod,journal.url=postgres://meridian@db/meridian"}
	someHosts   = someCluster.with("mode=hosts")
	monitored   = values{"metrics.serviceMonitor.enabled=true,metrics.prometheusRule.enabled=true,metrics.dashboard.enabled=true"}
)

// firstValues are values that the first chart took.
var firstValues = []values{
	{"tls.secretName=store"},
	{"tls.enabled=false"},
	{"tls.enabled=false,persistence.enabled=false,quotaBackendBytes=8589934592,extraFlags.log-level=debug,fullnameOverride=store"},
	{"tls.secretName=store,tls.clientCertAuth=false,metrics.serviceMonitor.enabled=true,persistence.storageClassName=fast",
		"service.type=NodePort,podLabels.a=b,podAnnotations.c=d,extraFlags.journal=postgres://meridian@db/meridian"},
}

// validValues reach every branch of the templates between them.
var validValues = append(slices.Clone(firstValues),
	values{"certManager.enabled=true,certManager.clients={root},certManager.extraDnsNames={etcd.example.com},archive.claimName=backups",
		"certManager.issuerRef.name=corp,certManager.issuerRef.kind=ClusterIssuer,archive.retention=30d,serviceAccount.name=mine"},
	someCluster.with(monitored...).with("journal.credentialsSecret.name=db,journal.caSecret.name=db,archive.url=s3://b/p,archive.credentialsSecret.name=s3",
		"encryption.secretName=keys,encryption.kmsPlugin.image=plugin,zoneSpread=required,persistence.cache=true,podDisruptionBudget.maxUnavailable=34%",
		"metrics.prometheusRule.labels.release=a,metrics.dashboard.labels.grafana=b,metrics.dashboard.annotations.folder=c"),
	someCluster.with("mode=single,certManager.enabled=false,tls.enabled=false,peerTLS.enabled=false,shutdownDelaySeconds=0,zoneSpread=none",
		"journal.url=gs://b/p,workloadIdentity.provider=gcp,workloadIdentity.gcp.serviceAccount=a@example.com"),
	someCluster.with("extraEnv[0].name=A,extraEnv[0].value=b,extraEnvFrom[0].secretRef.name=c,extraVolumes[0].name=d,extraVolumes[0].secret.secretName=d",
		"extraVolumeMounts[0].name=d,extraVolumeMounts[0].mountPath=/d,topologySpreadConstraints[0].topologyKey=rack",
		"topologySpreadConstraints[0].maxSkew=1,topologySpreadConstraints[0].whenUnsatisfiable=DoNotSchedule"),
	someCluster.with("service.preferSameNode=false,affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=rack",
		"affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector.matchLabels.a=b"),
	values{"tls.enabled=false,extraFlags.initial-cluster-state=new"},
	values{"mode=hosts"},
	someHosts.with(monitored...).with("controller.enabled=true,certManager.issuerRef.name=corp,admin.allowedNames={admin,meridian-controller}"),
	someHosts.with("certManager.enabled=false,tls.secretName=a,admin.secretName=b,controller.enabled=true,controller.secretName=c",
		"controller.installCRD=false,service.externalUrls={https://etcd.example.com:2379},controller.endpoints={https://etcd.example.com:2379}"),
)

func (r *run) rendering() {
	for _, v := range validValues {
		must.Get(r.helm(v, "lint", "--strict", "--kube-version", kubernetesVersion, chartFolder))
		rendered := r.render(v)
		for _, object := range rendered {
			if typed, err := scheme.Scheme.New(object.GroupVersionKind()); err == nil {
				err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(object.Object, typed, true)
				expect(err == nil, "%s %s of %v: %v", object.GetKind(), object.GetName(), v, err)
			}
		}
	}

	must.Get(r.helm(someHosts, "lint", "--strict", "--kube-version", kubernetesVersion, "--values", chartFolder+"/values-fast-failover.yaml", chartFolder))

	checkSchemaCoversValues()
	r.checkAlerts()
	r.checkSelectors()
}

// checkSchemaCoversValues finds a value that the schema describes but values.yaml does not. Helm itself finds the opposite.
func checkSchemaCoversValues() {
	type schema struct{ Properties map[string]json.RawMessage }
	var defaults map[string]any
	must.Do(yaml.Unmarshal(must.Get(os.ReadFile(chartFolder+"/values.yaml")), &defaults))
	var root schema
	must.Do(json.Unmarshal(must.Get(os.ReadFile(chartFolder+"/values.schema.json")), &root))

	for name := range root.Properties {
		_, described := defaults[name]
		expect(described || name == "global", "values.yaml lacks %s", name)
	}
}

func (r *run) checkAlerts() {
	// A packaged chart can read only its own files, so it has a copy.
	source := must.Get(os.ReadFile(inRepository("deploy/prometheus/alerts.yaml")))
	expect(bytes.Equal(source, must.Get(os.ReadFile(chartFolder+"/files/alerts.yaml"))),
		"the chart's alert rules are out of date: cp deploy/prometheus/alerts.yaml deploy/helm/meridian/files/")

	type prometheusRule struct {
		Spec struct {
			Groups []struct {
				Rules []struct{ Alert, Expr string }
			}
		}
	}
	var rendered prometheusRule
	for _, object := range r.render(someCluster.with(monitored...)) {
		if object.GetKind() == "PrometheusRule" {
			must.Do(json.Unmarshal(must.Get(object.MarshalJSON()), &rendered))
		}
	}

	count := 0
	for _, group := range rendered.Spec.Groups {
		for _, rule := range group.Rules {
			count++
			own := strings.Count(rule.Expr, fmt.Sprintf(`job="%s-metrics", namespace="default"`, fullName))
			expect(own > 0 && own == strings.Count(rule.Expr, "job="), "%s does not select the release's series: %s", rule.Alert, rule.Expr)
		}
	}
	expect(count == bytes.Count(source, []byte("- alert:")), "the PrometheusRule has only %d of the alerts", count)
}

// checkSelectors sees that whatever is meant for the servers selects them, and not the controller.
func (r *run) checkSelectors() {
	rendered := r.render(someHosts.with("controller.enabled=true"))
	server := only[appsv1.StatefulSet](rendered, "StatefulSet").Spec.Template
	controller := only[appsv1.Deployment](rendered, "Deployment").Spec.Template

	selectors := map[string]*metav1.LabelSelector{"the disruption budget": only[policyv1.PodDisruptionBudget](rendered, "PodDisruptionBudget").Spec.Selector}
	for _, service := range ofKind[corev1.Service](rendered, "Service") {
		selectors[service.Name] = &metav1.LabelSelector{MatchLabels: service.Spec.Selector}
	}
	for _, constraint := range server.Spec.TopologySpreadConstraints {
		selectors[constraint.TopologyKey] = constraint.LabelSelector
	}
	for _, term := range server.Spec.Affinity.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution {
		selectors[term.PodAffinityTerm.TopologyKey] = term.PodAffinityTerm.LabelSelector
	}
	expect(selectors[corev1.LabelTopologyZone] != nil && selectors[corev1.LabelHostname] != nil, "the pods are not spread over zones and nodes")

	for name, spec := range selectors {
		selector := must.Get(metav1.LabelSelectorAsSelector(spec))
		expect(selector.Matches(labels.Set(server.Labels)), "%s does not select the servers", name)
		expect(!selector.Matches(labels.Set(controller.Labels)), "%s selects the controller", name)
	}
}

// schemas has the API server judge Kubernetes' own objects, and other projects' Go types judge theirs.
func (r *run) schemas() {
	release := r.newRelease("schemas")
	var foreign []map[string]any
	for _, v := range validValues {
		manifest := must.Get(r.template(chartFolder, release.namespace, v))
		must.Get(r.command(manifest, "kubectl", "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename=-"))
		for _, object := range parse(manifest) {
			if _, isForeign := foreignKinds[object.GetKind()]; isForeign {
				foreign = append(foreign, object.Object)
			}
		}
	}

	list := string(must.Get(json.Marshal(foreign)))
	for kind := range foreignKinds {
		expect(strings.Contains(list, `"kind":"`+kind+`"`), "no values render a %s", kind)
	}
	must.Get(r.command(list, "chart-types"))

	_, err := r.command(strings.ReplaceAll(list, `"dnsNames"`, `"dnsnames"`), "chart-types")
	expectRefusal("a misspelled field", err, "unknown field")
}
