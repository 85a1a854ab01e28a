package chart

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"conformance/harness/must"
	"conformance/harness/pki"
)

const (
	awsRole       = "arn:aws:iam::111122223333:role/meridian"
	azureClient   = "11111111-1111-1111-1111-111111111111"
	azureTenant   = "22222222-2222-2222-2222-222222222222"
	azureAudience = "api://AzureADTokenExchange"
)

// cloud is a mock of the three clouds' token services. It gives its credential only for what the real service demands of a pod, and
// notes the credential of every other request, which it then refuses. So it shows that the identity reaches the store, and no more.
type cloud struct {
	credential string

	mu   sync.Mutex
	last string
	used bool
}

func (c *cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm()
	switch {
	case r.Form.Get("RoleArn") == awsRole && isToken(r.Form.Get("WebIdentityToken"), "sts.amazonaws.com"):
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
			c.credential, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
	case r.URL.Path == "/"+azureTenant+"/oauth2/v2.0/token" && r.Form.Get("client_id") == azureClient &&
		isToken(r.Form.Get("client_assertion"), azureAudience):
		c.grant(w)
	case r.URL.Path == "/computeMetadata/v1/instance/service-accounts/default/token" && r.Header.Get("Metadata-Flavor") == "Google":
		c.grant(w)
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.last = fmt.Sprintf("%s %s with %q", r.Method, r.URL, r.Header.Get("Authorization"))
		c.used = c.used || strings.Contains(r.Header.Get("Authorization"), c.credential)
		w.WriteHeader(http.StatusForbidden)
	}
}

// isToken tells whether Kubernetes has made this token for the release's service account and this audience. Like the manual, it
// expects the account by its name. It does not check the signature.
func isToken(token, audience string) bool {
	var claims struct {
		Sub string
		Aud []string
	}
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return false
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	return err == nil && json.Unmarshal(payload, &claims) == nil &&
		claims.Sub == "system:serviceaccount:identity:"+fullName && slices.Equal(claims.Aud, []string{audience})
}

func (c *cloud) grant(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"access_token": c.credential, "token_type": "Bearer", "expires_in": 3600, "ext_expires_in": 3600})
}

// identities starts a pod with each cloud's identity, and waits until it uses the credential that it got for it.
func (r *run) identities() {
	release := r.newRelease("identity")
	r.createSecrets(release.namespace, map[string]secret{"backend-ca": r.backendCA()})
	azure := "workloadIdentity.provider=azure,workloadIdentity.azure.authorityHost=https://TLS," +
		"workloadIdentity.azure.clientId=" + azureClient + ",workloadIdentity.azure.tenantId=" + azureTenant

	// TLS and PLAIN stand for the mock's addresses. The variables only direct the libraries to it.
	for _, assignments := range []string{
		"journal.url=s3://b/p?region=r&endpoint=https://TLS,workloadIdentity.provider=aws,workloadIdentity.aws.roleArn=" + awsRole +
			",extraEnv[0].name=AWS_ENDPOINT_URL_STS,extraEnv[0].value=https://TLS",
		"journal.url=az://b/p?account=a&endpoint=https://TLS," + azure,
		"journal.url=cosmos://TLS/d/c," + azure,
		"journal.url=gs://b/p?endpoint=https://TLS,workloadIdentity.provider=gcp," +
			"extraEnv[0].name=GCE_METADATA_HOST,extraEnv[0].value=PLAIN,extraEnv[1].name=GCE_METADATA_IP,extraEnv[1].value=PLAIN",
	} {
		mock := &cloud{credential: rand.Text()}
		assignments = strings.NewReplacer("TLS", r.serveTLS(mock), "PLAIN", r.serve(mock, nil)).Replace(assignments)
		release.awaitCredential(mock, plainMembers.with("replicas=1,journal.token=prod,journal.caSecret.name=backend-ca", assignments))
	}
	release.keyFiles()
}

// keyFiles checks the keys of the two object stores that the other parts do not run.
func (r *release) keyFiles() {
	// A request that is signed with an account key names the account.
	mock := &cloud{credential: "SharedKey a:"}
	r.startWithKey(mock, "az://b/p?account=a&endpoint=https://"+r.serveTLS(mock), base64.StdEncoding.EncodeToString([]byte("key")))

	// A service account's key signs a token of its own, which begins as every JWT does.
	mock = &cloud{credential: "Bearer ey"}
	key := issue(r.backends, "google", pki.Certificate{Key: pki.RSA(2048)})["tls.key"]
	file := map[string]string{"type": "service_account", "client_email": "a@example.com", "private_key_id": "1", "private_key": string(key)}
	r.startWithKey(mock, "gs://b/p?endpoint=https://"+r.serveTLS(mock), string(must.Get(json.Marshal(file))))
}

func (r *release) startWithKey(mock *cloud, url, key string) {
	name, _, _ := strings.Cut(url, ":")
	r.createSecrets(r.namespace, map[string]secret{name: {"key": []byte(key)}})
	r.awaitCredential(mock, plain.with("persistence.enabled=false,archive.url="+url, "archive.caSecret.name=backend-ca,archive.credentialsSecret.name="+name))
}

func (r *release) awaitCredential(mock *cloud, v values) {
	r.startInstall(chartFolder, v)
	r.await(fmt.Sprint("a request with the credential of ", v), func() (bool, string) {
		mock.mu.Lock()
		defer mock.mu.Unlock()
		return mock.used, mock.last
	})
	r.uninstall()
}
