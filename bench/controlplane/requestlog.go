package controlplane

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"time"
)

// answer is how the API server answered one request.
type answer struct {
	verb string
	// resource has its subresource, as in pods/status.
	resource string
	latency  time.Duration
	// failed is set if the server could not do its work.
	failed bool
}

// requestLog takes the API server's output. A line of its HTTP log gives the exact latency of one request, where the
// server's histograms begin at 5 ms; every other line goes on to a file. Nothing of the HTTP log reaches the disk that
// the store writes to.
type requestLog struct {
	rest io.Writer

	mu      sync.Mutex
	partial []byte
	answers []answer
	unread  error
}

// Write takes output in pieces of any size.
func (r *requestLog) Write(piece []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.partial = append(r.partial, piece...)
	for {
		line, rest, whole := bytes.Cut(r.partial, []byte("\n"))
		if !whole {
			return len(piece), nil
		}
		r.partial = rest
		if !bytes.Contains(line, []byte(`] "HTTP" verb="`)) {
			// A log that cannot be written must not stop the API server.
			_, _ = fmt.Fprintf(r.rest, "%s\n", line)
		} else if err := r.read(string(line)); err != nil {
			r.unread = err
		}
	}
}

var (
	httpLine = regexp.MustCompile(`"HTTP" verb="(\w+)" URI="([^"?]*)[^"]*" latency="([^"]*)"(?:.* resp=(\d+))?`)
	// Discovery, health and metrics have other paths. They never reach the store.
	resourcePath = regexp.MustCompile(`^/(?:api/v1|apis/[^/]+/[^/]+)/(?:namespaces/[^/]+/)?([^/]+)(?:/[^/]+(/[^/]+)?)?$`)
)

func (r *requestLog) read(line string) error {
	request := httpLine.FindStringSubmatch(line)
	if request == nil {
		return fmt.Errorf("a line of the API server's HTTP log is not understood: %s", line)
	}
	verb, path, code := request[1], request[2], request[4]
	latency, err := time.ParseDuration(request[3])
	resource := resourcePath.FindStringSubmatch(path)
	// How long a watch lasts is its client's decision.
	if err != nil || resource == nil || strings.HasPrefix(verb, "WATCH") || verb == "CONNECT" {
		return err
	}
	failed := strings.HasPrefix(code, "5") || code == "429"
	r.answers = append(r.answers, answer{verb, resource[1] + resource[2], latency, failed})
	return nil
}

func (r *requestLog) add(a answer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers = append(r.answers, a)
}

// take returns the answers since it was last called.
func (r *requestLog) take() ([]answer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.answers
	r.answers = nil
	return taken, r.unread
}
