package objectstore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"conformance/harness/process"
)

// Faults selects the faults that the proxy injects. The zero value forwards all requests.
type Faults struct {
	// Delay is added to every request.
	Delay time.Duration
	// Share of the requests fail: with Status and Code, or by a closed connection if Status is zero.
	Share  float64
	Status int
	Code   string
	// Late makes a failed request reach the store all the same, after this time.
	Late time.Duration
	// Unconditional removes the conditions from writes.
	Unconditional bool
}

// Proxy forwards HTTP requests with their Host header, which S3 signs.
type Proxy struct {
	// Reads are GETs; Writes are PUTs and POSTs; Failed are the requests with an injected failure.
	Reads, Writes, Failed atomic.Int64

	// uploaded has the size of each PUT, by its path.
	uploaded sync.Map
	// turns has a mutex for each path, if the store needs its PUTs of one path one at a time.
	turns     *sync.Map
	faults    atomic.Pointer[Faults]
	server    *httptest.Server
	port      int
	transport http.Transport
}

func newProxy(kind string, port int) *Proxy {
	p := &Proxy{port: port, transport: http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Second, DisableCompression: true}}
	// Unlike S3, moto tests a condition and stores the object in two steps, so two creates of one key could both succeed.
	if kind == Moto {
		p.turns = &sync.Map{}
	}
	p.SetFaults(Faults{})
	p.server = httptest.NewServer(http.HandlerFunc(p.serve))
	return p
}

// SetFaults replaces the faults for all later requests.
func (p *Proxy) SetFaults(faults Faults) { p.faults.Store(&faults) }

// Uploaded adds up the sizes of all objects that were ever put, and whose path contains part.
func (p *Proxy) Uploaded(part string) (bytes int) {
	for path, size := range p.uploaded.Range {
		if strings.Contains(path.(string), part) {
			bytes += size.(int)
		}
	}
	return bytes
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		p.Reads.Add(1)
	} else if r.Method != http.MethodDelete {
		p.Writes.Add(1)
	}
	f := p.faults.Load()
	body, err := io.ReadAll(r.Body)
	if r.Method == http.MethodPut {
		p.uploaded.Store(r.URL.Path, len(body))
	}
	process.Pause(r.Context(), f.Delay)
	closeIf(err != nil || r.Context().Err() != nil)
	out := r.Clone(context.Background())
	out.URL.Scheme, out.URL.Host = "http", fmt.Sprint("127.0.0.1:", p.port)
	if len(body) > 0 {
		out.Body = io.NopCloser(bytes.NewReader(body))
	}
	if f.Unconditional {
		out.Header.Del("If-None-Match")
		out.URL.RawQuery = strings.Replace(out.URL.RawQuery, "&ifGenerationMatch=0", "", 1)
	}
	if rand.Float64() >= f.Share {
		closeIf(p.forward(w, out) != nil)
		return
	}
	p.Failed.Add(1)
	if f.Late > 0 {
		time.AfterFunc(f.Late, func() { _ = p.forward(httptest.NewRecorder(), out) })
	}
	closeIf(f.Status == 0)
	http.Error(w, "<Error><Code>"+f.Code+"</Code></Error>", f.Status)
}

func (p *Proxy) forward(w http.ResponseWriter, r *http.Request) error {
	if p.turns != nil && r.Method == http.MethodPut {
		turn, _ := p.turns.LoadOrStore(r.URL.Path, &sync.Mutex{})
		turn.(*sync.Mutex).Lock()
		defer turn.(*sync.Mutex).Unlock()
	}
	response, err := p.transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	maps.Copy(w.Header(), response.Header)
	w.WriteHeader(response.StatusCode)
	_, err = io.Copy(w, response.Body)
	return err
}

// closeIf ends the handler and closes the client's connection.
func closeIf(failed bool) {
	if failed {
		panic(http.ErrAbortHandler)
	}
}
