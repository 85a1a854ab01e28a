package cosmos

import (
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Kinds of request, for counters and fault rules.
const (
	accountRead = "account"
	metadata    = "metadata"
	read        = "read"
	create      = "create"
	replace     = "replace"
	remove      = "delete"
	search      = "query"
	// anyBatch is only for fault rules: a batch also has one of the kinds above.
	anyBatch = "batch"
)

// itemLimit is the most that an item may be: https://learn.microsoft.com/azure/cosmos-db/concepts-limits
const itemLimit = 2 << 20

// query is one request, taken apart.
type query struct {
	operation string
	method    string
	header    http.Header
	body      []byte
	// parts are those of the path: dbs, a database, colls, a container, docs, an item.
	parts []string
	// partition is the key of an item's partition as JSON.
	partition string
	// batch has the operations of a transactional batch; nil for any other request.
	batch []batchOperation
}

// parse reads a request to its end.
func parse(r *http.Request) (*query, *answer) {
	q := &query{method: r.Method, header: r.Header, operation: metadata, partition: r.Header.Get("x-ms-documentdb-partitionkey")}
	for part := range strings.SplitSeq(strings.Trim(r.URL.EscapedPath(), "/"), "/") {
		plain, err := url.PathUnescape(part)
		if err != nil {
			return q, refusal(http.StatusBadRequest, 0, err.Error())
		}
		q.parts = append(q.parts, plain)
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, itemLimit+1))
	if err != nil {
		return q, LostRequest.answer(0)
	}
	q.body = body
	switch {
	case q.parts[0] == "":
		q.operation = accountRead
	case len(q.parts) < 5 || q.parts[4] != "docs":
	case q.method == http.MethodGet:
		q.operation = read
	case q.method == http.MethodDelete:
		q.operation = remove
	case q.method == http.MethodPut:
		q.operation = replace
	case q.asks():
		q.operation = search
	default:
		q.operation = create
	}
	if len(body) > itemLimit {
		return q, refusal(http.StatusRequestEntityTooLarge, 0, "Request size is too large")
	}
	if q.operation == create && strings.EqualFold(q.header.Get("x-ms-cosmos-is-batch-request"), "true") {
		return q, q.parseBatch()
	}
	return q, nil
}

func (q *query) isBatch() bool { return q.batch != nil }

// prefersMinimal tells that the client does not want back the items that it writes.
func (q *query) prefersMinimal() bool { return q.header.Get("Prefer") == "return=minimal" }

// asks distinguishes a query from a create, which has the same method.
func (q *query) asks() bool {
	return strings.EqualFold(q.header.Get("x-ms-documentdb-isquery"), "true")
}

// kind is that of the resources that the request is about: dbs, colls, docs, pkranges or offers.
func (q *query) kind() string { return q.parts[(len(q.parts)-1)&^1] }

// ofItem distinguishes item requests from metadata requests.
func (q *query) ofItem() bool { return q.operation != metadata && q.operation != accountRead }

func (q *query) changesItem() bool {
	return slices.Contains([]string{create, replace, remove}, q.operation)
}

// writes tells whether only the write region may do it.
func (q *query) writes() bool {
	return q.isBatch() || q.changesItem() || q.operation == metadata && q.method != http.MethodGet && !q.asks()
}
