package cosmos

import (
	"io"
	"net/http"
	"os"
	"testing"
	"time"
)

// askForToken asks the token service that the environment names, as Microsoft's library does.
func (c *tester) askForToken(resource, secret string) reply {
	c.Helper()
	request, err := http.NewRequest("GET", os.Getenv("IDENTITY_ENDPOINT")+"?api-version=2019-08-01&resource="+resource, nil)
	if err != nil {
		c.Fatal(err)
	}
	request.Header.Set("X-IDENTITY-HEADER", secret)
	answer, err := c.client.Do(request)
	if err != nil {
		c.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return reply{answer.StatusCode, answer.Header, string(text), err}
}

// signIn has all later requests carry a token for a resource.
func (c *tester) signIn(resource string) {
	c.Helper()
	got := c.askForToken(resource, os.Getenv("IDENTITY_HEADER"))
	c.resembles("token", got)
	var issued struct {
		Token string `json:"access_token"`
	}
	c.decode(got.body, &issued)
	c.token = issued.Token
}

func TestOnlyValidTokensForCosmosCount(t *testing.T) {
	c := begin(t, Options{})
	c.must(c.askForToken(audience, "another"), 401)
	c.signIn("https://vault.azure.net")
	c.must(c.read(west, "p", "1"), 401)
	c.signIn(audience)
	c.must(c.read(west, "p", "1"), 404)
	if c.identity.accepts(c.token, time.Now().Add(tokenLifetime+time.Minute)) {
		t.Fatal("a token outlives its time")
	}
}

func TestRightsOfDataContributor(t *testing.T) {
	c := begin(t, Options{})
	c.signIn(audience)
	for _, path := range []string{"/", "/dbs/d", "/dbs/d/colls/c", "/dbs/d/colls/c/pkranges"} {
		c.must(c.ask(west, "GET", path, "", ""), 200)
	}
	c.must(c.create(west, "p", "1"), 201)
	c.search(north, "p")
	c.must(c.ask(west, "PUT", items+"/1", "p", `{"id":"1"}`), 200)
	c.must(c.ask(west, "DELETE", items+"/1", "p", ""), 204)

	c.refused(c.ask(west, "POST", "/dbs", "", `{"id":"e"}`), 403, "5300", "Forbidden")
	c.refused(c.ask(west, "POST", "/dbs/d/colls", "", `{"id":"e"}`), 403, "5300", "Forbidden")
	c.refused(c.ask(west, "DELETE", "/dbs/d/colls/c", "", ""), 403, "5300", "Forbidden")
	c.refused(c.ask(west, "POST", "/offers", "", `{}`, "x-ms-documentdb-isquery", "true"), 403, "5300", "Forbidden")
}

func TestIdentityWithoutRole(t *testing.T) {
	c := begin(t, Options{})
	c.signIn(audience)
	c.SetRole(NoRole)
	c.refused(c.ask(west, "GET", "/", "", ""), 403, "5301", "Forbidden")
	c.refused(c.create(west, "p", "1"), 403, "5302", "Forbidden")
	c.SetRole(DataContributor)
	c.must(c.create(west, "p", "1"), 201)
}
