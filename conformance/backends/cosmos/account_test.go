package cosmos

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

const (
	west  = "West Europe"
	north = "North Europe"
)

// tester asks an account as a client would.
type tester struct {
	*testing.T
	*Service
	key string
	// token is sent instead of a signature, if it is set.
	token string
	// skew is how far the tester's clock is ahead.
	skew   time.Duration
	client *http.Client
}

func begin(t *testing.T, o Options) *tester {
	t.Helper()
	service, err := Start(o, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(service.Stop)
	c := &tester{T: t, Service: service, key: service.key, client: &http.Client{Timeout: 2 * time.Second}}
	c.must(c.ask(west, "POST", "/dbs", "", `{"id":"d"}`), 201)
	c.must(c.ask(west, "POST", "/dbs/d/colls", "", `{"id":"c","partitionKey":{"paths":["/pk"],"kind":"Hash"}}`,
		"x-ms-offer-throughput", "400"), 201)
	c.ResetCounts()
	return c
}

type reply struct {
	status int
	header http.Header
	body   string
	err    error
}

func (c *tester) ask(region, method, path, partition, body string, headers ...string) reply {
	c.Helper()
	c.mu.Lock()
	r, err := c.find(region)
	c.mu.Unlock()
	if region == OwnAddress {
		r, err = c.global, nil
	}
	if err != nil {
		c.Fatal(err)
	}
	request, err := http.NewRequest(method, strings.TrimSuffix(r.URL(), "/")+path, strings.NewReader(body))
	if err != nil {
		c.Fatal(err)
	}
	if partition != "" {
		request.Header.Set("x-ms-documentdb-partitionkey", fmt.Sprintf("[%q]", partition))
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	date := time.Now().Add(c.skew).UTC().Format(http.TimeFormat)
	request.Header.Set("x-ms-date", date)
	kind, link := (&query{parts: strings.Split(strings.Trim(path, "/"), "/")}).signed()
	request.Header.Set("Authorization", url.QueryEscape("type=master&ver=1.0&sig="+Sign(c.key, method, kind, link, date)))
	if c.token != "" {
		request.Header.Set("Authorization", url.QueryEscape("type=aad&ver=1.0&sig="+c.token))
	}
	// A connection that is used again would have the client send a lost request twice.
	request.Close = true
	answer, err := c.client.Do(request)
	if err != nil {
		return reply{err: err}
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return reply{answer.StatusCode, answer.Header, string(text), err}
}

func (c *tester) must(r reply, statuses ...int) reply {
	c.Helper()
	for _, status := range statuses {
		if r.err == nil && r.status == status {
			return r
		}
	}
	c.Fatalf("want %v: %d %s %v", statuses, r.status, r.body, r.err)
	return r
}

const items = "/dbs/d/colls/c/docs"

func (c *tester) create(region, partition, id string) reply {
	c.Helper()
	return c.ask(region, "POST", items, partition, fmt.Sprintf(`{"id":%q,"pk":%q,"n":%d}`, id, partition, len(id)))
}

func (c *tester) read(region, partition, id string) reply {
	c.Helper()
	return c.ask(region, "GET", items+"/"+id, partition, "")
}

// search asks for all items of a partition, page by page, and says how many pages there were.
func (c *tester) search(region, partition string) (ids []string, pages int) {
	c.Helper()
	for next := ""; pages == 0 || next != ""; pages++ {
		r := c.must(c.ask(region, "POST", items, partition, `{"query":"SELECT * FROM c WHERE c.n >= @from AND c.n < @to ORDER BY c.n",`+
			`"parameters":[{"name":"@from","value":0},{"name":"@to","value":99}]}`, "x-ms-documentdb-isquery", "true",
			"x-ms-continuation", next), 200)
		var page struct{ Documents []struct{ ID string } }
		if err := json.Unmarshal([]byte(r.body), &page); err != nil {
			c.Fatal(err)
		}
		for _, each := range page.Documents {
			ids = append(ids, each.ID)
		}
		next = r.header.Get("x-ms-continuation")
	}
	return ids, pages
}

// within waits until something holds.
func (c *tester) within(limit time.Duration, what string, holds func() bool) {
	c.Helper()
	for began := time.Now(); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > limit {
			c.Fatalf("not in %v: %s", limit, what)
		}
	}
}

func (c *tester) lost(r reply) {
	c.Helper()
	if r.err == nil || !errors.Is(r.err, io.EOF) && !strings.Contains(r.err.Error(), "reset") {
		c.Fatalf("the connection should have ended: %d %v", r.status, r.err)
	}
}

func TestItemsAreCreatedOnce(t *testing.T) {
	c := begin(t, Options{})
	c.must(c.read(west, "p", "1"), 404)
	c.must(c.create(west, "p", "1"), 201)
	c.must(c.create(west, "p", "1"), 409)
	c.must(c.create(west, "other", "1"), 201)
	if got := c.must(c.read(north, "p", "1"), 200); !strings.Contains(got.body, `"pk":"p"`) {
		t.Fatal(got.body)
	}
	if ids, _ := c.search(north, "p"); fmt.Sprint(ids) != "[1]" {
		t.Fatal(ids)
	}
	c.must(c.ask(west, "DELETE", items+"/1", "p", ""), 204)
	c.must(c.read(west, "p", "1"), 404)
	c.must(c.read(west, "other", "1"), 200)
	short := c.must(c.ask(west, "POST", items, "p", `{"id":"2","pk":"p"}`, "Prefer", "return=minimal"), 201)
	if short.body != "" || short.header.Get("Etag") == "" {
		t.Fatalf("%v %q", short.header, short.body)
	}
	tag := c.must(c.read(west, "p", "2"), 200).header.Get("Etag")
	c.must(c.ask(west, "PUT", items+"/2", "p", `{"id":"2","pk":"p"}`, "If-Match", "another"), 412)
	c.must(c.ask(west, "PUT", items+"/2", "p", `{"id":"2","pk":"p"}`, "If-Match", tag), 200)
	c.must(c.ask(west, "PUT", items+"/2", "p", `{"id":"2","pk":"p"}`, "If-Match", tag), 412)
	c.must(c.ask(west, "POST", items, "p", `{"query":"SELECT * FROM c"}`, "x-ms-documentdb-isquery", "true"), 400)
	if missing := c.must(c.ask(west, "GET", "/dbs/d/colls/none/docs/1", "p", ""), 404); missing.header.Get("x-ms-substatus") != "1003" {
		t.Fatal(missing)
	}
	c.must(c.ask(west, "POST", items, "p", `{"id":"3","pk":"p","n":"`+strings.Repeat("x", itemLimit)+`"}`), 413)
}

// Clients read the partitions as a feed, to its end.
func TestPartitionsAreAFeed(t *testing.T) {
	c := begin(t, Options{})
	const path = "/dbs/d/colls/c/pkranges"
	first := c.must(c.ask(west, "GET", path, "", "", "A-IM", "Incremental Feed"), 200)
	if !strings.Contains(first.body, `"id":"0"`) {
		t.Fatal(first.body)
	}
	c.must(c.ask(west, "GET", path, "", "", "A-IM", "Incremental Feed", "If-None-Match", first.header.Get("Etag")), 304)
}

// A container's throughput is queried by its resource id.
func TestThroughputIsAnOffer(t *testing.T) {
	c := begin(t, Options{})
	var container struct {
		RID string `json:"_rid"`
	}
	if err := json.Unmarshal([]byte(c.must(c.ask(west, "GET", "/dbs/d/colls/c", "", ""), 200).body), &container); err != nil {
		t.Fatal(err)
	}
	for rid, count := range map[string]int{container.RID: 1, "another": 0} {
		found := c.must(c.ask(west, "POST", "/offers", "", `{"query":"… = '`+rid+`'"}`, "x-ms-documentdb-isquery", "true"), 200)
		if strings.Count(found.body, `"offerThroughput":400`) != count {
			t.Error(found.body)
		}
	}
}

func TestPages(t *testing.T) {
	c := begin(t, Options{Page: 3})
	for i := range 10 {
		c.must(c.create(west, "p", strings.Repeat("i", 10-i)), 201)
	}
	ids, pages := c.search(west, "p")
	if len(ids) != 10 || ids[0] != "i" || ids[9] != strings.Repeat("i", 10) || pages != 4 {
		t.Fatal(ids, pages)
	}
}

func TestDocumentNamesTheRegions(t *testing.T) {
	c := begin(t, Options{Consistency: BoundedStaleness})
	read := func() string { return c.must(c.ask(west, "GET", "/", "", ""), 200).body }
	writable := func(body string) string {
		var document struct {
			WritableLocations []location
			ReadableLocations []location
		}
		if err := json.Unmarshal([]byte(body), &document); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%d %s %d", len(document.WritableLocations), document.WritableLocations[0].Name, len(document.ReadableLocations))
	}
	first := read()
	if writable(first) != "1 West Europe 3" || !strings.Contains(first, `"defaultConsistencyLevel":"BoundedStaleness"`) {
		t.Fatal(first)
	}
	if _, err := c.AddRegion("UK West"); err != nil {
		t.Fatal(err)
	}
	if writable(read()) != "1 West Europe 4" {
		t.Fatal(read())
	}
	c.must(c.create(west, "p", "1"), 201)
	c.must(c.read("UK West", "p", "1"), 200)
	if err := c.RemoveRegion(north); err != nil {
		t.Fatal(err)
	}
	if gone := c.must(c.read(north, "p", "1"), 403); gone.header.Get("x-ms-substatus") != "1008" {
		t.Fatal(gone)
	}
	if writable(read()) != "1 West Europe 3" || c.RemoveRegion(west) == nil {
		t.Fatal(read())
	}
	if _, err := c.AddRegion(north); err != nil {
		t.Fatal(err)
	}
	c.must(c.read(north, "p", "1"), 200)
}

func TestWritesMove(t *testing.T) {
	c := begin(t, Options{})
	if refused := c.must(c.create(north, "p", "0"), 403); refused.header.Get("x-ms-substatus") != "3" {
		t.Fatal(refused)
	}
	done := make(chan error, 1)
	go func() { done <- c.MoveWrites(north, 300*time.Millisecond, Unavailable) }()
	c.within(time.Second, "the old region refuses", func() bool { return c.create(west, "p", "1").status == 503 })
	c.must(c.create(north, "p", "1"), 403)
	c.must(c.read(west, "p", "1"), 404)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	c.must(c.create(west, "p", "2"), 403)
	c.must(c.create(north, "p", "2"), 201)
	c.ResetCounts()
	if behind, err := http.Get(c.URL() + "dbs"); err != nil || behind.StatusCode != 401 {
		t.Fatal(behind, err)
	}
	if counts := c.Counts(); len(counts) != 1 || counts[0].Region != north || counts[0].Operation != metadata {
		t.Fatal(counts)
	}
	if err := c.MoveWrites(west, 0, WriteForbidden); err != nil {
		t.Fatal(err)
	}
	c.must(c.create(west, "p", "3"), 201)
}

func TestKeys(t *testing.T) {
	const first, second = "c2VjcmV0IG9uZQ==", "c2VjcmV0IHR3bw=="
	c := begin(t, Options{})
	c.SetKey(first)
	c.key = first
	c.must(c.create(west, "p", "a b/c"), 201)
	c.must(c.ask(west, "GET", items+"/1", "p", ""), 404)
	c.must(c.ask(west, "GET", "/", "", ""), 200)
	c.SetKey(second)
	c.must(c.read(west, "p", "1"), 401)
	c.key = second
	c.must(c.read(west, "p", "1"), 404)

	// A wrong clock is refused differently from a wrong key.
	for skew, status := range map[time.Duration]int{-time.Hour: 403, -10 * time.Minute: 404, 10 * time.Minute: 403} {
		c.skew = skew
		c.must(c.read(west, "p", "1"), status)
	}
}

func TestDelay(t *testing.T) {
	c := begin(t, Options{Delay: 40 * time.Millisecond})
	began := time.Now()
	c.must(c.read(west, "p", "1"), 404)
	if took := time.Since(began); took < 40*time.Millisecond {
		t.Fatal(took)
	}
}

func TestWrongCommandsAreRefused(t *testing.T) {
	c := begin(t, Options{})
	for name, err := range map[string]error{
		"unknown kind":               c.Inject(FaultRule{Kind: "none"}),
		"unknown region":             c.Inject(FaultRule{Kind: Gone, Region: "Mars"}),
		"writes to nowhere":          c.MoveWrites("Mars", 0, WriteForbidden),
		"a region fails by lateness": c.Fail("", Late),
		"removal of nothing":         c.RemoveRegion("Mars"),
	} {
		if err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}
