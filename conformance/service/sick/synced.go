package sick

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"conformance/harness/must"
)

// loseEachHost kills one host after the other, under clients that take their endpoints from MemberList.
func (r *run) loseEachHost() {
	var clients []*clientv3.Client
	for _, name := range r.names {
		client := must.Get(clientv3.New(clientv3.Config{Endpoints: r.service.Endpoints(), TLS: r.configs[name],
			AutoSyncInterval: time.Second, Logger: zap.NewNop()}))
		defer client.Close()
		clients = append(clients, client)
	}

	for _, m := range r.service.Machines {
		must.Do(must.Each(clients, len(clients), func(client *clientv3.Client) {
			must.Get(write(r.ctx, client, "synced", startLimit))
			ctx, cancel := context.WithTimeout(r.ctx, startLimit)
			defer cancel()
			must.Do(client.Sync(ctx))
		}))

		m.Process().Kill()
		killed := time.Now()
		err := must.Each(clients, len(clients), func(client *clientv3.Client) { must.Get(write(r.ctx, client, "synced", r.limit)) })
		took := time.Since(killed)
		must.Do(m.Launch())
		if err != nil {
			must.Do(fmt.Errorf("without %s: %w", m.Name, err))
		}

		fmt.Printf("  without %s, all are served again in %.1f s\n", m.Name, took.Seconds())
		must.Get(r.service.Settle(r.ctx, r.names))
	}
}
