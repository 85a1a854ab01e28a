package cosmos

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// batchLimit is the most operations that a batch may have. Its whole body is subject to itemLimit.
const batchLimit = 100

// BatchSupport is whether an account executes transactional batches.
type BatchSupport int

const (
	AcceptBatches BatchSupport = iota
	// RefuseBatches answers every batch with 400, without effect or charge.
	RefuseBatches
)

// SetBatches makes the account accept or refuse batches. It accepts them in the beginning, and Heal does not change the setting.
func (s *Service) SetBatches(support BatchSupport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batches = support
}

// batchOperation is one element of a batch's body.
type batchOperation struct {
	OperationType string
	ID            string
	ResourceBody  json.RawMessage
	IfMatch       string
	IfNoneMatch   string
}

// batchResult is one element of the reply to a batch.
type batchResult struct {
	StatusCode int `json:"statusCode"`
	// The name is that of the SDK for Java. The SDK for Rust 1.0.0 looks for substatusCode, and so does not see it.
	SubStatusCode int             `json:"subStatusCode,omitempty"`
	RequestCharge float64         `json:"requestCharge"`
	ETag          string          `json:"eTag,omitempty"`
	ResourceBody  json.RawMessage `json:"resourceBody,omitempty"`
	RetryAfter    int             `json:"retryAfterMilliseconds,omitempty"`
}

// batchStep is an operation of a batch as a request of its own, with the answer to it. Both are nil for an operation that was
// undone or skipped because another failed.
type batchStep struct {
	request *query
	given   *answer
}

// parseBatch reads the operations of a batch, or returns the refusal of the whole request.
//
// For counters and fault rules, a batch is the first of create, replace, delete and read that it contains. So whatever is meant
// for the create of an append also applies to an append that is a batch.
func (q *query) parseBatch() *answer {
	q.batch = []batchOperation{}
	var operations []batchOperation
	err := json.Unmarshal(q.body, &operations)
	switch {
	case err != nil:
		return refusal(http.StatusBadRequest, 0, err.Error())
	case len(operations) == 0:
		return refusal(http.StatusBadRequest, 0, "Batch request has no operations.")
	case len(operations) > batchLimit:
		return refusal(http.StatusBadRequest, 0, "Batch request has more operations than what is supported.")
	case q.partition == "" || !strings.EqualFold(q.header.Get("x-ms-cosmos-batch-atomic"), "true"):
		return refusal(http.StatusBadRequest, 0, "the emulated account knows only atomic batches with a partition key")
	}

	kindOf := map[string]string{"Create": create, "Upsert": create, "Replace": replace, "Delete": remove, "Read": read}
	var contained []string
	for i, operation := range operations {
		kind := kindOf[operation.OperationType]
		if kind == "" || operation.IfNoneMatch != "" || kind == read && operation.IfMatch != "" {
			return refusal(http.StatusBadRequest, 0, fmt.Sprintf("the emulated account does not know the type or the condition of operation %d", i))
		}
		contained = append(contained, kind)
	}

	q.batch = operations
	for _, kind := range []string{create, replace, remove, read} {
		if slices.Contains(contained, kind) {
			q.operation = kind
			break
		}
	}
	return nil
}

// executeBatch does all operations of a batch or none. The answer has steps, and no body until settleBatch has priced them.
func (s *store) executeBatch(q *query, in target) *answer {
	type change struct {
		id   string
		next state
	}
	var changes []change

	// The operations run on a copy of the items that they name, so each sees the earlier ones and a failure leaves nothing.
	items := map[string]resource{}
	draft := &store{lsn: s.lsn, folders: map[string]map[string]resource{in.folder: items}}
	steps := make([]batchStep, len(q.batch))
	for i, operation := range q.batch {
		id, refused := operation.itemID(in.owner, q.partition)
		if items[id] == nil {
			items[id] = resource{s.at(in.folder, id, time.Now())}
		}

		step := batchStep{request: operation.request(q, items[id][0]), given: refused}
		if refused == nil {
			step.given = draft.execute(step.request, in, id, time.Now(), 0)
		}
		if step.given.status >= http.StatusBadRequest {
			clear(steps)
			steps[i] = step
			return &answer{status: http.StatusMultiStatus, header: http.Header{}, steps: steps}
		}

		steps[i] = step
		if step.request.changesItem() {
			changes = append(changes, change{id, items[id][0]})
		}
	}

	// A lagging region shows the state of some moment. All changes have the same time, so that no moment has only some of them.
	now := time.Now()
	for _, one := range changes {
		s.keepAt(in.folder, one.id, one.next, now)
	}
	return &answer{status: http.StatusOK, header: http.Header{}, steps: steps}
}

