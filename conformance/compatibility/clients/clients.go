// Package clients has the official Go clients of several versions, and gRPC for other languages, do what applications do: over TCP with one
// endpoint and with several, over TLS and a unix socket, and with compressed requests. Each language has one program here, with the same
// steps; it prints the first that fails.
package clients

import (
	"context"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"strings"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// Quick lists the clients that build.sh builds for every run; a full run adds More.
const (
	Quick = "go-3.5.0 go-3.7.1 python"
	More  = "go-3.3.27 go-3.4.16 go-3.5.1 go-3.5.9 go-3.6.5 node java cpp"
)

// A program gives up by itself after a minute.
const limit = 2 * time.Minute

// way is how a client reaches the server.
type way struct {
	name string
	args []string
}

// Main runs every program in every way against one server.
func Main(ctx context.Context) error {
	common := options.Parse(nil)
	programs := strings.Fields(Quick)
	if !common.Quick {
		programs = append(programs, strings.Fields(More)...)
	}
	server, ways, err := start(common.Meridian)
	if err != nil {
		return err
	}
	defer server.Remove()
	var failures []error
	for _, program := range programs {
		for _, way := range ways {
			if err := try(ctx, program, way); err != nil {
				failures = append(failures, fmt.Errorf("%s, %s: %w", program, way.name, err))
			}
		}
		log.Printf("%s is done, %d failures so far", program, len(failures))
	}
	return errors.Join(append(failures, ctx.Err())...)
}

func try(ctx context.Context, program string, way way) error {
	ctx, cancel := context.WithTimeout(ctx, process.Patient(limit))
	defer cancel()
	_, err := process.Run(ctx, filepath.Join(options.Root(), "bin", "clients", program), way.args...)
	return err
}

// start runs a server that listens in all ways.
func start(binary string) (*cluster.Server, []way, error) {
	server, err := cluster.NewServer(cluster.ServerOptions{Binary: binary})
	if err != nil {
		return nil, nil, err
	}
	ways, err := listen(server)
	if err == nil {
		err = server.Restart()
	}
	if err != nil {
		server.Remove()
		return nil, nil, err
	}
	return server, ways, nil
}

func listen(server *cluster.Server) ([]way, error) {
	authority, err := pki.New(filepath.Join(server.Dir, "pki"), "clients")
	if err != nil {
		return nil, err
	}
	if err := authority.Issue("server", pki.Certificate{}); err != nil {
		return nil, err
	}
	ports, err := process.FreePorts(2)
	if err != nil {
		return nil, err
	}
	first := "http://" + server.Endpoint
	second := fmt.Sprintf("http://127.0.0.1:%d", ports[0])
	secure := fmt.Sprintf("https://127.0.0.1:%d", ports[1])
	socket := "unix://" + filepath.Join(server.Dir, "socket")
	server.Add("--listen-client-urls="+strings.Join([]string{first, second, secure, socket}, ","),
		"--cert-file="+authority.Path("server.crt"), "--key-file="+authority.Path("server.key"))
	return []way{
		{"one endpoint", []string{"--endpoints=" + first}},
		{"two endpoints", []string{"--endpoints=" + first + "," + second}},
		{"TLS", []string{"--endpoints=" + secure, "--cacert=" + authority.Path("ca.crt")}},
		{"unix socket", []string{"--endpoints=" + socket}},
		{"compressed requests", []string{"--endpoints=" + first, "--compressed"}},
	}, nil
}
