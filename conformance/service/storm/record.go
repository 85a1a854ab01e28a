package storm

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"time"
)

// failuresFile is beside the hosts' logs.
const failuresFile = "failed-requests.jsonl"

// record is all that is known of one request.
type record struct {
	request
	outcome
	due time.Time
	// issuedIn is the phase at the time due, and endedIn that in which the request got its outcome.
	issuedIn, endedIn phase
}

// enteredAtStruckHost tells whether the first call was first sent to a host on which a fault was in force during that call. A call
// that was sent nowhere, or to a host whose fault had ended, has no such excuse.
func (r record) enteredAtStruckHost() bool {
	if len(r.first.entrances) == 0 {
		return false
	}
	entrance := r.first.entrances[0]
	if r.issuedIn.strikes(entrance) {
		return true
	}
	return r.endedIn.strikes(entrance) && r.endedIn.since.Before(r.first.ended)
}

// writeFailures writes a line of JSON for each request, in the order of their times.
func writeFailures(path string, records []record, judgeStalls stalls) error {
	slices.SortFunc(records, func(a, b record) int { return a.due.Compare(b.due) })

	var lines bytes.Buffer
	for _, r := range records {
		if err := json.NewEncoder(&lines).Encode(r.line(judgeStalls)); err != nil {
			return err
		}
	}
	return os.WriteFile(path, lines.Bytes(), 0o644)
}

// failureLine is a request whose first call has failed.
type failureLine struct {
	Account   string `json:"account"`
	Operation string `json:"operation"`
	callLine
	// LagSeconds is how late the judge has sent it.
	LagSeconds float64 `json:"lag_seconds"`
	// StalledSeconds is how long the judge's proxies have stood still during the call.
	StalledSeconds float64 `json:"stalled_seconds"`

	Fault      string `json:"fault"`
	StruckHost string `json:"struck_host,omitempty"`
	// PhaseSeconds counts from the beginning of the fault, or from its end. It is negative if the fault began during the call.
	PhaseSeconds        float64 `json:"phase_seconds"`
	EnteredAtStruckHost bool    `json:"entered_at_struck_host"`

	FailedWithRetries bool       `json:"failed_with_retries"`
	Retries           []callLine `json:"retries"`
}

type callLine struct {
	Time      time.Time `json:"time"`
	Seconds   float64   `json:"seconds"`
	Entrances []string  `json:"entrances"`
	Error     string    `json:"error,omitempty"`
}

func (r record) line(judgeStalls stalls) failureLine {
	during := r.issuedIn
	if r.endedIn.isInForce && r.endedIn.since.Before(r.first.ended) {
		during = r.endedIn
	}

	line := failureLine{Account: r.account, Operation: r.operation, callLine: r.first.line(), LagSeconds: seconds(r.lag),
		Fault: during.String(), StruckHost: during.victim, EnteredAtStruckHost: r.enteredAtStruckHost(), FailedWithRetries: r.final != nil}
	line.StalledSeconds = seconds(judgeStalls.during(r.first))
	if !during.since.IsZero() {
		line.PhaseSeconds = seconds(r.first.began.Sub(during.since))
	}
	for _, retry := range r.retries {
		line.Retries = append(line.Retries, retry.line())
	}
	return line
}

func (a attempt) line() callLine {
	line := callLine{Time: a.began.UTC().Truncate(time.Millisecond), Seconds: seconds(a.ended.Sub(a.began)), Entrances: a.entrances}
	if a.err != nil {
		line.Error = a.err.Error()
	}
	return line
}

func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }
