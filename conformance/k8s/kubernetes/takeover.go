package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/process"
)

const (
	managerName   = "kube-controller-manager"
	schedulerName = "kube-scheduler"
)

// processOf is the present process of a component.
func (r *run) processOf(name string) *process.Process {
	index := slices.IndexFunc(r.components, func(c *component) bool { return c.name == name })
	return r.components[index].current.Load()
}

// checkTakeover calls rollBack, which must bring the absent key back, and checks that the leaders had ended by themselves when the
// key appeared.
func (r *run) checkTakeover(key string, leaders []*process.Process, rollBack func()) {
	for _, leader := range leaders {
		r.check(leader.Alive(), leader.Name+" runs before the rollback", "%s", leader.Failure())
	}

	connection := r.dial()
	defer connection.Close()
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	verdict := make(chan error, 1)
	go func() { verdict <- endedBefore(ctx, pb.NewKVClient(connection), key, leaders) }()

	rollBack()

	limit := time.AfterFunc(process.Patient(time.Minute), cancel)
	defer limit.Stop()
	err := <-verdict
	r.check(err == nil, "the leaders have ended before the store goes back", "%d of them, %v", len(leaders), err)
}

// endedBefore waits for the key, and names the leaders that still run then. It looks at them after the read, so a slow machine
// cannot make it blame one that had ended in time.
func endedBefore(ctx context.Context, store pb.KVClient, key string, leaders []*process.Process) error {
	for ; ctx.Err() == nil; process.Pause(ctx, 20*time.Millisecond) {
		// A read may fail while the store changes its state.
		found, err := store.Range(ctx, &pb.RangeRequest{Key: []byte(key), CountOnly: true})
		if err != nil || found.Count == 0 {
			continue
		}

		var running error
		for _, leader := range leaders {
			if leader.Failure() == "" {
				running = errors.Join(running, fmt.Errorf("%s still runs", leader.Name))
			}
		}
		return running
	}
	return fmt.Errorf("%s has not come back", key)
}
