package faults

import (
	"context"
	"time"

	"conformance/backends/objectstore"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// OnBucket injects the named faults, one after the other, into three members on a store.
func OnBucket(ctx context.Context, common options.Common, store *objectstore.Store, only string) error {
	return conduct(ctx, settings{binary: common.Meridian, seed: common.Seed, store: store, only: only, calm: time.Second})
}

var bucketFaults = []fault{
	proxyFault("delays of 200 ms", objectstore.Faults{Delay: 200 * time.Millisecond}),
	proxyFault("503", objectstore.Faults{Share: 0.2, Status: 503, Code: "SlowDown"}),
	proxyFault("429", objectstore.Faults{Share: 0.3, Status: 429}),
	proxyFault("409", objectstore.Faults{Share: 0.2, Status: 409, Code: "ConditionalRequestConflict"}),
	proxyFault("cut, with effect", objectstore.Faults{Share: 0.2, Late: time.Nanosecond}),
	proxyFault("cut, with a late effect", objectstore.Faults{Share: 0.2, Late: 2 * time.Second}),
	proxyFault("expired credentials", objectstore.Faults{Share: 1, Status: 400, Code: "ExpiredToken"}),
}

// proxyFault lasts three seconds, and at least until ten requests have failed.
func proxyFault(name string, faults objectstore.Faults) fault {
	return fault{name: "bucket: " + name, target: database, inject: func(i *injection) {
		i.affect(i.members.Members...)
		i.store.Failed.Store(0)
		i.store.SetFaults(faults)
		defer i.store.SetFaults(objectstore.Faults{})
		process.Pause(i.ctx, 3*time.Second)
		must.Do(process.Await(i.ctx, time.Minute, "requests to fail", func(context.Context) (bool, string) {
			return faults.Share == 0 || i.store.Failed.Load() >= 10, ""
		}))
		i.note("%d requests failed", i.store.Failed.Load())
	}}
}
