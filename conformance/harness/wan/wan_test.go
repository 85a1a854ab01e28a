package wan

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

const roundTrip = 40 * time.Millisecond

// echo returns every byte to its sender.
func echo(t *testing.T) string {
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_, _ = io.Copy(conn, conn)
			}()
		}
	}()
	return listener.Addr().String()
}

func start(t *testing.T) *Network {
	n := New(roundTrip)
	t.Cleanup(n.Close)
	return n
}

func dial(t *testing.T, address string) net.Conn {
	conn := must.Get(net.Dial("tcp", address))
	t.Cleanup(func() { conn.Close() })
	return conn
}

func receive(conn net.Conn, length int, limit time.Duration) ([]byte, error) {
	must.Do(conn.SetReadDeadline(time.Now().Add(limit)))
	answer := make([]byte, length)
	_, err := io.ReadFull(conn, answer)
	return answer, err
}

func ping(conn net.Conn) {
	must.Get(conn.Write([]byte("p")))
	must.Get(receive(conn, 1, time.Minute))
}

func TestAnAnswerTakesARoundTripAndTheFirstOneTwo(t *testing.T) {
	address := must.Get(start(t).Route("west", "east", echo(t)))

	began := time.Now()
	conn := dial(t, address)
	ping(conn)
	if took := time.Since(began); took < 2*roundTrip {
		t.Errorf("the first answer came after %v", took)
	}
	began = time.Now()
	ping(conn)
	if took := time.Since(began); took < roundTrip {
		t.Errorf("the second answer came after %v", took)
	}
}

func TestMoreThanAWindowArrivesInOrderAndIsCounted(t *testing.T) {
	n := start(t)
	conn := dial(t, must.Get(n.Route("west", "east", echo(t))))
	sent := make([]byte, window+1<<20)
	rand.Read(sent)

	go conn.Write(sent)
	if !bytes.Equal(must.Get(receive(conn, len(sent), time.Minute)), sent) {
		t.Error("other bytes came back")
	}
	if there, back := n.Crossed("west", "east"), n.Crossed("east", "west"); there != int64(len(sent)) || back != there {
		t.Errorf("of %d bytes, %d were counted there and %d back", len(sent), there, back)
	}
}

func TestABlackHoleHoldsBytesUntilItHealsAndSparesItsOwnRegion(t *testing.T) {
	n, target := start(t), echo(t)
	far := dial(t, must.Get(n.Route("west", "east", target)))
	ping(far)

	n.Cut("east", BlackHole)
	must.Get(far.Write([]byte("late")))
	if _, err := receive(far, 4, 3*roundTrip); !os.IsTimeout(err) {
		t.Fatalf("in the black hole: %v", err)
	}
	ping(dial(t, must.Get(n.Route("east", "east", target))))

	n.Heal("east")
	if answer := must.Get(receive(far, 4, time.Minute)); string(answer) != "late" {
		t.Errorf("after it: %q", answer)
	}
}

func TestAResetEndsConnectionsAndRefusesNewOnes(t *testing.T) {
	n := start(t)
	address := must.Get(n.Route("west", "east", echo(t)))
	old := dial(t, address)
	ping(old)

	n.Cut("west", Reset)
	for _, conn := range []net.Conn{old, dial(t, address)} {
		if _, err := receive(conn, 1, time.Minute); err != io.EOF {
			t.Errorf("during the reset: %v", err)
		}
	}
	n.Heal("west")
	ping(dial(t, address))
}

func TestOneAddressKnowsTheRegionOfEachCaller(t *testing.T) {
	n := start(t)
	host, port, _ := net.SplitHostPort(must.Get(n.Listen("east", echo(t))))

	// Each caller sends the name of its region, and ends when that has come back.
	const script = `exec 3<>"/dev/tcp/$0/$1"; echo "$2" >&3; read -r <&3`
	for _, region := range []string{"west", "far north"} {
		caller := must.Get(process.Start(process.Spec{Binary: "bash", Args: []string{"-c", script, host, port, region}}))
		n.Place(region, func() *process.Process { return caller })
		<-caller.Done()
		if crossed := n.Crossed(region, "east"); crossed != int64(len(region+"\n")) {
			t.Errorf("%d bytes came from %s", crossed, region)
		}
	}
}

func TestCallersThatHaveGivenUpShareOneSearch(t *testing.T) {
	n, searches := start(t), 0
	n.Place("west", func() *process.Process { searches++; return nil })

	for _, expected := range []int{1, 2} {
		// All have connected before the next search begins.
		begun := n.searches.Load()
		for caller := range 100 {
			n.originOf(process.Socket(fmt.Sprintf("socket:[%d]", caller)), begun)
		}
		if searches != expected {
			t.Fatalf("%d searches instead of %d", searches, expected)
		}
	}
}
