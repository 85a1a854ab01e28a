package cosmos

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// excerpt is an answer of the real service, from a file in testdata.
type excerpt struct {
	Status int
	// Headers are the names of all its headers; empty if the source has only the body.
	Headers string
	Body    json.RawMessage
}

// unsent are the headers of the service that the emulator may leave out, and the two that frame a body.
var unsent = []string{"transfer-encoding", "content-length", "collection-partition-index", "collection-service-index",
	"x-ms-resource-quota", "x-ms-resource-usage", "x-ms-cosmos-is-partition-key-delete-pending", "x-ms-cosmos-query-execution-info"}

var (
	etagForm = regexp.MustCompile(`^"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"$`)
	ridForm  = regexp.MustCompile(`^[A-Za-z0-9+=-]*$`)
)

// shape lists the fields of a JSON value with their types. Of the service's own properties it also gives the form.
func shape(path string, value any) (fields []string) {
	switch value := value.(type) {
	case map[string]any:
		for name, inner := range value {
			fields = append(fields, shape(path+"."+name, inner)...)
		}
		return fields
	case []any:
		if len(value) == 0 {
			return []string{path + "[]"}
		}
		return shape(path+"[]", value[0])
	case string:
		return []string{path + " " + formOf(path[strings.LastIndex(path, ".")+1:], value)}
	}
	return []string{fmt.Sprintf("%s %T", path, value)}
}

func formOf(name, text string) string {
	switch {
	case name == "_etag" && etagForm.MatchString(text):
		return "etag"
	case (name == "_rid" || name == "offerResourceId") && ridForm.MatchString(text):
		return fmt.Sprint("rid of ", len(text))
	case name == "_self":
		// Kinds and rids alternate.
		parts := strings.Split(text, "/")
		for i := 1; i < len(parts); i += 2 {
			parts[i] = formOf("_rid", parts[i])
		}
		return strings.Join(parts, "/")
	case strings.HasPrefix(name, "_") && strings.HasSuffix(text, "/"):
		return text
	}
	return "string"
}

func (c *tester) decode(text string, into any) {
	c.Helper()
	if err := json.Unmarshal([]byte(text), into); err != nil {
		c.Fatalf("%v: %s", err, text)
	}
}

func (c *tester) shapeOf(body string) []string {
	c.Helper()
	if body == "" {
		return nil
	}
	var value any
	c.decode(body, &value)
	return shape("", value)
}

// resembles compares a reply with an excerpt: the status, the names of the headers and the shape of the body. They must differ in
// just the given ways: +X is what only the emulator has, and -X what only the excerpt has.
func (c *tester) resembles(name string, got reply, differences ...string) {
	c.Helper()
	text, err := os.ReadFile("testdata/" + name + ".json")
	if err != nil {
		c.Fatal(err)
	}
	var real excerpt
	c.decode(string(text), &real)
	c.must(got, real.Status)

	theirs, ours := c.shapeOf(string(real.Body)), c.shapeOf(got.body)
	if real.Headers != "" {
		theirs = append(theirs, strings.Fields(real.Headers)...)
		for header := range maps.Keys(got.header) {
			ours = append(ours, strings.ToLower(header))
		}
	}

	var found []string
	note := func(sign string, these, others []string) {
		for _, one := range these {
			if !slices.Contains(others, one) && !slices.Contains(unsent, one) {
				found = append(found, sign+one)
			}
		}
	}
	note("-", theirs, ours)
	note("+", ours, theirs)
	slices.Sort(found)
	if !slices.Equal(found, slices.Sorted(slices.Values(differences))) {
		c.Errorf("%s differs by %q, and should by %q", name, found, differences)
	}
}

func TestAccountResemblesTheEvidence(t *testing.T) {
	// Microsoft's driver for Rust reads these, which are newer than the recording.
	newer := []string{"+.continuousBackupEnabled bool", "+.enableNRegionSynchronousCommit bool", "+.enablePerPartitionFailoverBehavior bool"}
	bounds := []string{"+.userConsistencyPolicy.maxStalenessPrefix float64", "+.userConsistencyPolicy.maxIntervalInSeconds float64"}

	for level, differences := range map[string][]string{Strong: newer, BoundedStaleness: slices.Concat(newer, bounds)} {
		c := begin(t, Options{Consistency: level})
		for address, id := range map[string]string{OwnAddress: "emulated", north: "emulated-northeurope"} {
			got := c.ask(address, "GET", "/", "", "")
			c.resembles("account", got, differences...)
			if !strings.Contains(got.body, `"id":"`+id+`"`) {
				t.Errorf("%s: %s", address, got.body)
			}
		}
	}
}

func TestMetadataResemblesTheEvidence(t *testing.T) {
	c := begin(t, Options{})
	c.resembles("offers", c.ask(west, "GET", "/offers", "", ""))
	c.resembles("database", c.ask(west, "POST", "/dbs", "", `{"id":"e"}`))
	c.resembles("container", c.ask(west, "POST", "/dbs/e/colls", "", `{"id":"c","partitionKey":{"paths":["/id"],"kind":"Hash"}}`),
		"-x-ms-item-lsn", "-x-ms-cosmos-item-llsn")

	if err := c.Deploy(); err != nil {
		t.Fatal(err)
	}
	c.resembles("container-deployed", c.ask(west, "GET", "/dbs/EtcdDB/colls/EtcdData", "", ""), "+.partitionKey.version float64")
	if offers := c.ask(west, "GET", "/offers", "", ""); !strings.Contains(offers.body, `"offerAutopilotSettings":{"maxThroughput":100000}`) {
		t.Error(offers.body)
	}

	var feed struct{ PartitionKeyRanges []json.RawMessage }
	got := c.must(c.ask(west, "GET", "/dbs/d/colls/c/pkranges", "", ""), 200)
	c.decode(got.body, &feed)
	got.body = string(feed.PartitionKeyRanges[0])
	c.resembles("partition-key-range", got)
}

func TestItemsResembleTheEvidence(t *testing.T) {
	c := begin(t, Options{})
	const query = `{"query":"SELECT * FROM c WHERE c.hello >= @from AND c.hello < @to ORDER BY c.hello",` +
		`"parameters":[{"name":"@from","value":0},{"name":"@to","value":99}]}`
	c.resembles("item-create", c.ask(west, "POST", items, "p", `{"id":"1","hello":42}`))
	c.resembles("query", c.ask(west, "POST", items, "p", query, "x-ms-documentdb-isquery", "true"))
	c.resembles("item-replace", c.ask(west, "PUT", items+"/1", "p", `{"id":"1","hello":190}`))
	c.resembles("item-read", c.read(west, "p", "1"))
	c.resembles("item-delete", c.ask(west, "DELETE", items+"/1", "p", ""))
}

func TestSlashesAreEscaped(t *testing.T) {
	c := begin(t, Options{})
	got := c.must(c.ask(west, "POST", items, "p", `{"id":"1","text":"a/b\/c\\/d"}`), 201)
	var item struct{ Text string }
	c.decode(got.body, &item)
	if item.Text != `a/b/c\/d` || !strings.Contains(got.body, `"_attachments":"attachments\/"`) {
		t.Fatal(got.body)
	}
}

func TestConditionalRead(t *testing.T) {
	c := begin(t, Options{})
	readUnless := func(tag string) reply { return c.ask(north, "GET", items+"/1", "p", "", "If-None-Match", tag) }
	tag := c.must(c.ask(west, "POST", items, "p", `{"id":"1"}`, "Prefer", "return=minimal"), 201).header.Get("Etag")
	var item struct {
		Tag string `json:"_etag"`
	}
	c.decode(c.read(west, "p", "1").body, &item)
	if item.Tag != tag {
		t.Fatalf("the header has %s, the item %s", tag, item.Tag)
	}

	same := c.must(readUnless(tag), 304)
	if same.body != "" || same.header.Get("Etag") != tag || same.header.Get("x-ms-request-charge") != "2" {
		t.Fatal(same)
	}
	c.must(readUnless("*"), 304)

	c.must(c.ask(west, "DELETE", items+"/1", "p", ""), 204)
	c.must(readUnless(tag), 404)
	c.must(c.ask(west, "POST", items, "p", `{"id":"1"}`), 201)
	c.must(readUnless(tag), 200)
}

// refused checks an error's status, substatus and code.
func (c *tester) refused(got reply, status int, substatus, code string) {
	c.Helper()
	var body struct{ Code, Message string }
	c.decode(c.must(got, status).body, &body)
	if got.header.Get("x-ms-substatus") != substatus || body.Code != code || body.Message == "" {
		c.Errorf("want %d/%s %s: %v", status, substatus, code, got)
	}
}

func TestErrors(t *testing.T) {
	c := begin(t, Options{})
	c.must(c.create(west, "p", "1"), 201)
	c.refused(c.read(west, "p", "2"), 404, "", "NotFound")
	c.refused(c.ask(west, "GET", "/dbs/d/colls/none", "", ""), 404, "", "NotFound")
	c.refused(c.ask(west, "GET", "/dbs/d/colls/none/docs/1", "p", ""), 404, "1003", "NotFound")
	c.refused(c.create(west, "p", "1"), 409, "", "Conflict")
	c.refused(c.ask(west, "PUT", items+"/1", "p", `{"id":"1"}`, "If-Match", `"another"`), 412, "", "PreconditionFailed")
	c.refused(c.create(north, "p", "2"), 403, "3", "Forbidden")
	c.refused(c.ask(west, "GET", items+"/1", "p", "", "x-ms-cosmos-intended-collection-rid", "AAAAAAAAAAA="), 400, "1024", "BadRequest")

	if err := c.RemoveRegion(north); err != nil {
		t.Fatal(err)
	}
	c.refused(c.ask(north, "GET", "/", "", ""), 403, "1008", "Forbidden")

	// The gateway refuses this one, so no replica names a charge.
	c.key = NewKey()
	wrongKey := c.read(west, "p", "1")
	c.refused(wrongKey, 401, "", "Unauthorized")
	if wrongKey.header.Get("x-ms-request-charge") != "" {
		t.Error(wrongKey.header)
	}
}

// writable names the regions that a region's account document lists as taking writes.
func (c *tester) writable(region string) string {
	c.Helper()
	var document struct{ WritableLocations []location }
	c.decode(c.must(c.ask(region, "GET", "/", "", ""), 200).body, &document)
	var names []string
	for _, one := range document.WritableLocations {
		names = append(names, one.Name)
	}
	return strings.Join(names, ", ")
}

func TestPlannedFailoverListsTwoWritableRegions(t *testing.T) {
	c := begin(t, Options{})
	done := make(chan error, 1)
	go func() { done <- c.MoveWrites(north, time.Second, WriteForbidden) }()
	for _, want := range []string{west + ", " + north, north + ", " + west, north} {
		c.within(time.Minute, want, func() bool { return c.writable(north) == want })
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestRegionsAnswerWhileTheOwnAddressDoesNot(t *testing.T) {
	c := begin(t, Options{})
	if err := c.Fail(OwnAddress, LostRequest); err != nil {
		t.Fatal(err)
	}
	c.lost(c.ask(OwnAddress, "GET", "/", "", ""))
	if got := c.writable(west); got != west {
		t.Fatal(got)
	}
	c.Heal()
	c.must(c.ask(OwnAddress, "GET", "/", "", ""), 200)
}
