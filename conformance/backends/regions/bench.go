package regions

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/options"
)

// far is the region without the database.
const far = "far"

// part is a set of figures that can be measured by itself.
type part struct {
	name    string
	measure func(*trial)
	// mostlyWaits tells that the part leaves the processor idle, so that all its trials can run at the same time.
	mostlyWaits bool
}

var parts = []part{
	{"requests", (*trial).requests, false},
	{"spread", (*trial).spread, true},
	{"heal", (*trial).heal, true},
	{"join", (*trial).join, false},
	{"leader", (*trial).leadership, true},
	{"bytes", (*trial).bytes, true},
	{"observer", (*trial).observer, false},
}

// sizes say how much is measured.
type sizes struct {
	// samples is the number of requests of a kind, and rounds that of cuts and joins.
	samples, rounds int
	// lasts is the length of a measurement of throughput.
	lasts time.Duration
}

// trial is one part, measured on Meridian or on etcd at one distance.
type trial struct {
	*stage
	sizes
	column column
	table  *table
}

// Bench is the area regions-bench. A missed goal is printed, and is no failure.
func Bench(ctx context.Context) error {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	var size sizes
	chosen := flag.String("parts", strings.Join(names, ","), "the parts to measure")
	distances := flag.String("round-trips", "70ms,200ms", "the round trips between the two regions")
	flag.IntVar(&size.samples, "samples", 21, "how many requests of each kind")
	flag.IntVar(&size.rounds, "rounds", 5, "heal, join: how many cuts of each kind, and how many members")
	flag.DurationVar(&size.lasts, "lasts", 3*time.Second, "observer: the length of one measurement")
	common := options.Parse(map[string]string{"round-trips": "70ms", "samples": "7", "rounds": "1", "lasts": "1s"})

	results := &table{}
	for text := range strings.SplitSeq(*distances, ",") {
		roundTrip, err := time.ParseDuration(text)
		if err != nil || roundTrip <= 0 {
			return fmt.Errorf("-round-trips: %q is no round trip such as 70ms", text)
		}
		results.columns = append(results.columns, column{meridian, roundTrip}, column{etcd, roundTrip})
	}

	var failures []error
	for name := range strings.SplitSeq(*chosen, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return fmt.Errorf("there is no part %q, only %s", name, strings.Join(names, ", "))
		}
		if ctx.Err() != nil {
			break
		}
		began := time.Now()
		failures = append(failures, parts[i].run(ctx, common.Meridian, size, results))
		fmt.Printf("%s took %.0f s\n", name, time.Since(began).Seconds())
	}
	fmt.Print("\n", results)
	return errors.Join(failures...)
}

// run measures the part for each column of the table, each time with a cluster and a network of its own.
func (p part) run(ctx context.Context, binary string, size sizes, results *table) error {
	binaries := map[system]string{meridian: binary, etcd: options.Tool("etcd")}
	failures := make([]error, len(results.columns))
	var trials sync.WaitGroup
	for i, c := range results.columns {
		trials.Go(func() {
			err := onStage(ctx, binaries[c.system], c.roundTrip, func(s *stage) { p.measure(&trial{s, size, c, results}) })
			if err != nil {
				failures[i] = fmt.Errorf("%s, %v: %w", p.name, c, err)
			}
		})
		if !p.mostlyWaits {
			trials.Wait()
		}
	}
	trials.Wait()
	return errors.Join(failures...)
}

// settling is the time in which members measure their distances and tell one another.
const settling = 4 * time.Second

// startThree starts two members at home, of which the first leads, and a far one with arguments of its own.
func (t *trial) startThree(farArgs ...string) (leader, distant *cluster.Member) {
	if t.column.system == meridian {
		t.startPostgres(server{"pg1", home}, server{"pg2", home})
	}
	leader = t.add(home)
	t.add(home)
	distant = t.add(far, farArgs...)
	t.start()
	t.pause(settling)
	return leader, distant
}

// addLater prepares another far member for the running cluster. Meridian's adds itself, and etcd's has to be announced.
func (t *trial) addLater(through client) *cluster.Member {
	m := t.add(far, "--initial-cluster-state=existing")
	m.Add(t.initialCluster())
	if t.isEtcd() {
		must.Get(pb.NewClusterClient(through.conn).MemberAdd(t.ctx, &pb.MemberAddRequest{PeerURLs: []string{t.peerURLs[m]}}))
		// The newcomer asks any member for the list, and ends if that one has not applied the change yet.
		for _, other := range t.members.Others(m) {
			must.Do(t.connect(other).get(t.ctx))
		}
	}
	return m
}

// client asks one member, from that member's region.
type client struct {
	pb.KVClient
	conn *grpc.ClientConn
}

func (t *trial) connect(m *cluster.Member) client {
	conn := must.Get(m.Dial())
	t.atEnd(func() { conn.Close() })
	return client{pb.NewKVClient(conn), conn}
}

var smallValue = make([]byte, 512)

func (c client) put(ctx context.Context) error {
	_, err := c.Put(ctx, &pb.PutRequest{Key: []byte("key"), Value: smallValue})
	return err
}

func (c client) get(ctx context.Context) error {
	_, err := c.Range(ctx, &pb.RangeRequest{Key: []byte("key")})
	return err
}

func (t *trial) note(r row, value float64) { t.table.set(r, t.column, value) }

// noteRoundTrips notes the median of some times.
func (t *trial) noteRoundTrips(figure string, goal float64, times []time.Duration) {
	t.note(row{figure, "round trips", goal}, float64(median(times))/float64(t.column.roundTrip))
}

func median(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}
