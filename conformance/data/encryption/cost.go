package encryption

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
)

// Cost is the area bench-encryption: the server's CPU time per put on a file journal, without and with encryption.
func Cost(ctx context.Context) (err error) {
	defer must.Return(&err)
	pairs := flag.Int("pairs", 21, "pairs of runs for each load, in alternating order")
	puts := flag.Int("puts", 12_800, "puts in a run of 64 clients; one client makes a tenth")
	binary := options.Parse(map[string]string{"pairs": "3", "puts": "640"}).Meridian
	for _, l := range []load{{1, 256, *puts / 10}, {64, 256, *puts}, {64, 4096, *puts}} {
		var base, extra []float64
		for pair := range *pairs {
			first := pair%2 == 0
			cpu := map[bool]float64{first: l.measure(ctx, binary, first), !first: l.measure(ctx, binary, !first)}
			base, extra = append(base, cpu[false]), append(extra, 100*(cpu[true]/cpu[false]-1))
		}
		slices.Sort(base)
		slices.Sort(extra)
		n := len(extra)
		fmt.Printf("%2d clients, %4d bytes: %.1f µs per put in clear text; encrypted %+.1f %% (median of %d pairs; quartiles %+.1f, %+.1f)\n",
			l.clients, l.size, base[n/2], extra[n/2], n, extra[n/4], extra[3*n/4])
	}
	return nil
}

type load struct{ clients, size, puts int }

// measure returns the microseconds of CPU per put on a new server.
func (l load) measure(ctx context.Context, binary string, encrypted bool) float64 {
	server := must.Get(cluster.NewServer(cluster.ServerOptions{Binary: binary, Dir: must.Get(os.MkdirTemp("", "bench-"))}))
	if encrypted {
		server.Add(configure(server.Dir, fileKey))
	}
	must.Do(server.Restart())
	defer server.Remove()
	conn := must.Get(server.Dial())
	defer conn.Close()
	kv, value, before := pb.NewKVClient(conn), make([]byte, l.size), server.Usage().CPU
	var clients errgroup.Group
	for client := range l.clients {
		clients.Go(func() (err error) {
			for i := client; i < l.puts && err == nil; i += l.clients {
				_, err = kv.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "/key/", i), Value: value})
			}
			return err
		})
	}
	must.Do(clients.Wait())
	return float64((server.Usage().CPU - before).Microseconds()) / float64(l.puts)
}
