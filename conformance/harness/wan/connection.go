package wan

import (
	"bytes"
	"context"
	"net"
	"time"

	"golang.org/x/sync/semaphore"

	"conformance/harness/process"
)

const (
	// window is the most that is on its way in one direction, which allows 160 MiB/s at a round trip of 200 ms. A sender that has
	// filled it waits, as it would for TCP's window.
	window = 16 << 20
	// A segment is the result of one read.
	largestSegment = 64 << 10
	mostSegments   = 4096

	// TCP repeats a lost SYN after a second, and lost data after a round trip and Linux's least time-out. Each pause is twice the
	// one before.
	firstSYNPause = time.Second
	leastTimeout  = 200 * time.Millisecond
	longestPause  = 2 * time.Minute
)

// connection is one of a caller, and ours behind it to the target.
type connection struct {
	network *Network
	// way leads from the caller to the target.
	way direction
	ctx context.Context
	end func()
}

// segment is what one end has sent at a moment. One without data says that the end has closed.
type segment struct {
	data []byte
	sent time.Time
}

// flight is what is on its way in one direction.
type flight struct {
	segments chan segment
	window   *semaphore.Weighted
	// closed ends when the sender has closed, which the receiver learns later.
	closed context.Context
}

// carry connects a caller to the target, and returns when one end has learnt that the other has closed.
func (n *Network) carry(caller net.Conn, began time.Time, way direction, target string) {
	c := &connection{network: n, way: way}
	c.ctx, c.end = context.WithCancel(n.ctx)
	defer c.end()
	if !n.admit(c) {
		return
	}
	defer n.forget(c)

	// A caller that gives up during the handshake has sent nothing on a real link, whatever it has written here.
	requests := c.collect(caller)
	arrived, hasArrived := c.cross(requests.closed, began, firstSYNPause)
	if !hasArrived {
		return
	}
	opened := arrived.Add(n.oneWay(way))
	process.Pause(c.ctx, time.Until(opened))

	callee, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer callee.Close()
	go c.deliver(requests, callee, way, opened)
	go c.deliver(c.collect(callee), caller, direction{way.to, way.from}, opened)
	<-c.ctx.Done()
}

// collect reads from one end without waiting for the other, so that the delay does not limit the bandwidth.
func (c *connection) collect(from net.Conn) flight {
	closed, noteClosed := context.WithCancel(c.ctx)
	f := flight{make(chan segment, mostSegments), semaphore.NewWeighted(window), closed}
	go func() {
		defer noteClosed()
		buffer := make([]byte, largestSegment)
		for {
			// TCP's Read returns either bytes or an error.
			count, _ := from.Read(buffer)
			if f.window.Acquire(c.ctx, int64(count)) != nil {
				return
			}
			select {
			case f.segments <- segment{bytes.Clone(buffer[:count]), time.Now()}:
			case <-c.ctx.Done():
				return
			}
			if count == 0 {
				return
			}
		}
	}()
	return f
}

// deliver writes each segment when it arrives. None leaves before the connection is open.
func (c *connection) deliver(f flight, to net.Conn, way direction, opened time.Time) {
	defer c.end()
	for {
		var next segment
		select {
		case next = <-f.segments:
		case <-c.ctx.Done():
			return
		}
		if next.sent.Before(opened) {
			next.sent = opened
		}

		timeout := 2*c.network.oneWay(way) + leastTimeout
		if _, hasArrived := c.cross(c.ctx, next.sent, timeout); !hasArrived || len(next.data) == 0 {
			return
		}
		c.network.count(way, len(next.data))
		// If this end has closed, its last words may still be on their way. The other direction ends the connection behind them.
		_, _ = to.Write(next.data)
		f.window.Release(int64(len(next.data)))
	}
}

// cross waits until a packet, or the first repetition of it that meets no fault, has reached the other region.
func (c *connection) cross(ctx context.Context, sent time.Time, pause time.Duration) (arrived time.Time, hasArrived bool) {
	arrived = sent.Add(c.network.oneWay(c.way))
	for {
		if process.Pause(ctx, time.Until(arrived)); ctx.Err() != nil {
			return time.Time{}, false
		}
		if c.network.fault(c.way) == none {
			return arrived, true
		}
		arrived = arrived.Add(pause)
		pause = min(2*pause, longestPause)
	}
}
