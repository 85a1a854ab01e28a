// Package cluster runs servers that take etcd's flags, be it etcd or Meridian: one alone, or the members of a cluster with
// proxies between them that can be cut, and with disks and clocks of their own. Everything is on loopback.
package cluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"conformance/harness/must"
	"conformance/harness/process"
)

// ServerOptions say which binary to run and how.
type ServerOptions struct {
	// Binary is the server's executable.
	Binary string
	// Dir holds the data and the log; a new one in process.TempDir if empty.
	Dir string
	// Args are added after the flags that every server gets, so they win.
	Args []string
	// SameIdentity makes two servers advertise the same URLs, so that cluster and member ids,
	// which etcd derives from them, agree.
	SameIdentity bool
	// Secure makes the client URL https; the certificates are in Args, and this is how to dial.
	Secure *tls.Config
	// BehindTunnel gives an etcd the mutual TLS of an account, so that its clients have a certificate too.
	BehindTunnel bool
	// Cores are those on which the server runs, as taskset takes them; all if empty.
	Cores string
	// Env is added to the server's environment.
	Env []string
	// WorkDir is the server's working directory; that of this program if empty.
	WorkDir string
}

// Server is one server process, running or not. It keeps its ports and its data when it is started again.
type Server struct {
	// Endpoint is host:port of the client listener.
	Endpoint string
	// Dir holds the data directory and server.log.
	Dir string

	options ServerOptions
	own     []string
	peer    string
	// account is set if the server stands behind a tunnel.
	account *account
	// mu guards which process it is: one may be started while others ask how it is.
	mu      sync.Mutex
	process *process.Process
}

const (
	startLimit      = 30 * time.Second
	stopLimit       = 30 * time.Second
	identityPeer    = "http://127.0.0.1:32380"
	identityClients = "http://127.0.0.1:32379"
)

// StartServer runs a server and waits until it answers.
func StartServer(options ServerOptions) (*Server, error) {
	server, err := NewServer(options)
	if err != nil {
		return nil, err
	}
	return server, server.Restart()
}

// NewServer chooses a server's directory and ports and starts nothing.
func NewServer(options ServerOptions) (*Server, error) {
	if _, err := os.Stat(options.Binary); err != nil {
		return nil, fmt.Errorf("no server binary: %w", err)
	}
	if options.Dir == "" {
		dir, err := os.MkdirTemp(process.TempDir(), "conformance-")
		if err != nil {
			return nil, err
		}
		options.Dir = dir
	}
	ports, err := process.FreePorts(2)
	if err != nil {
		return nil, err
	}
	return &Server{
		Endpoint: fmt.Sprintf("127.0.0.1:%d", ports[0]),
		Dir:      options.Dir,
		options:  options,
		peer:     fmt.Sprintf("http://127.0.0.1:%d", ports[1]),
	}, nil
}

// Add adds arguments for the next launch; of two that contradict each other the later wins.
func (s *Server) Add(args ...string) { s.options.Args = append(s.options.Args, args...) }

// Become makes the next start that of another binary. The arguments replace those that the last call gave.
func (s *Server) Become(binary string, args ...string) { s.options.Binary, s.own = binary, args }

// Restart runs the process again on the same ports and data, and waits until it answers; it must have ended before.
func (s *Server) Restart() error {
	if err := s.Launch(); err != nil {
		return err
	}
	if err := s.AwaitReady(); err != nil {
		s.Kill()
		return fmt.Errorf("%w\n%s", err, s.LogTail(20))
	}
	return nil
}

// Launch runs the process without waiting for it to be ready.
func (s *Server) Launch() error {
	if s.isAccount() || s.options.BehindTunnel {
		return s.launchBehindTunnel()
	}
	_, err := s.launch(s.flags())
	return err
}

func (s *Server) launch(args []string) (*process.Process, error) {
	binary := s.options.Binary
	if s.options.Cores != "" {
		binary, args = "taskset", append([]string{"-c", s.options.Cores, binary}, args...)
	}
	started, err := process.Start(process.Spec{Binary: binary, Args: args, Env: s.options.Env, Dir: s.options.WorkDir, Log: s.LogPath()})
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.process = started
	return started, nil
}

// Run runs a subcommand with the server's flags and returns its output.
func (s *Server) Run(ctx context.Context, command ...string) (string, error) {
	return process.Run(ctx, s.options.Binary, append(command, s.flags()...)...)
}

