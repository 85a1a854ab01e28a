package sick

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"conformance/harness/cluster"
	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// ServiceOptions say how the hosts run.
type ServiceOptions struct {
	Binary   string
	Database *hosts.Database
	// Dir holds the logs and the images of the disks.
	Dir string
	// Disk is the size of each host's.
	Disk options.Size
	// Caps are those of the three hosts, or nil.
	Caps []*process.Cap
	// Args are added to every host's.
	Args []string
}

// Service is three hosts, each with a disk of its own, and with proxies on its ways to the database and from the other hosts. It
// needs cluster.OwnNamespaces.
type Service struct {
	*hosts.Service
	// Machines are in the order of Hosts.
	Machines []*Machine
	proxies  []*cluster.Proxy

	mu sync.Mutex
	// owners names the host of each socket, as of the last search.
	owners map[process.Socket]string
	// searchedAt is when that search began.
	searchedAt   time.Time
	looksUpApart bool
}

// HostCount is the number of hosts of a Service.
const HostCount = 3

// StartService returns when all hosts are ready. On an error nothing is left.
func StartService(ctx context.Context, options ServiceOptions) (*Service, error) {
	s := &Service{}
	if err := must.Try(func() { s.start(ctx, options) }); err != nil {
		return nil, errors.Join(err, s.Remove())
	}
	return s, nil
}

func (s *Service) start(ctx context.Context, options ServiceOptions) {
	toDatabase, fromPeers := map[string]*cluster.Proxy{}, map[string]*cluster.Proxy{}
	s.Service = must.Get(hosts.New(hosts.Options{Binary: options.Binary, Dir: options.Dir, Args: options.Args,
		Journal: func(host string) string {
			toDatabase[host] = s.keep(must.Get(cluster.NewProxy(options.Database.Address())))
			return hosts.JournalAt(toDatabase[host].Address(), host)
		},
		Advertise: func(host, listener string) string {
			fromPeers[host] = s.keep(must.Get(cluster.NewProxyWithCallers(listener, s.callerOf)))
			return fromPeers[host].Address()
		}}))

	for i := range HostCount {
		h := must.Get(s.Add())
		if options.Caps != nil {
			h.Cap = options.Caps[i]
		}
		s.Machines = append(s.Machines, &Machine{Name: h.Name, Endpoint: h.Endpoint, Process: h.Launched, Launch: h.Launch,
			disk:        must.Get(cluster.MountVolume(ctx, h.Data, int64(options.Disk))),
			cutDatabase: func(how cluster.Cut) { toDatabase[h.Name].Set(how) },
			cutPeers:    fromPeers[h.Name].Set})
	}
	must.Do(s.StartAll(ctx))
}

func (s *Service) keep(proxy *cluster.Proxy) *cluster.Proxy {
	s.proxies = append(s.proxies, proxy)
	return proxy
}

// LookUpApart keeps the links that a partition does not cut from waiting while a proxy finds the host behind a connection.
// It also spares a search for each connection that was given up while it waited, which would make the next ones wait longer still.
func (s *Service) LookUpApart() {
	for _, proxy := range s.proxies {
		proxy.LookUpApart()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.looksUpApart = true
}

// AwaitProxies returns when each proxy of the hosts has been ready to pass bytes, also those of a new connection.
func (s *Service) AwaitProxies() {
	for _, proxy := range s.proxies {
		proxy.AwaitFlow()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
}

// callerOf names the host that has made a connection. A partition asks that of hundreds at once, so one search of the hosts' open
// files serves all that it has found.
func (s *Service) callerOf(accepted net.Conn) string {
	socket, foundAt := process.CallerOf(accepted), time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	isClosed := socket == "" || s.looksUpApart && s.searchedAt.After(foundAt)
	if name, isKnown := s.owners[socket]; isKnown || isClosed {
		return name
	}

	s.searchedAt = time.Now()
	s.owners = map[process.Socket]string{}
	for _, h := range s.Hosts {
		for _, open := range h.Launched().Sockets() {
			s.owners[open] = h.Name
		}
	}
	return s.owners[socket]
}

// Settle waits until all hosts are ready and up, and each of the named accounts runs where it belongs. It returns those.
func (s *Service) Settle(ctx context.Context, names []string) (accounts []hosts.Status, err error) {
	err = process.Await(ctx, 30*time.Second, "the service to settle", func(ctx context.Context) (bool, string) {
		for _, h := range s.Hosts {
			if err := errors.Join(h.Admin.Ready(ctx), h.Admin.AllUp(ctx)); err != nil {
				return false, fmt.Sprint(h.Name, ": ", err)
			}
		}
		all, err := s.Admin().List(ctx)
		accounts = slices.DeleteFunc(all, func(status hosts.Status) bool { return !slices.Contains(names, status.Name) })
		isUnsettled := slices.ContainsFunc(accounts, func(status hosts.Status) bool { return !status.IsSettled() })
		return err == nil && len(accounts) == len(names) && !isUnsettled, fmt.Sprint(accounts, err)
	})
	return accounts, err
}

// Remove ends the hosts, and deletes their disks.
func (s *Service) Remove() error {
	err := removeMachines(s.Machines)
	for _, proxy := range s.proxies {
		proxy.Close()
	}
	if s.Service != nil {
		s.Service.Remove()
	}
	return err
}

// removeMachines thaws each disk first, because a process that waits for it cannot be killed.
func removeMachines(machines []*Machine) (err error) {
	for _, m := range machines {
		err = errors.Join(err, m.disk.Thaw())
		m.Process().Kill()
		err = errors.Join(err, m.disk.Remove())
	}
	return err
}
