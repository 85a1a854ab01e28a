// Package hosts runs the hosts of one service on loopback, declares accounts in it and connects to them, all as an operator does.
package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

// Options say how the hosts of a service run.
type Options struct {
	Binary string
	// Journal gives a host's --journal. If it is nil, the service is one host with files.
	Journal func(host string) string
	// Advertise gives the host:port at which other hosts reach a host's peer listener. If it is nil, they connect directly.
	Advertise func(host, listener string) string
	// Address is the one at which the hosts serve clients; 127.0.0.1 if empty.
	Address string
	// Dir is where the service's directory is made; process.TempDir if empty.
	Dir string
	// Args are added to every host's.
	Args []string
}

// Service is the hosts that share a journal.
type Service struct {
	Hosts   []*Host
	Dir     string
	options Options
	isKept  bool
}

// Host is one process, running or not. It keeps its ports and its data when it is started again.
type Host struct {
	Name string
	// Endpoint is host:port of the client listener.
	Endpoint string
	Admin    Admin
	// Data is the data directory.
	Data string
	// Cap, if set, holds the host from its next start on.
	Cap     *process.Cap
	Process *process.Process

	spec process.Spec
	// launched is Process for other goroutines.
	launched atomic.Pointer[process.Process]
}

const (
	startLimit = 30 * time.Second
	stopLimit  = 30 * time.Second
)

// New makes the directory of a service that has no hosts yet.
func New(options Options) (*Service, error) {
	if options.Dir == "" {
		options.Dir = process.TempDir()
	}
	dir, err := os.MkdirTemp(options.Dir, "hosts-")
	return &Service{Dir: dir, options: options}, err
}

// Start runs a service of so many hosts. They all start at once, as those of a StatefulSet may.
func Start(ctx context.Context, options Options, count int) (s *Service, err error) {
	if s, err = New(options); err != nil {
		return nil, err
	}
	err = must.Try(func() {
		for range count {
			must.Get(s.Add())
		}
		must.Do(s.StartAll(ctx))
	})
	if err != nil {
		s.Remove()
		return nil, err
	}
	return s, nil
}

// Add prepares another host, with arguments of its own, and does not start it.
func (s *Service) Add(args ...string) (*Host, error) {
	ports, err := process.FreePorts(3)
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("h%d", len(s.Hosts)+1)
	h := &Host{Name: name, Endpoint: fmt.Sprint(cmp.Or(s.options.Address, "127.0.0.1"), ":", ports[0]),
		Admin: Admin(fmt.Sprintf("http://127.0.0.1:%d", ports[1])), Data: filepath.Join(s.Dir, name)}

	flags := []string{"host", "--name=" + name, "--data-dir=" + h.Data,
		"--listen-client-urls=https://" + h.Endpoint, "--listen-admin-urls=" + string(h.Admin)}
	if s.options.Journal != nil {
		peer := fmt.Sprintf("127.0.0.1:%d", ports[2])
		flags = append(flags, "--journal="+s.options.Journal(name), "--listen-peer-urls=https://"+peer)
		if s.options.Advertise != nil {
			flags = append(flags, "--initial-advertise-peer-urls=https://"+s.options.Advertise(name, peer))
		}
	}
	h.spec = process.Spec{Name: "host " + name, Binary: s.options.Binary, Args: slices.Concat(flags, s.options.Args, args),
		Log: filepath.Join(s.Dir, name+".log")}
	s.Hosts = append(s.Hosts, h)
	return h, nil
}

// StartAll starts the hosts that do not run.
func (s *Service) StartAll(ctx context.Context) error {
	failures := make([]error, len(s.Hosts))
	var started sync.WaitGroup
	for i, h := range s.Hosts {
		if !h.Process.Alive() {
			started.Go(func() { failures[i] = h.Start(ctx) })
		}
	}
	started.Wait()
	return errors.Join(failures...)
}

// KeepIfFailed makes Remove spare the directory with the hosts' logs if there is an error, and adds its path to that.
func (s *Service) KeepIfFailed(err error) error {
	if err == nil {
		return nil
	}
	s.isKept = true
	return fmt.Errorf("%w\nthe hosts' logs are kept in %s", err, s.Dir)
}

// Remove kills all hosts and deletes their data.
func (s *Service) Remove() {
	for _, h := range s.Hosts {
		h.Process.Kill()
	}
	if !s.isKept {
		process.Discard(s.Dir)
	}
}

// Admin is the API of the first host that runs.
func (s *Service) Admin() Admin {
	for _, h := range s.Hosts {
		if h.Process.Alive() {
			return h.Admin
		}
	}
	return s.Hosts[0].Admin
}

// Endpoints are those of all hosts, whether they run or not.
func (s *Service) Endpoints() (all []string) {
	for _, h := range s.Hosts {
		all = append(all, h.Endpoint)
	}
	return all
}

// Named is the host of that name, or nil.
func (s *Service) Named(name string) *Host {
	for _, h := range s.Hosts {
		if h.Name == name {
			return h
		}
	}
	return nil
}

// Drain empties a host with the command line, which returns when that is done.
func (s *Service) Drain(ctx context.Context, h *Host) error {
	return s.command(ctx, "host", "drain", h.Name)
}

// Undrain lets a host take its share again.
func (s *Service) Undrain(ctx context.Context, h *Host) error {
	return s.command(ctx, "host", "undrain", h.Name)
}

// Move takes the whole service to another journal with the command line, which returns when that is done.
func (s *Service) Move(ctx context.Context, journal string) error {
	return s.command(ctx, "move", "--to", journal)
}

func (s *Service) command(ctx context.Context, words ...string) error {
	_, err := process.Run(ctx, s.options.Binary, append(words, "--admin", string(s.Admin()))...)
	return err
}

// Start runs the process and waits until it is ready.
func (h *Host) Start(ctx context.Context) error {
	if err := h.Launch(); err != nil {
		return err
	}
	return h.Admin.AwaitReady(ctx, h.Process)
}

// Launch runs the process without waiting for it to be ready.
func (h *Host) Launch() (err error) {
	spec := h.spec
	if h.Cap != nil {
		spec = h.Cap.Around(spec)
	}
	h.Process, err = process.Start(spec)
	h.launched.Store(h.Process)
	return err
}

// Launched is the newest process, or nil. Unlike the field, it may be read while another goroutine starts the host.
func (h *Host) Launched() *process.Process { return h.launched.Load() }

// Become names the program of the next start.
func (h *Host) Become(binary string) { h.spec.Binary = binary }

// Stop sends SIGTERM; the error says that the process did not end in time, or not with 0.
func (h *Host) Stop() error { return h.Process.Stop(process.Patient(stopLimit)) }

// AwaitReady waits until the host that serves this API is ready.
func (a Admin) AwaitReady(ctx context.Context, host *process.Process) error {
	return process.Await(ctx, startLimit, host.Name+" to be ready", func(ctx context.Context) (bool, string) {
		err := a.Ready(ctx)
		return err == nil, fmt.Sprint(err)
	}, host)
}
