package imports

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"conformance/harness/must"
)

const (
	megabyte = 1_000_000
	// No API server reads the keys with this prefix.
	bulkPrefix = "/bulk/"
	// A transaction has half a megabyte, in fewer operations than the 128 that etcd allows.
	valueSize   = 4000
	batchValues = 125
	loaders     = 4
)

// bulk is the data that gives the store its size. It remembers the last value of each transaction.
type bulk []sample

type sample struct {
	key      string
	checksum uint32
	revision int64
}

// load fills a store with values that cannot be compressed.
func (s *stage) load(c *clientv3.Client) bulk {
	loaded := make(bulk, s.megabytes*megabyte/(valueSize*batchValues))
	began := time.Now()
	var done atomic.Int64
	group, ctx := errgroup.WithContext(s.ctx)
	group.SetLimit(loaders)
	for batch := range loaded {
		group.Go(func() error {
			var seed [32]byte
			copy(seed[:], fmt.Sprint(batch, s.Seed))
			random := rand.NewChaCha8(seed)

			var key string
			var puts []clientv3.Op
			value := make([]byte, valueSize)
			for n := range batchValues {
				key = fmt.Sprintf("%s%06d/%03d", bulkPrefix, batch, n)
				// It never fails.
				_, _ = random.Read(value)
				puts = append(puts, clientv3.OpPut(key, string(value)))
			}
			response, err := c.Txn(ctx).Then(puts...).Commit()
			if err != nil {
				return err
			}
			loaded[batch] = sample{key, crc32.ChecksumIEEE(value), response.Header.Revision}

			if bytes := done.Add(valueSize * batchValues); bytes%(100*megabyte) == 0 || bytes == int64(s.megabytes)*megabyte {
				s.say("loaded %d of %d MB in %.0f s", bytes/megabyte, s.megabytes, time.Since(began).Seconds())
			}
			return nil
		})
	}
	must.Do(group.Wait())
	return loaded
}

// check counts the keys and reads the samples. To read all values would take as long as the import, which has compared hashes.
func (b bulk) check(s *stage, c *clientv3.Client) (err error) {
	defer must.Return(&err)
	count := must.Get(c.Get(s.ctx, bulkPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly())).Count
	must.Do(expect(count == int64(len(b))*batchValues, "%d of %d loaded keys are there", count, len(b)*batchValues))
	for _, want := range b {
		kvs := must.Get(c.Get(s.ctx, want.key)).Kvs
		must.Do(expect(len(kvs) == 1 && want == sample{want.key, crc32.ChecksumIEEE(kvs[0].Value), kvs[0].ModRevision},
			"%s is not as it was loaded", want.key))
	}
	return nil
}
