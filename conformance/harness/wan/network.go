// Package wan puts distance between regions whose programs all run on loopback. It needs no special rights.
//
// Whatever listens in a region gets a proxy, and the others use the proxy's address. A proxy delays every byte by half the round trip
// between the regions of the two ends, and a new connection by a whole round trip more, as TCP's handshake does. It counts the bytes,
// and can cut a region off.
//
// Three things differ from a real link. There is no slow start, so a new connection has its full bandwidth at once. The caller's
// connect returns at once, and it is the first answer that waits for the handshake. And the proxy's kernel acknowledges what the
// caller sends, so TCP's keep-alives and its user time-out never end a connection: a program has to notice silence by itself.
package wan

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"conformance/harness/process"
)

// Fault is what happens to the packets between a region and all others.
type Fault int

const (
	none Fault = iota
	// BlackHole drops packets, and tells neither end. Connections outlast it: what was sent arrives with the first retransmission
	// after Heal, and the pauses between retransmissions double as TCP's do.
	BlackHole
	// Reset ends the connections and refuses new ones, as a tunnel or a load balancer does whose other side is away.
	Reset
)

// direction is the way from one region to another.
type direction struct{ from, to string }

// resident is a program whose connections come from a region.
type resident struct {
	region  string
	running func() *process.Process
}

// Network is the links between regions. A region is any name, and needs no declaration.
type Network struct {
	ctx context.Context
	// Close stops all proxies and ends their connections.
	Close func()

	mu          sync.Mutex
	roundTrip   time.Duration
	exceptions  map[direction]time.Duration
	faults      map[string]Fault
	crossed     map[direction]int64
	residents   []resident
	connections map[*connection]bool

	// searches counts those that have begun.
	searches atomic.Int64
	// searching guards origins, which has the region of each socket that the last search has found.
	searching sync.Mutex
	origins   map[process.Socket]string
}

// New makes a network with this round trip between any two regions, and none within a region.
func New(roundTrip time.Duration) *Network {
	ctx, cancel := context.WithCancel(context.Background())
	return &Network{ctx: ctx, Close: cancel, roundTrip: roundTrip, exceptions: map[direction]time.Duration{},
		faults: map[string]Fault{}, crossed: map[direction]int64{}, connections: map[*connection]bool{}}
}

// SetRoundTrip gives two regions a distance of their own, also for the connections that exist.
func (n *Network) SetRoundTrip(one, other string, roundTrip time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.exceptions[direction{one, other}] = roundTrip
	n.exceptions[direction{other, one}] = roundTrip
}

// Place says in which region a program runs. The function returns its present process, or nil, so it holds across restarts.
func (n *Network) Place(region string, running func() *process.Process) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.residents = append(n.residents, resident{region, running})
}

// Listen returns the host:port at which programs of all regions reach a target in a region, such as a member's peer port. It serves
// only the programs that Place has named, because it finds a caller's region by the process that holds the socket.
func (n *Network) Listen(region, target string) (string, error) {
	return n.ListenWhere(func() string { return region }, target)
}

// ListenWhere is Listen for a target that moves. The function names its region for each new connection.
func (n *Network) ListenWhere(region func() string, target string) (string, error) {
	return n.listen(target, func(accepted net.Conn) (direction, bool) {
		from, isKnown := n.regionOf(accepted)
		return direction{from, region()}, isKnown
	})
}

// Route returns the host:port at which callers of one region reach a target in another. It serves any program, this one included.
func (n *Network) Route(from, to, target string) (string, error) {
	return n.listen(target, func(net.Conn) (direction, bool) { return direction{from, to}, true })
}

// Cut separates a region from all others until Heal. Connections within the region go on.
func (n *Network) Cut(region string, how Fault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[region] = how
	for c := range n.connections {
		if n.faultLocked(c.way) == Reset {
			c.end()
		}
	}
}

// Heal ends a region's fault.
func (n *Network) Heal(region string) { n.Cut(region, none) }

// Crossed is the number of bytes that have arrived in one region from another, without the headers of TCP and IP.
func (n *Network) Crossed(from, to string) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.crossed[direction{from, to}]
}

func (n *Network) listen(target string, identify func(accepted net.Conn) (direction, bool)) (string, error) {
	ports, err := process.FreePorts(1)
	if err != nil {
		return "", err
	}
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", ports[0]))
	if err != nil {
		return "", err
	}
	context.AfterFunc(n.ctx, func() { listener.Close() })

	go func() {
		for {
			accepted, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				// Descriptors may be short for a moment. A listener that nobody accepts on would be a black hole that never heals.
				log.Printf("a proxy to %s cannot accept: %v", target, err)
				process.Pause(n.ctx, time.Second)
				continue
			}
			go func() {
				defer accepted.Close()
				began := time.Now()
				if way, isKnown := identify(accepted); isKnown {
					n.carry(accepted, began, way, target)
				}
			}()
		}
	}()
	return listener.Addr().String(), nil
}

// regionOf looks several times, because a process may connect before its starter has noted it. A caller that has closed its socket
// already is not found.
func (n *Network) regionOf(accepted net.Conn) (region string, isKnown bool) {
	for pause := time.Millisecond; pause < time.Second && n.ctx.Err() == nil; pause *= 4 {
		socket := process.CallerOf(accepted)
		if socket == "" {
			break
		}
		if region, isKnown := n.originOf(socket, n.searches.Load()); isKnown {
			return region, true
		}
		process.Pause(n.ctx, pause)
	}
	return "", false
}

// originOf shares one search of the residents' open files among the connections that wait. With a search for each, members that
// are cut off would connect faster than they are found, and each waiting connection would make the next search longer.
//
// The socket was found when so many searches had begun. Any later one is the answer even if it lacks the socket, as it does when
// the caller has given up meanwhile.
func (n *Network) originOf(socket process.Socket, searches int64) (region string, isKnown bool) {
	n.searching.Lock()
	defer n.searching.Unlock()
	if region, isKnown := n.origins[socket]; isKnown || n.searches.Load() > searches {
		return region, isKnown
	}

	n.searches.Add(1)
	n.mu.Lock()
	residents := slices.Clone(n.residents)
	n.mu.Unlock()
	n.origins = map[process.Socket]string{}
	for _, r := range residents {
		for _, open := range r.running().Sockets() {
			n.origins[open] = r.region
		}
	}
	region, isKnown = n.origins[socket]
	return region, isKnown
}

func (n *Network) oneWay(way direction) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if way.from == way.to {
		return 0
	}
	if roundTrip, isException := n.exceptions[way]; isException {
		return roundTrip / 2
	}
	return n.roundTrip / 2
}

func (n *Network) fault(way direction) Fault {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.faultLocked(way)
}

func (n *Network) faultLocked(way direction) Fault {
	if way.from == way.to {
		return none
	}
	return max(n.faults[way.from], n.faults[way.to])
}

func (n *Network) count(way direction, bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.crossed[way] += int64(bytes)
}

// admit notes a connection for Cut, unless its way is reset now.
func (n *Network) admit(c *connection) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.faultLocked(c.way) == Reset {
		return false
	}
	n.connections[c] = true
	return true
}

func (n *Network) forget(c *connection) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.connections, c)
}
