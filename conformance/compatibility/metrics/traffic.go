package metrics

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/process"
)

// traffic sends every kind of request, then calls look while the client and its watch are still
// open, because servers notice a disconnect at different times.
func traffic(server *cluster.Server, look func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), process.Patient(time.Minute))
	defer cancel()
	client, err := beside.Client(server, "", "")
	if err != nil {
		return err
	}
	defer client.Close()
	events := client.Watch(ctx, "key", clientv3.WithPrefix())
	lease, err := client.Grant(ctx, 60)
	if err != nil {
		return err
	}
	var ops []clientv3.Op
	for i := range 50 {
		key := fmt.Sprintf("key/%d", i)
		unwritten := []clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(key), "=", 0)}
		ops = append(ops, clientv3.OpTxn(unwritten,
			[]clientv3.Op{clientv3.OpPut(key, "value", clientv3.WithLease(lease.ID)), clientv3.OpGet(key)}, nil),
			clientv3.OpPut("another", key), clientv3.OpGet("key", clientv3.WithPrefix()))
	}
	for _, op := range append(ops, clientv3.OpDelete("another")) {
		if _, err := client.Do(ctx, op); err != nil {
			return err
		}
	}
	for seen := 0; seen < 50; {
		select {
		case response := <-events:
			seen += len(response.Events)
		case <-ctx.Done():
			return fmt.Errorf("the watch saw %d events", seen)
		}
	}
	_, renewed := client.KeepAliveOnce(ctx, lease.ID)
	_, revoked := client.Revoke(ctx, lease.ID)
	_, compacted := client.Compact(ctx, 20)
	_, hashed := client.HashKV(ctx, server.Endpoint, 0)
	_, defragmented := client.Defragment(ctx, server.Endpoint)
	if err := errors.Join(renewed, revoked, compacted, hashed, defragmented); err != nil {
		return err
	}
	if _, err = client.Get(ctx, "key", clientv3.WithRev(1)); err == nil {
		return errors.New("a compacted revision was read")
	}
	return look()
}