// Process is the newest one; nil if none was started.
func (s *Server) Process() *process.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.process
}

// Kill sends SIGKILL and waits for the end of the process.
func (s *Server) Kill() { s.Process().Kill() }

// Stop sends SIGTERM; the error says that the process did not end in time, or not with 0.
func (s *Server) Stop() error { return s.Process().Stop(process.Patient(stopLimit)) }

// Remove kills the process and deletes its directory.
func (s *Server) Remove() {
	s.Kill()
	process.Discard(s.Dir)
}

// Pause stops the process where it stands, with its connections open.
func (s *Server) Pause() error { return s.Process().Signal(syscall.SIGSTOP) }

// Resume lets a paused process go on.
func (s *Server) Resume() error { return s.Process().Signal(syscall.SIGCONT) }

// Alive tells whether the process is still running.
func (s *Server) Alive() bool { return s.Process().Alive() }

// Usage returns the resource use of the newest process.
func (s *Server) Usage() process.Usage { return s.Process().Usage() }

// PID is the process's id.
func (s *Server) PID() int { return s.Process().PID() }

// Metrics is the page /metrics of a server without TLS.
func (s *Server) Metrics(ctx context.Context) (page string, err error) {
	defer must.Return(&err)
	request := must.Get(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.Endpoint+"/metrics", nil))
	response := must.Get(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return string(must.Get(io.ReadAll(response.Body))), nil
}

// Peer is host:port of the peer listener.
func (s *Server) Peer() string { return strings.TrimPrefix(s.peer, "http://") }

// Data is the data directory.
func (s *Server) Data() string { return filepath.Join(s.Dir, "data") }

// LogPath is where the output is.
func (s *Server) LogPath() string { return filepath.Join(s.Dir, "server.log") }

// LogTail returns the last lines of the server's log.
func (s *Server) LogTail(lines int) string { return process.Tail(s.LogPath(), lines) }

// ExitReason is the line of the log that says why the process ended, if there is one.
func (s *Server) ExitReason() string {
	for line := range strings.Lines(s.LogTail(200)) {
		for _, sign := range []string{"panic", `"level":"fatal"`, "fatal error"} {
			if strings.Contains(line, sign) {
				return strings.TrimSpace(line)
			}
		}
	}
	return s.LogTail(1)
}

// Dial opens a gRPC connection that accepts replies of any size.
func (s *Server) Dial() (*grpc.ClientConn, error) {
	transport := insecure.NewCredentials()
	if s.options.Secure != nil {
		transport = credentials.NewTLS(s.options.Secure)
	}
	return grpc.NewClient(s.Endpoint,
		grpc.WithTransportCredentials(transport),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<31-1)))
}

func (s *Server) flags() []string {
	listen := "http://" + s.Endpoint
	if s.options.Secure != nil {
		listen = "https://" + s.Endpoint
	}
	clients, peers := listen, s.peer
	if s.options.SameIdentity {
		clients, peers = identityClients, identityPeer
	}
	flags := []string{
		"--name=conformance",
		"--data-dir=" + s.Data(),
		"--listen-client-urls=" + listen,
		"--advertise-client-urls=" + clients,
		"--listen-peer-urls=" + s.peer,
		"--initial-advertise-peer-urls=" + peers,
		"--initial-cluster=conformance=" + peers,
		"--initial-cluster-token=conformance",
		"--log-level=warn",
		// Tests check passwords often, so keep hashing cheap.
		"--bcrypt-cost=4",
	}
	return slices.Concat(flags, s.options.Args, s.own)
}

// AwaitReady waits until a launched server answers a linearizable read.
func (s *Server) AwaitReady() error {
	conn, err := s.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	what := filepath.Base(s.options.Binary) + " to answer"
	return process.Await(context.Background(), startLimit, what, func(ctx context.Context) (bool, string) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("ready")})
		conn.ResetConnectBackoff()
		return answered(err), fmt.Sprint(err)
	}, s.Process())
}

// answered tells whether the server itself spoke: with authentication or an alarm on, a refusal is
// all that a stranger gets, and it comes from a server that is ready.
func answered(err error) bool {
	switch status.Code(err) {
	case codes.OK, codes.InvalidArgument, codes.DataLoss:
		return true
	}
	return false
}
