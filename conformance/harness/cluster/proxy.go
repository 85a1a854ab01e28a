package cluster

import (
	"fmt"
	"maps"
	"net"
	"sync"
	"time"

	"conformance/harness/process"
)

// Cut is a network fault that a proxy applies.
type Cut int

const (
	// Through lets everything pass.
	Through Cut = iota
	// Refused closes connections, like a port without a listener.
	Refused
	// Swallowed lets bytes vanish and connections stay open, as a firewall does.
	Swallowed
	// Deaf drops requests and delivers responses.
	Deaf
	// Mute delivers requests and drops responses.
	Mute
	// Slow delays both directions.
	Slow
)

// lag is how long a slow way takes, each time something is sent.
const lag = 40 * time.Millisecond

// loses tells whether bytes of one direction vanish.
func (c Cut) loses(answers bool) bool {
	return c == Swallowed || c == Mute && answers || c == Deaf && !answers
}

// Proxy forwards TCP to one address until it is cut, for all callers or for some.
type Proxy struct {
	listener net.Listener
	target   string
	// caller identifies the source of a connection for per-source rules. It may be nil.
	caller func(accepted net.Conn) string

	mu    sync.Mutex
	how   Cut
	by    map[string]Cut
	pairs map[*pair]bool
	// looksUpApart is set by LookUpApart.
	looksUpApart bool
}

// pair is one connection of a caller and ours behind it.
type pair struct {
	from, to net.Conn
	// caller is asked only while a rule names callers, because finding one takes milliseconds.
	caller func() string
}

func (p *pair) close() {
	p.from.Close()
	p.to.Close()
}

// NewProxy listens on a free port of loopback.
func NewProxy(target string) (*Proxy, error) { return NewProxyWithCallers(target, nil) }

// NewProxyWithCallers is NewProxy with a function that names the caller of a connection, so that Set can cut off some callers.
func NewProxyWithCallers(target string, caller func(accepted net.Conn) string) (*Proxy, error) {
	ports, err := process.FreePorts(1)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", ports[0]))
	if err != nil {
		return nil, err
	}
	p := &Proxy{listener: listener, target: target, caller: caller, by: map[string]Cut{}, pairs: map[*pair]bool{}}
	go p.accept()
	return p, nil
}

// Address is host:port to reach the target by.
func (p *Proxy) Address() string { return p.listener.Addr().String() }

// Close stops the proxy and closes its connections.
func (p *Proxy) Close() {
	p.listener.Close()
	p.Set(Refused)
}

// LookUpApart lets the other connections flow while the caller of one is being found. Otherwise all of them wait for that.
func (p *Proxy) LookUpApart() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.looksUpApart = true
}

// AwaitFlow returns once no search for a caller holds up the connections.
func (p *Proxy) AwaitFlow() { p.state(func() string { return "" }) }

// Set changes the fault for the named callers, or for all. A connection that has lost bytes is closed when the fault ends, so
// no data follows a gap.
func (p *Proxy) Set(how Cut, callers ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(callers) > 0 {
		for each := range maps.Clone(p.pairs) {
			p.lookUpAhead(each.caller)
		}
	}

	was, old := p.how, maps.Clone(p.by)
	if len(callers) == 0 {
		p.how = how
		clear(p.by)
	}
	for _, caller := range callers {
		p.by[caller] = how
	}
	for each := range p.pairs {
		before, now := rule(was, old, each.caller), p.stateLocked(each.caller)
		if now == Refused || before != now && (before.loses(true) || before.loses(false)) {
			each.close()
		}
	}
}

func rule(all Cut, by map[string]Cut, caller func() string) Cut {
	if len(by) == 0 {
		return all
	}
	if how, ok := by[caller()]; ok {
		return how
	}
	return all
}

func (p *Proxy) stateLocked(caller func() string) Cut { return rule(p.how, p.by, caller) }

func (p *Proxy) state(caller func() string) Cut {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.by) > 0 {
		p.lookUpAhead(caller)
	}
	return p.stateLocked(caller)
}

// lookUpAhead gives up the lock while it finds a caller, if the proxy looks up apart. The pair remembers the answer.
func (p *Proxy) lookUpAhead(caller func() string) {
	if p.looksUpApart {
		p.mu.Unlock()
		defer p.mu.Lock()
		caller()
	}
}

func (p *Proxy) accept() {
	for {
		conn, err := p.listener.Accept()
		if err != nil {
			return
		}
		go p.serve(conn)
	}
}

func (p *Proxy) serve(from net.Conn) {
	defer from.Close()
	one := &pair{from: from, caller: func() string { return "" }}
	if p.caller != nil {
		one.caller = sync.OnceValue(func() string { return p.caller(from) })
	}
	if p.state(one.caller) == Refused {
		return
	}
	var err error
	if one.to, err = net.Dial("tcp", p.target); err != nil {
		return
	}
	defer one.to.Close()
	if !p.note(one) {
		return
	}
	defer p.forget(one)
	ended := make(chan struct{}, 2)
	for _, answers := range []bool{false, true} {
		go func() {
			p.pump(one, answers)
			ended <- struct{}{}
		}()
	}
	<-ended
}

// pump copies one direction until a side closes. During a fault it discards the bytes, and Set closes the connection before
// forwarding resumes.
func (p *Proxy) pump(one *pair, answers bool) {
	from, to := one.from, one.to
	if answers {
		from, to = to, from
	}
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		how := p.state(one.caller)
		if how.loses(answers) {
			continue
		}
		if how == Slow {
			time.Sleep(lag)
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

func (p *Proxy) note(one *pair) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stateLocked(one.caller) == Refused {
		return false
	}
	p.pairs[one] = true
	return true
}

func (p *Proxy) forget(one *pair) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pairs, one)
}
