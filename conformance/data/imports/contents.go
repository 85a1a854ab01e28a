package imports

import (
	"crypto/tls"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"conformance/harness/hosts"
	"conformance/harness/must"
)

const (
	pageSize = 10_000
	// longTTL is the time to live, in seconds, of a lease that outlasts every run.
	longTTL = 7200
)

// connect opens a client for the rest of the stage.
func (s *stage) connect(config *tls.Config, endpoints ...string) *clientv3.Client {
	client := must.Get(hosts.Connect(endpoints, config))
	s.atEnd(func() { client.Close() })
	return client
}

// revision is the newest one of a store, as a client that may read the key sees it.
func (s *stage) revision(c *clientv3.Client, key string) int64 {
	return must.Get(c.Get(s.ctx, key)).Header.Revision
}

// list reads all keys with a prefix, which must not change meanwhile. With the empty prefix, it reads the whole store.
func (s *stage) list(c *clientv3.Client, prefix string) (all []*mvccpb.KeyValue) {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix))
	for from := max(prefix, "\x00"); ; {
		page := must.Get(c.Get(s.ctx, from, end, clientv3.WithLimit(pageSize)))
		all = append(all, page.Kvs...)
		if !page.More {
			return all
		}
		from = string(all[len(all)-1].Key) + "\x00"
	}
}

// change makes a history of every kind below a prefix: keys that are new, overwritten and deleted, a transaction, and a lease with
// keys. It ends with a put. Each round has a name of its own, and changes some keys of the earlier ones.
func (s *stage) change(c *clientv3.Client, prefix, round string) {
	key := func(n int) string { return fmt.Sprintf("%s%s/%02d", prefix, round, n) }
	for n := range 20 {
		must.Get(c.Put(s.ctx, key(n), strings.Repeat(round, 10*n)))
		must.Get(c.Put(s.ctx, fmt.Sprintf("%sshared/%d", prefix, n%4), key(n)))
	}
	must.Get(c.Delete(s.ctx, key(3), clientv3.WithRange(key(6))))
	must.Get(c.Txn(s.ctx).Then(clientv3.OpPut(key(4), "again"), clientv3.OpDelete(key(7)), clientv3.OpPut(key(1), "both")).Commit())

	lease := must.Get(c.Grant(s.ctx, longTTL)).ID
	must.Get(c.Put(s.ctx, key(20), "leased", clientv3.WithLease(lease)))
	must.Get(c.Put(s.ctx, key(21), "leased", clientv3.WithLease(lease)))
}

// facts are what a client can learn from a store, as sentences, so that two stores can be compared and the difference be read.
type facts []string

func (f *facts) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

// keyFacts describes the keys with a prefix, and their leases.
func (s *stage) keyFacts(c *clientv3.Client, prefix string) (f facts) {
	for _, kv := range s.list(c, prefix) {
		f.add("%s", describe(kv))
		if kv.Lease != 0 {
			f.add("the lease of %q was granted for %d s", kv.Key, must.Get(c.TimeToLive(s.ctx, clientv3.LeaseID(kv.Lease))).GrantedTTL)
		}
	}
	return f
}

// leaseFacts describes all leases of a store, also those without keys.
func (s *stage) leaseFacts(c *clientv3.Client) (f facts) {
	for _, listed := range must.Get(c.Leases(s.ctx)).Leases {
		lease := must.Get(c.TimeToLive(s.ctx, listed.ID, clientv3.WithAttachedKeys()))
		slices.SortFunc(lease.Keys, slices.Compare)
		f.add("lease %x was granted for %d s, and has the keys %q", lease.ID, lease.GrantedTTL, lease.Keys)
	}
	return f
}

func describe(kv *mvccpb.KeyValue) string {
	return fmt.Sprintf("%q has the checksum %08x, version %d, revisions %d and %d, lease %x", kv.Key, crc32.ChecksumIEEE(kv.Value),
		kv.Version, kv.CreateRevision, kv.ModRevision, kv.Lease)
}

// same is an error unless two sets of facts are equal, in any order. It is also one if nothing was expected, which proves nothing.
func same(what string, want, got facts) error {
	surplus := map[string]int{}
	for _, fact := range got {
		surplus[fact]++
	}
	for _, fact := range want {
		surplus[fact]--
	}

	var wrong []string
	for fact, count := range surplus {
		if count < 0 {
			wrong = append(wrong, fact+": missing")
		} else if count > 0 {
			wrong = append(wrong, fact+": not expected")
		}
	}
	if len(wrong) > 0 {
		slices.Sort(wrong)
		return fmt.Errorf("%s: %d differences, the first:\n%s", what, len(wrong), strings.Join(wrong[:min(len(wrong), 10)], "\n"))
	}
	return expect(len(want) > 0, "%s: there is nothing to compare", what)
}
