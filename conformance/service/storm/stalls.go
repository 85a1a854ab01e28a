package storm

import (
	"context"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/process"
)

const (
	probePause = 20 * time.Millisecond
	// shortestStall is far more than a round trip on loopback takes on a busy machine.
	shortestStall = 250 * time.Millisecond
)

// stall is a time in which a proxy of the judge has not carried one byte to an echo in the judge, and back. No host is on that way,
// and the hosts reach each other and their database through such proxies. So is a time in which one of those has held up all of its
// connections.
type stall struct {
	began, ended time.Time
	// judgeCPU is the processor time that the judge has used meanwhile. If that is little, others have kept it from running.
	judgeCPU time.Duration
}

// stalls are in the order of their times, and do not overlap.
type stalls []stall

// probeStalls measures until ctx ends.
func probeStalls(ctx context.Context, awaitProxies func()) (found stalls) {
	echo := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer echo.Close()
	go func() {
		if accepted, err := echo.Accept(); err == nil {
			defer accepted.Close()
			// An error ends the echo as the end of the input does.
			_, _ = io.Copy(accepted, accepted)
		}
	}()
	proxy := must.Get(cluster.NewProxy(echo.Addr().String()))
	defer proxy.Close()
	connection := must.Get(net.Dial("tcp", proxy.Address()))
	defer connection.Close()

	message := []byte{0}
	for ctx.Err() == nil {
		// The pause is measured too, because a stall may begin in it.
		began, cpuBefore := time.Now(), ownCPU()
		process.Pause(ctx, probePause)
		must.Get(connection.Write(message))
		must.Get(io.ReadFull(connection, message))
		awaitProxies()

		if ended := time.Now(); ended.Sub(began) >= shortestStall {
			found = append(found, stall{began, ended, ownCPU() - cpuBefore})
		}
	}
	return found
}

func ownCPU() time.Duration {
	var usage syscall.Rusage
	must.Do(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// during is the part of a call's time that lies in stalls.
func (all stalls) during(call attempt) (sum time.Duration) {
	for _, s := range all {
		overlap := min(s.ended.Sub(s.began), s.ended.Sub(call.began), call.ended.Sub(s.began), call.ended.Sub(call.began))
		sum += max(overlap, 0)
	}
	return sum
}

// print says how many of the failed first calls away from the struck host have met a stall. They count as failed all the same.
func (all stalls) print(failed []record) {
	var sum, longest, cpu time.Duration
	for _, s := range all {
		sum += s.ended.Sub(s.began)
		longest = max(longest, s.ended.Sub(s.began))
		cpu += s.judgeCPU
	}
	fmt.Printf("\nthe judge's proxies stood still %d times, for %.1f s in all and %.1f s at most; it used %.1f s of CPU meanwhile\n",
		len(all), sum.Seconds(), longest.Seconds(), cpu.Seconds())

	var elsewhere, stalled int
	for _, r := range failed {
		if r.enteredAtStruckHost() {
			continue
		}
		elsewhere++
		if all.during(r.first) > 0 {
			stalled++
		}
	}
	fmt.Printf("  of %d failed first calls away from the struck host, %d have met such a stall\n", elsewhere, stalled)
}
