package chart

import "fmt"

// mistake is values that the chart must refuse, and words that the refusal must have: those of the remedy, or the wrong value's name.
type mistake struct {
	base   values
	change string
	words  string
}

var (
	plain = values{"tls.enabled=false"}

	mistakesInValues = []mistake{
		// The schema.
		{plain, "image.bogus=1", "bogus"},
		{plain, "mode=clustre", "/mode"},
		{plain, "tls.enabled=maybe", "/tls/enabled"},
		{plain, "quotaBackendBytes=-2", "/quotaBackendBytes"},
		{plain, "metrics.port=0", "/metrics/port"},
		{plain, "journal.url=mysql://db", "/journal/url"},
		{plain, "archive.url=file:///backup", "/archive/url"},
		{plain, "encryption.secretName=a,encryption.kmsPlugin.name=b", "/encryption/kmsPlugin"},

		// The layout.
		{plain, "replicas=3", "set journal.url"},
		{plain, "mode=cluster", "set journal.url"},
		{nil, "mode=hosts,replicas=2", "set journal.url"},
		{plain, "journal.token=prod", "set journal.url"},
		{someCluster, "mode=single,replicas=2", "set mode=cluster"},
		{someCluster, "journal.token=", "choose one"},
		{someCluster, "terminationGracePeriodSeconds=15", "at least 20"},
		{someCluster, "metrics.port=2380", "choose another"},
		{someCluster, "extraFlags.initial-cluster-state=new", "uninstall it and install it again"},
		{someCluster, "extraEnv[0].name=ETCD_INITIAL_CLUSTER_STATE", "use journal.create"},

		// Credentials and storage.
		{someCluster, "journal.url=postgres://meridian:swordfish@db/meridian", "put it into a Secret"},
		{someCluster, "journal.url=postgres://db/meridian?password=swordfish", "put it into a Secret"},
		{someCluster, "journal.url=cosmos://a/b/c?key=swordfish", "put it into a Secret"},
		{plain, "archive.url=s3://b/p?region=r&secret_access_key=swordfish", "put it into a Secret"},
		{plain, "journal.credentialsSecret.name=a", "set journal.url"},
		{plain, "archive.url=s3://b,archive.credentialsSecret.name=a,archive.credentialsSecret.key=b", "remove archive.credentialsSecret.key"},
		{plain, "archive.url=az://b?auth=managed,archive.credentialsSecret.name=a", "remove one of them"},
		{someCluster, "journal.url=postgres://db/m?sslmode=disable,journal.caSecret.name=a", "would not be used"},
		{someCluster, "journal.url=s3://a,journal.credentialsSecret.name=a,archive.url=s3://b,archive.credentialsSecret.name=b", "the same Secret"},
		{plain, "archive.url=s3://b,archive.claimName=c", "either archive.url or archive.claimName"},
		{plain, "archive.retention=1d", "set archive.url"},
		{plain, "encryption.kmsPlugin.image=a", "set encryption.secretName"},

		// Identities.
		{plain, "workloadIdentity.provider=aws", "set workloadIdentity.aws.roleArn"},
		{plain, "workloadIdentity.provider=azure,workloadIdentity.azure.clientId=a", "tenantId"},
		{plain, "workloadIdentity.azure.clientId=a", "set workloadIdentity.provider=azure"},
		{plain, "workloadIdentity.provider=aws,archive.url=s3://b,archive.credentialsSecret.name=a", "instead of the role"},
		{plain, "serviceAccount.name=a,serviceAccount.annotations.b=c", "annotate that account yourself"},

		// Certificates.
		{nil, "tls.secretName=", "tls.secretName: name the Secret"},
		{someCluster, "certManager.enabled=false,tls.secretName=a", "peerTLS.secretName: name the Secret"},
		{someCluster, "tls.secretName=a,peerTLS.secretName=a", "from another CA"},
		{plain, "peerTLS.secretName=a", "remove peerTLS.secretName"},
		{plain, "certManager.clients={root}", "set certManager.enabled=true"},
		{someCluster, "tls.secretName=a,certManager.clients={root}", "this release has none"},

		// Hosts and monitoring.
		{someHosts, "tls.enabled=false", "leave tls.enabled"},
		{someHosts, "quotaBackendBytes=1", "set them in the account"},
		{someHosts, "certManager.enabled=false,controller.enabled=true", "set admin.secretName"},
		{someHosts, "admin.secretName=a,controller.enabled=true", "controller.secretName"},
		{someHosts, "admin.allowedNames={admin},controller.enabled=true", "add meridian-controller"},
		{someCluster, "controller.enabled=true", "set mode=hosts"},
		{plain, "metrics.prometheusRule.enabled=true", "set metrics.serviceMonitor.enabled=true"},
	}
)

func (r *run) refusals() {
	for _, m := range mistakesInValues {
		_, err := r.template(chartFolder, "default", m.base.with(m.change))
		expectRefusal(m.change, err, m.words)
	}

	for version, m := range map[string]mistake{
		"1.29.0": {someCluster, "replicas=3", "set it to 0"},
		"1.28.0": {plain, "encryption.secretName=a,encryption.kmsPlugin.image=b", "run the plugin on the nodes"},
	} {
		_, err := r.template(chartFolder, "default", m.base.with(m.change), "--kube-version", version)
		expectRefusal(fmt.Sprint(m.change, " on Kubernetes ", version), err, m.words)
	}
}
