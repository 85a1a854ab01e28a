package cosmos

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// A signature is valid from somewhat before its date until a quarter of an hour after it.
const (
	validBefore = 5 * time.Minute
	validAfter  = 15 * time.Minute
)

// SetRole gives the managed identity the built-in role Data Contributor on the whole account, or takes it away. It has the role
// in the beginning.
func (s *Service) SetRole(role Role) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.role = role
}

// Role is what the managed identity may do in an account.
type Role int

const (
	// DataContributor may read metadata and do everything with items.
	DataContributor Role = iota
	NoRole
)

// authorize returns the gateway's refusal of a request, or nil if its key or its token permits it.
func (s *Service) authorize(q *query, now time.Time) *answer {
	// A header that cannot be decoded is empty, and refused as a wrong signature.
	authorization, _ := url.PathUnescape(q.header.Get("Authorization"))
	if token, found := strings.CutPrefix(authorization, "type=aad&ver=1.0&sig="); found {
		return s.authorizeToken(q, token, now)
	}
	return s.authorizeKey(q, authorization, now)
}

// authorizeKey checks the signature of a request:
// https://learn.microsoft.com/rest/api/cosmos-db/access-control-on-cosmosdb-resources
func (s *Service) authorizeKey(q *query, authorization string, now time.Time) *answer {
	date := q.header.Get("x-ms-date")
	kind, link := q.signed()
	signedAt, err := time.Parse(http.TimeFormat, date)
	if err != nil || authorization != "type=master&ver=1.0&sig="+Sign(s.key, q.method, kind, link, date) {
		return refusal(http.StatusUnauthorized, 0, "The input authorization token can't serve the request.")
	}

	if now.Before(signedAt.Add(-validBefore)) || now.After(signedAt.Add(validAfter)) {
		return refusal(http.StatusForbidden, 0, "The authorization token is not valid at the current time.")
	}
	return nil
}

// authorizeToken applies the rules for Entra ID. No role permits anything about throughput, or a change of a database or a
// container.
func (s *Service) authorizeToken(q *query, token string, now time.Time) *answer {
	const blocked = "Request blocked by Auth " + accountName + " : "
	path := "/" + strings.Join(q.parts, "/")
	switch {
	case !s.identity.accepts(token, now):
		return refusal(http.StatusUnauthorized, 0, "The token is not one of Entra ID for this service, or it has expired.")
	case q.parts[0] == "offers" || q.writes() && !q.ofItem():
		return refusal(http.StatusForbidden, 5300,
			fmt.Sprintf(blocked+"The given request [%s %s] cannot be authorized by AAD token in data plane.", q.method, path))
	case s.role == DataContributor:
		return nil
	}

	substatus, action := 5301, "readMetadata"
	switch {
	case q.operation == search:
		substatus, action = 5302, "sqlDatabases/containers/executeQuery"
	case q.ofItem():
		substatus, action = 5302, "sqlDatabases/containers/items/"+q.operation
	}
	return refusal(http.StatusForbidden, substatus, fmt.Sprintf(blocked+"Request is blocked because principal [%s] does not have "+
		"required RBAC permissions to perform action [Microsoft.DocumentDB/databaseAccounts/%s] on resource [%s].",
		s.identity.id, action, path))
}

// signed returns the resource type and link for the signature. A list has its parent's link.
func (q *query) signed() (kind, link string) {
	last := len(q.parts) - 1
	if last%2 == 0 {
		return q.parts[last], strings.Join(q.parts[:last], "/")
	}
	if q.parts[0] == "offers" {
		return "offers", strings.ToLower(q.parts[1])
	}
	return q.parts[last-1], strings.Join(q.parts, "/")
}

// Sign is the signature of a request by a key in base64.
func Sign(key, method, kind, link, date string) string {
	secret, err := base64.StdEncoding.DecodeString(key)
	if err != nil {
		return ""
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(strings.ToLower(method) + "\n" + strings.ToLower(kind) + "\n" + link + "\n" + strings.ToLower(date) + "\n\n"))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
