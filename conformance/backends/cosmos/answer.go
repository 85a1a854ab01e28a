package cosmos

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// answer is the response to a client. Without a status the connection is closed instead, or left open if silent is set.
type answer struct {
	status int
	silent bool
	header http.Header
	body   []byte
	charge float64
	// fromStore tells that a replica has answered, and not the gateway before it. Only a replica names a charge.
	fromStore bool
	// items is how many a page has. size is that of the item that was read or deleted, which the body need not hold.
	items, size int
	// steps are the outcomes of a batch's operations.
	steps []batchStep
}

// made is a reply with a document.
func made(status int, document any) *answer {
	return &answer{status: status, header: http.Header{}, body: encode(document)}
}

func encode(document any) []byte {
	body, err := json.Marshal(document)
	if err != nil {
		panic(err)
	}
	return body
}

// refusal is a reply in the shape of the service's errors.
func refusal(status, substatus int, message string) *answer {
	activity := newUUID()
	a := made(status, map[string]string{
		"code":    strings.ReplaceAll(http.StatusText(status), " ", ""),
		"message": message + "\r\nActivityId: " + activity + ", Microsoft.Azure.Documents.Common/2.14.0",
	})
	a.header.Set("x-ms-activity-id", activity)
	if substatus != 0 {
		a.header.Set("x-ms-substatus", strconv.Itoa(substatus))
	}
	return a
}

func newUUID() string {
	var b [16]byte
	rand.Read(b[:])
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// set adds headers, given as names and values in turn.
func (a *answer) set(pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		a.header.Set(pairs[i], pairs[i+1])
	}
}

// replica is the state of the replica that has served a request.
type replica struct {
	// lsn is the number of the last change that it has.
	lsn int
	// readRegions counts the account's regions other than the write region.
	readRegions int
	started     time.Time
}

// describe adds the headers in which a replica tells of itself and of the request.
func (a *answer) describe(q *query, from replica) {
	a.fromStore = true
	if a.header.Get("x-ms-activity-id") == "" {
		a.set("x-ms-activity-id", newUUID())
	}

	// The reply to a write names what was committed before it.
	lsn, committed := strconv.Itoa(from.lsn), strconv.Itoa(from.lsn)
	if q.writes() && a.status < http.StatusMultipleChoices && a.status != http.StatusMultiStatus {
		committed = strconv.Itoa(from.lsn - 1)
	}
	a.set("lsn", lsn, "x-ms-cosmos-llsn", lsn, "x-ms-session-token", "0:-1#"+lsn, "x-ms-global-committed-lsn", committed,
		"x-ms-number-of-read-regions", strconv.Itoa(from.readRegions), "x-ms-xp-role", "1",
		"x-ms-last-state-change-utc", from.started.UTC().Format("Mon, 02 Jan 2006 15:04:05.000 GMT"),
		"x-ms-schemaversion", "1.13", "x-ms-serviceversion", "version=2.14.0.0",
		"x-ms-request-duration-ms", "0.25", "x-ms-transport-request-id", "1")
	if q.writes() {
		a.set("x-ms-quorum-acked-lsn", committed, "x-ms-cosmos-quorum-acked-llsn", committed,
			"x-ms-current-replica-set-size", "4", "x-ms-current-write-quorum", "3")
	}

	if len(q.parts) > 2 {
		owner := q.parts[:min(len(q.parts)-1, 4)&^1]
		a.set("x-ms-alt-content-path", strings.Join(owner, "/"), "x-ms-documentdb-partitionkeyrangeid", "0")
	}
}

func (a *answer) write(w http.ResponseWriter, request *http.Request) {
	a.set("Content-Type", "application/json", "Server", "Microsoft-HTTPAPI/2.0", "Strict-Transport-Security", "max-age=31536000",
		"x-ms-gatewayversion", "version=2.14.0")
	if a.status < http.StatusBadRequest {
		a.set("Cache-Control", "no-store, no-cache", "Pragma", "no-cache")
		if request.Method != http.MethodPost {
			a.set("Content-Location", "http://"+request.Host+request.URL.EscapedPath())
		}
	}

	body := a.body
	if a.fromStore {
		a.set("x-ms-request-charge", formatCharge(a.charge))
		body = escapeSlashes(body)
	}
	a.set("Content-Length", strconv.Itoa(len(body)))

	maps.Copy(w.Header(), a.header)
	w.WriteHeader(a.status)
	// A client that is gone needs no reply.
	_, _ = w.Write(body)
}

// formatCharge writes two decimals at most, as in 1, 5.9 and 10.67.
func formatCharge(charge float64) string {
	return strings.TrimSuffix(strings.TrimRight(strconv.FormatFloat(charge, 'f', 2, 64), "0"), ".")
}

// escapeSlashes writes every slash of a JSON text as \/, as replicas do. A client that borrows strings from the reply instead of
// decoding them fails on that.
func escapeSlashes(text []byte) []byte {
	plain := bytes.ReplaceAll(text, []byte(`\/`), []byte(`/`))
	return bytes.ReplaceAll(plain, []byte(`/`), []byte(`\/`))
}
