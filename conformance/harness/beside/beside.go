// Package beside sends the same requests to a real etcd and the server under test, and reports different responses. Each judge
// supplies its requests, the fields that may differ, and the intended differences.
//
// Per-server values are arrays: etcd first, then the server under test.
package beside

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"conformance/harness/cluster"
	"conformance/harness/options"
	"conformance/harness/process"
)

// Names identify the two servers in reports.
var Names = [2]string{"etcd", "meridian"}

// Both does the same for each of the two servers at once.
func Both[T any](do func(side int) T) (results [2]T) {
	var group sync.WaitGroup
	for side := range results {
		group.Go(func() { results[side] = do(side) })
	}
	group.Wait()
	return results
}

// BothErr is Both for functions that return only an error.
func BothErr(do func(side int) error) error {
	failures := Both(func(side int) error {
		if err := do(side); err != nil {
			return fmt.Errorf("%s: %w", Names[side], err)
		}
		return nil
	})
	return errors.Join(failures[:]...)
}

// Programs are a real etcd and the judged server. They advertise the same URLs, so that the ids that follow from them
// agree.
func Programs(judged string) [2]cluster.ServerOptions {
	return [2]cluster.ServerOptions{{Binary: options.Tool("etcd"), SameIdentity: true}, {Binary: judged, SameIdentity: true}}
}

// Servers are a running etcd and the judged server.
type Servers [2]*cluster.Server

// Start runs fresh servers; the arguments are for both.
func Start(programs [2]cluster.ServerOptions, args ...string) (Servers, error) {
	var servers Servers
	start := func(side int, more ...string) (err error) {
		program := programs[side]
		program.Args = slices.Concat(args, program.Args, more)
		if servers[side], err = cluster.StartServer(program); err != nil {
			return err
		}
		return AwaitVersion(servers[side], "3.7.0")
	}

	var err error
	if options.InAccount() {
		// An account's member id follows from a number that the service draws, so etcd can start only afterwards.
		if err = start(1); err == nil {
			err = start(0, servers[1].Twin()...)
		}
	} else {
		err = BothErr(func(side int) error { return start(side) })
	}
	if err != nil {
		servers.Remove()
	}
	return servers, err
}

// Remove kills the servers and deletes their data.
func (s Servers) Remove() {
	for _, server := range s {
		if server != nil {
			server.Remove()
		}
	}
}

// Client opens an official client, of a user if there is a name.
func Client(server *cluster.Server, name, password string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{server.Endpoint}, Username: name, Password: password,
		DialTimeout: 10 * time.Second, Logger: zap.NewNop()})
}

// AwaitVersion waits for a storage version. etcd begins to serve at 3.5.0 and raises it soon after; a downgrade lowers
// it.
func AwaitVersion(server *cluster.Server, version string) error {
	conn, err := server.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	return process.Await(context.Background(), 30*time.Second, "storage version "+version,
		func(ctx context.Context) (bool, string) {
			response, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
			return response.GetStorageVersion() == version, fmt.Sprint(response.GetStorageVersion(), err)
		}, server.Process())
}
