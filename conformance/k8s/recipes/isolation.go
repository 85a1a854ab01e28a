package recipes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// expectIsolation checks that no certificate of one tenant's CA leads into another's account. The first tenant has keys.
func expectIsolation(own, other *dataStore) {
	ctx, cancel := own.limited()
	defer cancel()

	// Whoever has the CA's key chooses the user. Only the tenant's own account has keys below its prefix.
	for _, user := range []string{"root", other.schema} {
		client := own.connect(tlsConfig(own.issue(user)))
		expect(own.count(client, "/"+own.schema+"/") > 0, "a certificate of %s for the user %s opens another account", own.name, user)
	}

	// A host name asks for one account in particular.
	config := tlsConfig(own.issue("root"))
	for _, host := range own.hosts.Endpoints() {
		config.ServerName = own.name + "." + domain
		err := knock(ctx, host, config)
		expect(err == nil, "%s is refused at its own name: %v", own.name, err)

		config.ServerName = other.name + "." + domain
		err = knock(ctx, host, config)
		expect(isDenied(err), "%s gets the error %v at the name of %s", own.name, err, other.name)
	}

	// The ordinary mistake is a copy of the manifest in which the CA's Secret is still that of the first tenant.
	own.shell(own.home, fmt.Sprintf(`
		sed '0,/name: %s$/s//name: copy/; s/name: store$/name: copy/' deploy/recipes/kamaji/account.yaml | kubectl apply -f -
		kubectl wait account/copy --for=condition=Ready=False --timeout=2m
		kubectl get account copy | grep 'both trust'`, own.name))
}

// knock makes one request on a new connection to a host. With TLS 1.3, the handshake alone does not show a client that it is refused.
func knock(ctx context.Context, host string, config *tls.Config) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+host+"/version", nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{TLSClientConfig: config.Clone(), DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

func isDenied(err error) bool { return err != nil && strings.Contains(err.Error(), "access denied") }
