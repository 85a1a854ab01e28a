package greedy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"conformance/harness/hosts"
)

// Answers counts what a tenant was told in one way.
type Answers struct {
	way Way

	mu sync.Mutex
	// accepted are the requests that succeeded and the calls that were opened. unanswered still waited when the tenant gave up.
	accepted, unanswered int
	refusals             map[string]int
}

// errWatcherRefused stands for a response that cancels a watcher, which is etcd's form of a refusal whatever its reason says.
var errWatcherRefused = errors.New("watcher cancelled")

// overdrawn matches what gRPC says at the limits on unread data: of a stream that is reset for its connection's limit,
// of a connection that is closed for the account's budget, and of a new one that is refused. A client that is writing
// may meet the closed socket before it reads the reason.
var overdrawn = regexp.MustCompile("RST_STREAM with error code: ENHANCE_YOUR_CALM|too_much_unread_data|" +
	"error reading server preface|write: broken pipe|write: connection reset by peer")

func (a *Answers) note(ctx context.Context, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err == nil:
		a.accepted++
	case ctx.Err() != nil:
		a.unanswered++
	default:
		a.refusals[hosts.Gist(err)]++
	}
}

// Verdict fails if the tenant got an error that is not etcd's own, or if it never got as far as to ask.
func (a *Answers) Verdict(plan Plan) error {
	var failures []error
	for _, refusal := range slices.Sorted(maps.Keys(a.refusals)) {
		isEtcds := strings.Contains(refusal, "etcdserver: ") || strings.HasPrefix(refusal, errWatcherRefused.Error())
		isOwn := a.way.ownRefusal != "" && strings.Contains(refusal, a.way.ownRefusal)
		isOverdrawn := plan.overdraws() && overdrawn.MatchString(refusal)
		if !isEtcds && !isOwn && !isOverdrawn && !a.way.anyRefusal {
			failures = append(failures, fmt.Errorf("%s got an error that is not etcd's: %s", a.way.Name, refusal))
		}
	}
	if a.accepted+a.unanswered+len(a.refusals) == 0 {
		failures = append(failures, fmt.Errorf("%s has asked for nothing", a.way.Name))
	}
	return errors.Join(failures...)
}

// String has a line for the way, and one for each kind of refusal.
func (a *Answers) String() string {
	text := fmt.Sprintf("    %-17s %7d accepted, %d unanswered at the end\n", a.way.Name, a.accepted, a.unanswered)
	for _, refusal := range slices.Sorted(maps.Keys(a.refusals)) {
		text += fmt.Sprintf("    %-17s %7d %s\n", "", a.refusals[refusal], refusal)
	}
	return text
}
