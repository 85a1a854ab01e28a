package cosmos

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// batch sends operations in the partition p, with the headers of the SDK for Rust.
func (c *tester) batch(region string, operations ...string) reply {
	c.Helper()
	return c.batchPreferring("return=minimal", region, operations...)
}

func (c *tester) batchPreferring(prefer, region string, operations ...string) reply {
	c.Helper()
	return c.ask(region, "POST", items, "p", "["+strings.Join(operations, ",")+"]", "Prefer", prefer,
		"x-ms-cosmos-is-batch-request", "True", "x-ms-cosmos-batch-atomic", "True", "x-ms-cosmos-batch-continue-on-error", "False")
}

func creating(id string) string {
	return fmt.Sprintf(`{"operationType":"Create","resourceBody":{"id":%q,"pk":"p"}}`, id)
}

func replacing(id, tag string) string {
	return fmt.Sprintf(`{"operationType":"Replace","id":%q,"resourceBody":{"id":%[1]q,"pk":"p"},"ifMatch":%q}`, id, tag)
}

// results checks the status of a batch and of each of its operations.
func (c *tester) results(got reply, status int, each ...int) (results []batchResult) {
	c.Helper()
	c.decode(c.must(got, status).body, &results)
	if !slices.EqualFunc(results, each, func(result batchResult, want int) bool { return result.StatusCode == want }) {
		c.Fatalf("want %v: %s", each, got.body)
	}
	return results
}

func TestBatchCommits(t *testing.T) {
	c := begin(t, Options{})
	got := c.batch(west, creating("1"), creating("head"))
	first := c.results(got, 200, 201, 201)
	fields := slices.Sorted(slices.Values(c.shapeOf(got.body)))
	if !slices.Equal(fields, []string{"[].eTag string", "[].requestCharge float64", "[].statusCode float64"}) {
		t.Fatal(fields)
	}

	got = c.batch(west, replacing("head", first[1].ETag), creating("2"))
	second := c.results(got, 200, 200, 201)
	if second[0].ETag == first[1].ETag || second[0].ETag != c.read(north, "p", "head").header.Get("Etag") {
		t.Fatal(first, second)
	}
	if got.header.Get("x-ms-request-charge") != "13.75" {
		t.Fatal(got.header)
	}

	full := c.results(c.batchPreferring("", west, creating("3")), 200, 201)
	if string(full[0].ResourceBody) != c.read(west, "p", "3").body {
		t.Fatal(full)
	}
}

func TestBatchOperationsSeeEarlierOnes(t *testing.T) {
	c := begin(t, Options{})
	const upsert = `{"operationType":"Upsert","resourceBody":{"id":"1","pk":"p"}}`
	got := c.batch(west, upsert, upsert, `{"operationType":"Read","id":"1"}`, `{"operationType":"Delete","id":"1"}`)
	results := c.results(got, 200, 201, 200, 200, 204)
	if results[2].ETag != results[1].ETag || results[2].ResourceBody == nil {
		t.Fatal(got.body)
	}
	c.must(c.read(west, "p", "1"), 404)
}

func TestFailedBatchLeavesNothing(t *testing.T) {
	c := begin(t, Options{})
	tag := c.results(c.batch(west, creating("1"), creating("head")), 200, 201, 201)[1].ETag
	before := len(c.Dump())

	c.results(c.batch(west, replacing("head", tag), creating("1")), 207, 424, 409)
	c.results(c.batch(west, creating("1"), replacing("head", tag)), 207, 409, 424)
	c.results(c.batch(west, creating("2"), creating("2")), 207, 424, 409)
	c.results(c.batch(west, creating("2"), replacing("none", tag)), 207, 424, 404)
	c.results(c.batch(west, creating("2"), `{"operationType":"Create","resourceBody":{"id":"3","pk":"q"}}`), 207, 424, 400)
	stale := c.batch(west, creating("2"), replacing("head", `"another"`))
	if stale.body != `[{"statusCode":424,"requestCharge":0},{"statusCode":412,"requestCharge":1}]` {
		t.Fatal(stale)
	}

	if len(c.Dump()) != before {
		t.Fatalf("%s", c.Dump())
	}
	c.results(c.batch(west, creating("2"), replacing("head", tag)), 200, 201, 200)
}

func TestBatchLimits(t *testing.T) {
	c := begin(t, Options{})
	var many []string
	for i := range batchLimit + 1 {
		many = append(many, creating(fmt.Sprint(i)))
	}
	c.refused(c.batch(west), 400, "", "BadRequest")
	c.refused(c.batch(west, many...), 400, "", "BadRequest")
	c.refused(c.batch(west, `{"operationType":"Patch","id":"1"}`), 400, "", "BadRequest")
	c.must(c.batch(west, many[1:]...), 200)

	half := strings.Repeat("x", itemLimit/2)
	c.refused(c.batch(west, creating(half+"1"), creating(half+"2")), 413, "", "RequestEntityTooLarge")
}

func TestLaggingRegionShowsAllOfABatchOrNothing(t *testing.T) {
	c := begin(t, Options{})
	if err := c.Lag(north, 50*time.Second); err != nil {
		t.Fatal(err)
	}
	c.must(c.batch(west, creating("1"), creating("head")), 200)
	c.must(c.read(north, "p", "head"), 404)

	c.mu.Lock()
	defer c.mu.Unlock()
	folder := c.store.folders[`dbs/d/colls/c/docs["p"]`]
	if item, head := folder["1"][0].since, folder["head"][0].since; !item.Equal(head) {
		t.Fatalf("a region can show the item from %v and the head from %v", item, head)
	}
}

func TestBatchIsTreatedAsACreate(t *testing.T) {
	c := begin(t, Options{})
	tag := c.must(c.create(west, "p", "head"), 201).header.Get("Etag")
	appending := []string{replacing("head", tag), creating("1")}
	c.ResetCounts()

	if err := c.Inject(FaultRule{Kind: LostReply, Operation: create, Count: 1}); err != nil {
		t.Fatal(err)
	}
	c.lost(c.batch(west, appending...))
	if got := c.Counts(); len(got) != 1 || got[0].Operation != create || got[0].Batches != 1 || got[0].Charge != 13.75 {
		t.Fatal(got)
	}

	// A client that sends it again meets its own write.
	c.results(c.batch(west, appending...), 207, 412, 424)
	c.refused(c.batch(north, appending...), 403, "3", "Forbidden")

	c.SetThroughput(0.01)
	c.must(c.batch(west, creating("2"), creating("3")), 200)
	c.refused(c.batch(west, creating("4")), 429, "3200", "TooManyRequests")
}

func TestThrottlingInsideABatch(t *testing.T) {
	c := begin(t, Options{})
	if err := c.Inject(FaultRule{Kind: ThrottledInBatch, Operation: anyBatch, Wait: 30 * time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	got := c.must(c.batch(west, creating("1"), creating("head")), 207)
	if got.body != `[{"statusCode":424,"requestCharge":0},{"statusCode":429,"subStatusCode":3200,"requestCharge":0,"retryAfterMilliseconds":30}]` {
		t.Fatal(got.body)
	}
	c.must(c.create(west, "p", "1"), 201)
}

func TestRefusingBatches(t *testing.T) {
	c := begin(t, Options{})
	c.SetBatches(RefuseBatches)
	c.refused(c.batch(west, creating("1"), creating("head")), 400, "", "BadRequest")
	c.must(c.create(west, "p", "1"), 201)

	c.SetBatches(AcceptBatches)
	c.results(c.batch(west, creating("2"), creating("head")), 200, 201, 201)
}
