package cosmos

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"time"
)

// Region is one address of the account. Its fields are under the account's lock.
type Region struct {
	Name    string
	service *Service
	// address is the host:port that members use.
	address string
	server  *http.Server
	// gone tells that the region is not part of the account any more.
	gone bool
	// down is how the region fails to answer; empty if it answers.
	down Kind
	// lag is how long ago something was written that the region shows; it shows at least what was there at a moment.
	lag   time.Duration
	shown time.Time
}

func (s *Service) listen(name string) (*Region, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &Region{Name: name, service: s, address: listener.Addr().String()}
	if s.options.Expose != nil {
		if r.address, err = s.options.Expose(name, r.address); err != nil {
			listener.Close()
			return nil, err
		}
	}
	r.server = &http.Server{Handler: r}
	go func() {
		if err := r.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			panic(err)
		}
	}()
	return r, nil
}

// URL returns the region's address in the account document.
func (r *Region) URL() string { return "http://" + r.address + "/" }

// horizon is the moment whose state the region shows.
func (r *Region) horizon() time.Time {
	if at := time.Now().Add(-r.lag); r.lag == 0 || at.After(r.shown) {
		return at
	}
	return r.shown
}

// ServeHTTP serves a request, with half of the delay before and half after it.
func (r *Region) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	s := r.service
	asked := r
	if asked == s.global {
		r = s.Regions()[0]
	}
	q, refused := parse(request)
	pause(request, s.options.Delay/2)
	given := refused
	if given == nil {
		given = r.answer(q, asked)
	}
	s.count(r.Name, q.operation, q, given)
	if given.silent {
		<-request.Context().Done()
	}
	if given.status == 0 {
		// The connection ends, and nothing was said.
		panic(http.ErrAbortHandler)
	}
	pause(request, s.options.Delay/2)
	given.write(w, request)
}

func pause(r *http.Request, length time.Duration) {
	select {
	case <-r.Context().Done():
	case <-time.After(length):
	}
}

// answer computes the response from the account's state, the injected faults and the stored items. The request came to the address
// of asked, which is this region's or the account's own.
func (r *Region) answer(q *query, asked *Region) *answer {
	s := r.service
	s.mu.Lock()
	defer s.mu.Unlock()
	if down := cmp.Or(asked.down, r.down); down != "" {
		return down.answer(0)
	}
	if r.gone {
		return r.noAccount()
	}
	if refused := s.authorize(q, time.Now()); refused != nil {
		return refused
	}

	switch {
	case q.writes() && s.moving != "" && r == s.writes:
		return s.moving.answer(0)
	case q.writes() && (s.moving != "" || r != s.writes):
		return WriteForbidden.answer(0)
	case q.operation == accountRead:
		return s.document(asked)
	case q.isBatch() && s.batches == RefuseBatches:
		return refusal(http.StatusBadRequest, 0, "the emulated account is set to refuse batches")
	}
	rule := s.draw(r, q)
	if rule != nil && rule.Kind == ThrottledInBatch && q.isBatch() {
		return failLastOperation(q, Throttled.answer(rule.Wait))
	}
	if rule != nil && !kinds[rule.Kind].effect {
		return rule.Kind.answer(rule.Wait)
	}
	if refused := s.throttle(q); refused != nil {
		return refused
	}
	if rule != nil && rule.Kind == Late {
		// It takes effect when its client has given up.
		time.AfterFunc(rule.Wait, func() {
			s.mu.Lock()
			given := s.effect(r, q)
			s.mu.Unlock()
			s.count(r.Name, q.operation+" late", q, given)
		})
		return Late.answer(0)
	}
	given := s.effect(r, q)
	if rule != nil {
		// It is charged all the same.
		charge := given.charge
		given = rule.Kind.answer(rule.Wait)
		given.charge = charge
	}
	return given
}

// effect has the store do it, and charges it.
func (s *Service) effect(r *Region, q *query) *answer {
	given := s.store.answer(q, r.horizon(), s.options.Page)
	given.describe(q, replica{lsn: s.store.lsnAt(r.horizon()), readRegions: len(s.present()) - 1, started: s.started})

	if given.steps != nil {
		s.settleBatch(q, given)
	} else {
		given.charge = s.price(q, given)
		if q.changesItem() && q.prefersMinimal() && given.status < http.StatusMultipleChoices {
			given.body = nil
		}
	}
	s.budget.left -= given.charge
	return given
}
