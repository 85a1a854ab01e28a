package cosmos

import (
	"crypto/rand"
	"errors"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// audience is the resource for which a token must be issued.
	audience      = "https://cosmos.azure.com"
	tokenLifetime = 24 * time.Hour
)

// identity is a managed identity with its token service, which speaks the protocol of App Service on 127.0.0.1:
// https://learn.microsoft.com/azure/app-service/overview-managed-identity#rest-endpoint-reference
type identity struct {
	id string
	// endpoint and header are the values of IDENTITY_ENDPOINT and IDENTITY_HEADER.
	endpoint, header string
	// key signs the tokens.
	key string
}

// sharedIdentity starts the one identity of this program, and puts it into the environment that all later children inherit. A
// process can name only one token service, and may use several accounts, so the service outlives every account.
var sharedIdentity = sync.OnceValues(func() (*identity, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	i := &identity{id: newUUID(), endpoint: "http://" + listener.Addr().String() + "/MSI/token", header: rand.Text(), key: NewKey()}
	go func() { panic(http.Serve(listener, i)) }()

	// With either of the first two variables, Meridian would choose another source of tokens.
	return i, errors.Join(os.Unsetenv("AZURE_FEDERATED_TOKEN_FILE"), os.Unsetenv("IDENTITY_SERVER_THUMBPRINT"),
		os.Setenv("IDENTITY_ENDPOINT", i.endpoint), os.Setenv("IDENTITY_HEADER", i.header))
})

// ServeHTTP issues a token.
func (i *identity) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	if request.Header.Get("X-IDENTITY-HEADER") != i.header {
		http.Error(w, "X-IDENTITY-HEADER is not the value of IDENTITY_HEADER", http.StatusUnauthorized)
		return
	}
	resource := request.URL.Query().Get("resource")
	if resource == "" || request.URL.Query().Get("api-version") != "2019-08-01" {
		http.Error(w, "a request needs a resource and api-version=2019-08-01", http.StatusBadRequest)
		return
	}

	expires := strconv.FormatInt(time.Now().Add(tokenLifetime).Unix(), 10)
	w.Header().Set("Content-Type", "application/json")
	// A client that is gone needs no reply.
	_, _ = w.Write(encode(map[string]string{"access_token": i.token(resource, expires), "expires_on": expires,
		"resource": resource, "token_type": "Bearer", "client_id": i.id}))
}

// token is the time of expiry and a signature. A real one is a JWT, which no client looks into.
func (i *identity) token(resource, expires string) string {
	signature := Sign(i.key, http.MethodGet, "token", resource, expires)
	return expires + "." + strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(signature)
}

// accepts tells whether a token was issued here for Cosmos DB, and is still valid.
func (i *identity) accepts(token string, now time.Time) bool {
	expires, _, _ := strings.Cut(token, ".")
	seconds, err := strconv.ParseInt(expires, 10, 64)
	return err == nil && now.Unix() < seconds && token == i.token(audience, expires)
}
