package hosts

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

// Admin is the URL of a host's admin API.
type Admin string

// Document declares an account. What is left out has its default.
type Document struct {
	Name       string     `json:"name"`
	Clients    Clients    `json:"clients,omitzero"`
	Quota      string     `json:"quota,omitzero"`
	Copies     int        `json:"copies,omitzero"`
	Throughput Throughput `json:"throughput,omitzero"`
	Regions    []string   `json:"regions,omitzero"`
	Retention  Retention  `json:"retention,omitzero"`
	Backend    string     `json:"backend,omitzero"`
}

// Clients are those that an account trusts beside the ones that the service issues.
type Clients struct {
	CA    string   `json:"ca"`
	Names []string `json:"names,omitzero"`
}

// Throughput is an account's share of its host, in units a second.
type Throughput struct {
	Floor int `json:"floor,omitzero"`
}

// Retention says how long an account's past is kept.
type Retention struct {
	History string `json:"history"`
}

// Status is where an account should run, and where it does.
type Status struct {
	Name, ID  string
	Placement []string
	// Backend has its journal.
	Backend string
	// Members are by the names of their hosts.
	Members map[string]Member
}

// Member is that of an account on one host.
type Member struct {
	State       string
	Connections int
}

// Hosts are those that have a member of the account, in any state.
func (s Status) Hosts() []string { return slices.Sorted(maps.Keys(s.Members)) }

// IsSettled tells whether the account is served by the hosts that should, and is on no other.
func (s Status) IsSettled() bool {
	for _, member := range s.Members {
		if member.State != "serving" {
			return false
		}
	}
	return len(s.Members) > 0 && slices.Equal(s.Hosts(), slices.Sorted(slices.Values(s.Placement)))
}

// Credentials open one account. All are in PEM.
type Credentials struct{ CA, Certificate, Key string }

// Config is that of a client with these credentials.
func (c Credentials) Config() (*tls.Config, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(c.CA)) {
		return nil, errors.New("the credentials have no CA")
	}
	pair, err := tls.X509KeyPair([]byte(c.Certificate), []byte(c.Key))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}, err
}

// Ready fails unless the host is ready.
func (a Admin) Ready(ctx context.Context) error {
	return a.call(ctx, http.MethodGet, "/readyz", nil, nil)
}

// Apply creates or changes an account.
func (a Admin) Apply(ctx context.Context, document Document) error {
	return a.call(ctx, http.MethodPut, "/v1/accounts/"+document.Name, document, nil)
}

// ApplyAll creates or changes many accounts with one request.
func (a Admin) ApplyAll(ctx context.Context, documents []Document) error {
	return a.call(ctx, http.MethodPost, "/v1/apply", documents, nil)
}

// Unavailable is the time in which an account could not be served, by its service record.
func (a Admin) Unavailable(ctx context.Context, name string) (sum time.Duration, err error) {
	var record struct {
		Months []struct {
			Seconds float64 `json:"unavailable_seconds"`
		}
	}
	err = a.call(ctx, http.MethodGet, "/v1/accounts/"+name+"/record", nil, &record)
	for _, month := range record.Months {
		sum += time.Duration(month.Seconds * float64(time.Second))
	}
	return sum, err
}

// Outage is a time in which an account could not be served.
type Outage struct {
	Start   string
	Seconds float64
}

// Outages are the last ones in the account's service record, the latest first.
func (a Admin) Outages(ctx context.Context, name string) ([]Outage, error) {
	var record struct{ Outages []Outage }
	err := a.call(ctx, http.MethodGet, "/v1/accounts/"+name+"/record", nil, &record)
	return record.Outages, err
}

// Create applies a document, and has the service issue credentials for the account.
func (a Admin) Create(ctx context.Context, document Document) (config *tls.Config, err error) {
	defer must.Return(&err)
	must.Do(a.Apply(ctx, document))
	return must.Get(a.Issue(ctx, document.Name)).Config()
}

// Issue has the service issue credentials for an account.
func (a Admin) Issue(ctx context.Context, name string) (credentials Credentials, err error) {
	err = a.call(ctx, http.MethodPost, "/v1/accounts/"+name+"/credentials", struct{}{}, &credentials)
	return credentials, err
}

// Show asks for one account.
func (a Admin) Show(ctx context.Context, name string) (status Status, err error) {
	err = a.call(ctx, http.MethodGet, "/v1/accounts/"+name, nil, &status)
	return status, err
}

// List asks for all accounts. It fails if a host has not said what it runs.
func (a Admin) List(ctx context.Context) ([]Status, error) {
	var list struct {
		Accounts []Status
		Silent   map[string]string `json:"silent_hosts"`
	}
	err := a.call(ctx, http.MethodGet, "/v1/accounts", nil, &list)
	if err == nil && len(list.Silent) > 0 {
		err = fmt.Errorf("hosts are silent: %v", list.Silent)
	}
	return list.Accounts, err
}

// AllUp fails unless this host lists every host as up.
func (a Admin) AllUp(ctx context.Context) error {
	var list struct {
		Hosts []struct{ Name, Presence string }
	}
	err := a.call(ctx, http.MethodGet, "/v1/hosts", nil, &list)
	for _, host := range list.Hosts {
		if host.Presence != "up" {
			return fmt.Errorf("%s is %s", host.Name, host.Presence)
		}
	}
	return err
}

// Metric is the value of an account's series on this host.
func (a Admin) Metric(ctx context.Context, name, account string) (float64, error) {
	page, err := a.send(ctx, http.MethodGet, "/metrics", nil)
	if err != nil {
		return 0, err
	}
	series := fmt.Sprintf("%s{account=%q} ", name, account)
	for line := range strings.Lines(string(page)) {
		if value, found := strings.CutPrefix(line, series); found {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("%s/metrics has no %s", a, series)
}

// call sends a request in JSON, and decodes the answer unless that is nil.
func (a Admin) call(ctx context.Context, method, path string, request, answer any) (err error) {
	defer must.Return(&err)
	var body []byte
	if request != nil {
		body = must.Get(json.Marshal(request))
	}
	text, err := a.send(ctx, method, path, body)
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(text, answer)
}

func (a Admin) send(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, process.Patient(15*time.Second))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, string(a)+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, bytes.TrimSpace(text))
	}
	return text, err
}