// itemID returns the id of the operation's item, or a refusal if its body does not belong to that id and the batch's partition.
func (o batchOperation) itemID(container state, partition string) (string, *answer) {
	if o.OperationType == "Read" || o.OperationType == "Delete" {
		return o.ID, nil
	}

	var item map[string]any
	err := json.Unmarshal(o.ResourceBody, &item)
	id, _ := item["id"].(string)
	mustMatch := o.ID != "" || o.OperationType == "Replace"
	if err != nil || id == "" || mustMatch && id != o.ID {
		return "", refusal(http.StatusBadRequest, 0, "The item has no id, or another than the operation.")
	}

	if !inPartition(item, container, partition) {
		return "", refusal(http.StatusBadRequest, 1001, "The item's partition key is not that of the batch.")
	}
	return id, nil
}

// inPartition tells whether an item has the partition key that a request's header names. It knows only keys in top-level fields.
func inPartition(item map[string]any, container state, partition string) bool {
	var definition struct{ PartitionKey struct{ Paths []string } }
	var named, own []any
	if json.Unmarshal(container.body, &definition) != nil || json.Unmarshal([]byte(partition), &named) != nil {
		return false
	}

	for _, path := range definition.PartitionKey.Paths {
		own = append(own, item[strings.TrimPrefix(path, "/")])
	}
	return reflect.DeepEqual(own, named)
}

// request is the operation as a request of its own. The item's current state decides whether an upsert creates or replaces.
func (o batchOperation) request(batch *query, current state) *query {
	q := &query{header: http.Header{"If-Match": {o.IfMatch}}, body: o.ResourceBody, parts: batch.parts, partition: batch.partition}
	switch {
	case o.OperationType == "Read":
		q.operation, q.method = read, http.MethodGet
	case o.OperationType == "Delete":
		q.operation, q.method = remove, http.MethodDelete
	case o.OperationType == "Create" || o.OperationType == "Upsert" && current.body == nil:
		q.operation, q.method = create, http.MethodPost
	default:
		q.operation, q.method = replace, http.MethodPut
	}
	return q
}

// settleBatch gives the answer to a batch its body and its charge, which is the sum of the results' charges.
func (s *Service) settleBatch(q *query, given *answer) {
	results := make([]batchResult, len(given.steps))
	for i, step := range given.steps {
		results[i] = resultOf(step.given)
		if step.given == nil {
			continue
		}

		results[i].RequestCharge = s.price(step.request, step.given)
		given.charge += results[i].RequestCharge
		if step.given.status < http.StatusMultipleChoices && (step.request.operation == read || !q.prefersMinimal()) {
			results[i].ResourceBody = step.given.body
		}
	}
	given.body = encode(results)
}

// resultOf turns the status and the headers of an operation's answer into its result. Without an answer, that is 424.
func resultOf(given *answer) batchResult {
	if given == nil {
		return batchResult{StatusCode: http.StatusFailedDependency}
	}

	// A header that is absent counts as zero, which the result leaves out.
	substatus, _ := strconv.Atoi(given.header.Get("x-ms-substatus"))
	wait, _ := strconv.Atoi(given.header.Get("x-ms-retry-after-ms"))
	return batchResult{StatusCode: given.status, SubStatusCode: substatus, ETag: given.header.Get("Etag"), RetryAfter: wait}
}

// failLastOperation is the 207 of a batch whose last operation was refused in the given way.
func failLastOperation(q *query, refused *answer) *answer {
	results := slices.Repeat([]batchResult{resultOf(nil)}, len(q.batch))
	results[len(results)-1] = resultOf(refused)

	given := made(http.StatusMultiStatus, results)
	given.fromStore = true
	return given
}
