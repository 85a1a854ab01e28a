package flags

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"golang.org/x/net/http2"

	"conformance/harness/beside"
	"conformance/harness/options"
	"conformance/harness/process"
)

// sample starts both from the file that etcd ships, as it is but for its ports.
func (j judge) sample() error {
	// No package that the judges import is in this module, so building them does not fetch it.
	download := process.Command(context.Background(), "go", "mod", "download", "go.etcd.io/etcd/v3")
	download.Dir = options.Root()
	if output, err := download.CombinedOutput(); err != nil {
		return fmt.Errorf("go mod download: %w: %s", err, output)
	}
	module, err := goList("-m", "go.etcd.io/etcd/v3")
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(module, "etcd.conf.yml.sample"))
	if err != nil {
		return err
	}
	return beside.BothErr(func(side int) error { return startSample(j.programs[side].Binary, string(text)) })
}

func startSample(binary, text string) error {
	ports, err := process.FreePorts(2)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "flags-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	text = strings.ReplaceAll(text, "localhost:2379", fmt.Sprintf("127.0.0.1:%d", ports[0]))
	const peers = "listen-peer-urls: http://"
	text = strings.ReplaceAll(text, peers+"localhost:2380", fmt.Sprintf("%s127.0.0.1:%d", peers, ports[1]))
	file, log := filepath.Join(dir, "etcd.yml"), filepath.Join(dir, "log")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	server, err := process.Start(process.Spec{Binary: binary, Args: []string{"--config-file", file}, Dir: dir,
		Log: log})
	if err != nil {
		return err
	}
	defer server.Kill()
	return process.Await(context.Background(), 20*time.Second, "serving with the sample file",
		func(context.Context) (bool, string) {
			output := process.Tail(log, 1000)
			return strings.Contains(output, "ready to serve client requests"), process.Tail(log, 1)
		}, server)
}

// pings sends pings too often and compares the GOAWAY frames.
func (j judge) pings() error {
	for _, arg := range []string{"--grpc-keepalive-min-time=5s", "--grpc-keepalive-min-time=1ms",
		"--grpc-keepalive-min-time=0s"} {
		servers, err := beside.Start(j.programs, arg)
		if err != nil {
			return err
		}
		defer servers.Remove()
		var ends [2]string
		for i, server := range servers {
			if ends[i], err = ping(server.Endpoint); err != nil {
				return err
			}
		}
		if j.Compare(arg, ends[0], ends[1]); !strings.Contains(ends[0], "too_many_pings") {
			j.Wrong("%s: etcd accepts all pings: %s", arg, ends[0])
		}
	}
	return nil
}

// ping pings without an open stream until the server sends GOAWAY, and describes that frame.
func ping(address string) (string, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(process.Patient(time.Minute)))
	if _, err := conn.Write([]byte(http2.ClientPreface)); err != nil {
		return "", err
	}
	framer := http2.NewFramer(conn, conn)
	if err := framer.WriteSettings(); err != nil {
		return "", err
	}
	for count := 1; count <= 20; count++ {
		if err := framer.WritePing(false, [8]byte{byte(count)}); err != nil {
			return "", err
		}
		for acknowledged := false; !acknowledged; {
			frame, err := framer.ReadFrame()
			if err != nil {
				return "", err
			}
			switch frame := frame.(type) {
			case *http2.PingFrame:
				acknowledged = frame.IsAck() && frame.Data[0] == byte(count)
				time.Sleep(5 * time.Millisecond)
			case *http2.GoAwayFrame:
				return fmt.Sprintf("%v %q", frame.ErrCode, frame.DebugData()), nil
			}
		}
	}
	return "never", nil
}

// profile has Go's own tool read a profile that was taken under load.
func (j judge) profile() error {
	servers, err := beside.Start(j.programs, "--enable-pprof")
	if err != nil {
		return err
	}
	defer servers.Remove()
	server := servers[1]
	client, err := beside.Client(server, "", "")
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for n := range 32 {
		go func() {
			for ctx.Err() == nil {
				client.Put(ctx, fmt.Sprint("k", n), "v")
			}
		}()
	}
	response, err := beside.HTTP(ctx, server.Endpoint, http.MethodGet, "/debug/pprof/profile?seconds=10", "")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	profile, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	path := filepath.Join(server.Dir, "profile")
	if err := os.WriteFile(path, profile, 0o600); err != nil {
		return err
	}
	top, err := process.Run(ctx, "go", "tool", "pprof", "-top", "-nodecount=5000", path)
	// Which layers of a connection keep frames of their own is up to the optimiser.
	patterns := []string{"Type: cpu", "engine::", "grpc::|http2::|server::serve::"}
	if j.itself() {
		patterns = []string{"Type: cpu", `etcdserver\.`}
	}
	for _, pattern := range patterns {
		if err == nil && !regexp.MustCompile(pattern).MatchString(top) {
			j.Wrong("no %q in the profile\n%.2000s", pattern, top)
		}
	}
	return err
}
