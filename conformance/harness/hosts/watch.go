package hosts

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/process"
)

// rewatchPause keeps a watch from spinning while there is no leader.
const rewatchPause = 100 * time.Millisecond

// Follow passes on every event below a prefix from a revision on, until ctx ends. As etcd advises, its watch requires a leader, and
// is opened again where it was if the store ends it for the lack of one. Any other end is the error.
func Follow(ctx context.Context, client *clientv3.Client, prefix string, from int64, see func(*clientv3.Event)) error {
	for {
		var cause error
		for response := range client.Watch(clientv3.WithRequireLeader(ctx), prefix, clientv3.WithPrefix(), clientv3.WithRev(from)) {
			cause = response.Err()
			for _, event := range response.Events {
				see(event)
				from = event.Kv.ModRevision + 1
			}
		}

		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(cause, rpctypes.ErrNoLeader) {
			return errors.Join(errors.New("the watch has ended"), cause)
		}
		process.Pause(ctx, rewatchPause)
	}
}
