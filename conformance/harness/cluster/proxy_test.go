package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// echo returns every line to its sender and reports it.
func echo(t *testing.T) (address string, got chan string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	got = make(chan string, 100)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				lines := bufio.NewScanner(conn)
				for lines.Scan() {
					got <- lines.Text()
					io.WriteString(conn, lines.Text()+"\n")
				}
			}()
		}
	}()
	return listener.Addr().String(), got
}

// ask sends a line and waits briefly for the response.
func ask(conn net.Conn, line string) (string, error) {
	if _, err := io.WriteString(conn, line+"\n"); err != nil {
		return "", err
	}
	if err := conn.SetReadDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
		return "", err
	}
	answer, err := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(answer), err
}

func heard(got chan string) string {
	select {
	case line := <-got:
		return line
	case <-time.After(100 * time.Millisecond):
		return ""
	}
}

func TestEachCutLosesItsDirectionAndNothingPassesAfterAGap(t *testing.T) {
	target, got := echo(t)
	for how, arrives := range map[Cut]bool{Swallowed: false, Deaf: false, Mute: true} {
		p, err := NewProxy(target)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", p.Address())
		if err != nil {
			t.Fatal(err)
		}
		if answer, err := ask(conn, "before"); err != nil || answer != "before" || heard(got) != "before" {
			t.Fatalf("%v: %q, %v", how, answer, err)
		}
		p.Set(how)
		if answer, err := ask(conn, "meanwhile"); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%v: answered %q, %v", how, answer, err)
		}
		if there := heard(got) == "meanwhile"; there != arrives {
			t.Errorf("%v: it arrived: %v", how, there)
		}
		p.Set(Through)
		if answer, err := ask(conn, "after"); err == nil {
			t.Errorf("%v: %q passed after a gap", how, answer)
		}
		p.Close()
	}
}

func TestOnlyTheNamedCallerIsCut(t *testing.T) {
	target, got := echo(t)
	p, err := NewProxy(target)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	// The proxy asks for callers only once a rule names some, and then in any order.
	var names sync.Map
	p.caller = func(accepted net.Conn) string {
		name, _ := names.Load(accepted.RemoteAddr().String())
		return fmt.Sprint(name)
	}
	var conns []net.Conn
	for _, name := range []string{"m1", "m2"} {
		conn, err := net.Dial("tcp", p.Address())
		if err != nil {
			t.Fatal(err)
		}
		names.Store(conn.LocalAddr().String(), name)
		if _, err := ask(conn, name); err != nil || heard(got) != name {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	p.Set(Refused, "m1")
	if answer, err := ask(conns[0], "m1"); err == nil {
		t.Errorf("m1 is answered %q", answer)
	}
	if answer, err := ask(conns[1], "m2"); err != nil {
		t.Errorf("m2: %q, %v", answer, err)
	}
}

func TestALookupApartHoldsUpNoOtherConnection(t *testing.T) {
	target, _ := echo(t)
	var isFirst atomic.Bool
	isFirst.Store(true)
	searching, found := make(chan struct{}), make(chan struct{})
	p, err := NewProxyWithCallers(target, func(net.Conn) string {
		if !isFirst.Swap(false) {
			close(searching)
			<-found
		}
		return "m2"
	})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	defer close(found)
	p.LookUpApart()
	p.Set(Swallowed, "m1")

	dial := func() net.Conn {
		conn, err := net.Dial("tcp", p.Address())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	known := dial()
	// The limit only ends a test that has failed.
	if err := known.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	answers := bufio.NewScanner(known)
	fmt.Fprintln(known, "before")
	if !answers.Scan() {
		t.Fatal(answers.Err())
	}

	dial()
	<-searching
	fmt.Fprintln(known, "meanwhile")
	if !answers.Scan() || answers.Text() != "meanwhile" {
		t.Errorf("during the search: %q, %v", answers.Text(), answers.Err())
	}
}
