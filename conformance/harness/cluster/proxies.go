package cluster

import (
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

// proxies are those that lead to a member and from it to the journal.
type proxies struct {
	// peers accepts connections from the other members.
	peers *Proxy
	// clients accepts client connections. It is nil unless those are to be cut too.
	clients *Proxy
	// journal are the way of this member to each host of the journal.
	journal []*Proxy
}

func (w *proxies) all() []*Proxy {
	var all []*Proxy
	for _, p := range append([]*Proxy{w.peers, w.clients}, w.journal...) {
		if p != nil {
			all = append(all, p)
		}
	}
	return all
}

// layProxies starts the proxies of a member and returns the journal's address as it shall use it.
func (m *Member) layProxies() (journal string, err error) {
	defer must.Return(&err)
	m.proxies.peers = must.Get(NewProxyWithCallers(m.Peer(), m.cluster.named))
	if !m.cluster.options.Proxies {
		return m.cluster.options.Journal, nil
	}
	m.proxies.clients = must.Get(NewProxy(m.Endpoint))
	if m.cluster.options.Journal == "" {
		return "", nil
	}
	address := must.Get(url.Parse(m.cluster.options.Journal))
	var hosts []string
	for _, host := range strings.Split(address.Host, ",") {
		p := must.Get(NewProxy(host))
		m.proxies.journal = append(m.proxies.journal, p)
		hosts = append(hosts, p.Address())
	}
	address.Host = strings.Join(hosts, ",")
	return address.String(), nil
}

// ForClients is host:port where clients that may be cut off connect.
func (m *Member) ForClients() string {
	if m.proxies.clients == nil {
		return m.Endpoint
	}
	return m.proxies.clients.Address()
}

// Cut applies a fault to connections to the member, from the named peers or from all.
func (m *Member) Cut(how Cut, callers ...string) { m.proxies.peers.Set(how, callers...) }

// Isolate applies a fault to the member's incoming and outgoing peer connections.
func (m *Member) Isolate(how Cut) {
	m.Cut(how)
	for _, other := range m.cluster.Others(m) {
		other.Cut(how, m.Name)
	}
}

// CutClients does it to all clients of the member.
func (m *Member) CutClients(how Cut) { m.proxies.clients.Set(how) }

// CutJournal does it to the member's ways to the journal.
func (m *Member) CutJournal(how Cut) {
	for _, p := range m.proxies.journal {
		p.Set(how)
	}
}

// Skew sets the member's wall clock off by so much, from now on.
func (m *Member) Skew(off time.Duration) error { return SetClock(m.clockFile(), off) }

const clockName = "clock"

func (m *Member) clockFile() string { return filepath.Join(m.Dir, clockName) }

// named finds the member whose process has the other end of a connection of loopback; empty if none has.
func (c *Cluster) named(accepted net.Conn) string {
	socket := process.CallerOf(accepted)
	for _, m := range c.Members {
		if m.Process().Holds(socket) {
			return m.Name
		}
	}
	return ""
}
