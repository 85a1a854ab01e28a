// Package http2 runs h2spec, the conformance suite for HTTP/2 and HPACK, against a server on loopback.
package http2

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/summerwind/h2spec/config"
	"github.com/summerwind/h2spec/generic"
	"github.com/summerwind/h2spec/hpack"
	"github.com/summerwind/h2spec/http2"
	"github.com/summerwind/h2spec/reporter"
	"github.com/summerwind/h2spec/spec"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Main is the area http2.
func Main(context.Context) (err error) {
	defer must.Return(&err)
	// One case opens more streams than the limit, which by default is four billion.
	server := must.Get(cluster.StartServer(cluster.ServerOptions{
		Binary: options.Parse(nil).Meridian, Args: []string{"--max-concurrent-streams=100"}}))
	defer server.Remove()
	address := netip.MustParseAddrPort(server.Endpoint)
	settings := &config.Config{Host: address.Addr().String(), Port: int(address.Port()),
		Path: "/v3/kv/range", Timeout: process.Patient(2 * time.Second), MaxHeaderLen: 4000, Strict: true}
	groups, open := []*spec.TestGroup{generic.Spec(), http2.Spec(), hpack.Spec()}, 0
	for _, group := range groups {
		adapt(group)
		group.Test(settings)
		open += group.FailedCount + group.SkippedCount
	}
	reporter.Summary(groups)
	if open > 0 {
		reporter.FailedTests(groups)
		return fmt.Errorf("%d cases of h2spec failed or were skipped", open)
	}
	return nil
}

// adapt removes two assumptions of h2spec: that the port serves no HTTP/1, and that the server does not finish a response
// between two frames that a case sends in a row.
func adapt(group *spec.TestGroup) {
	for _, inner := range group.Groups {
		adapt(inner)
	}
	for _, test := range slices.Concat(group.Tests, group.StrictTests) {
		run := test.Run
		test.Run = func(settings *config.Config, conn *spec.Conn) error {
			if test.Desc == "Sends invalid connection preface" {
				must.Do(conn.Send([]byte("PRI * HTTP/2.0")))
			}
			if run(settings, conn) == nil {
				return nil
			}
			corked := dialCorked(settings)
			defer corked.Close()
			return run(settings, corked)
		}
	}
}

// dialCorked opens a connection on which the kernel joins the writes of 200 ms.
func dialCorked(settings *config.Config) *spec.Conn {
	conn := must.Get(spec.Dial(settings))
	must.Do(must.Get(conn.Conn.(*net.TCPConn).SyscallConn()).Control(func(fd uintptr) {
		must.Do(syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_CORK, 1))
	}))
	return conn
}
