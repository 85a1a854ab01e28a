package bench

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"bench/objects"
	"conformance/backends/cosmos"
	"conformance/harness/cluster"
)

// OnCosmos is the area bench-cosmos: three members of Meridian on an emulated account of Azure Cosmos DB that is some
// milliseconds away, beside clients that only create items. Request units are the documented prices
// (conformance/backends/cosmos/charge.go), not a bill, and the time that the service itself takes for a write is not in the
// figures.
func OnCosmos(ctx context.Context) error {
	delay := flag.Duration("delay", cosmosDelay, "the time to the service and back")
	o := Parse(3, 5*time.Second, nil)
	start := func(ctx context.Context, target string) (*System, error) {
		return o.startOnCosmos(ctx, target, *delay, cluster.Options{})
	}
	_, err := Benchmark[*System]{Options: o, Targets: []string{"create", "meridian"}, Suites: []suite{
		{Targets: []string{"create"}, Start: start, Scenarios: puts},
		{Targets: []string{"meridian"}, Start: start, Scenarios: slices.Concat(requests, []scenario{
			{Name: "100 Kubernetes nodes", Run: heartbeats(100)},
			{Name: "1,000 Kubernetes nodes", Run: heartbeats(1000)},
		})},
	}}.Run(ctx)
	return err
}

// cosmosDelay is the time to an account in the same region and back.
const cosmosDelay = 5 * time.Millisecond

// startOnCosmos starts a new account, and members on it or clients without any.
func (o Options) startOnCosmos(ctx context.Context, target string, delay time.Duration, members cluster.Options) (*System, error) {
	dir, err := os.MkdirTemp("", "bench-")
	if err != nil {
		return nil, err
	}
	account, err := cosmos.Start(cosmos.Options{Delay: delay}, dir)
	if err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	stop := func() {
		account.Stop()
		os.RemoveAll(dir)
	}

	s := &System{Options: o, stop: func() {}}
	members.Binary, members.Journal = o.Binary(target), account.Journal("")
	if err = account.Init(ctx, members.Binary); err == nil && target == "create" {
		s.bare, err = createItems(account)
	} else if err == nil {
		s, err = o.startCluster(ctx, members)
	}
	if err != nil {
		stop()
		return nil, err
	}
	s.alsoStop(stop)

	s.storage = func(context.Context) ([]Figure, error) {
		counts := account.Counts()
		requests, charge := cosmos.Sum(counts, "")
		// Metadata requests have a separate budget of request units: https://learn.microsoft.com/azure/cosmos-db/concepts-limits
		others, free := cosmos.Sum(counts, "metadata")
		asked := Figure{"account", "requests", float64(requests - others)}
		sent := Figure{sentToBackend, "B", 0}
		for _, count := range counts {
			sent.Value += float64(count.Sent)
		}
		return []Figure{asked, sent, {requestUnits, "RU", charge - free}}, nil
	}
	return s, nil
}

// createItems is a client that creates an item of the size that a put's has, on connections that stay open.
func createItems(account *cosmos.Service) (func(context.Context) error, error) {
	const container, partition = "dbs/EtcdDB/colls/EtcdData", `["bare"]`
	key, err := os.ReadFile(account.KeyFile)
	var created atomic.Int64
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	return func(ctx context.Context) error {
		item := fmt.Sprintf(`{"id":"bare-%d","pk":"bare","b":"%s"}`, created.Add(1), bytes.Repeat([]byte("b"), 512))
		items := account.Regions()[0].URL() + container + "/docs"
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, items, strings.NewReader(item))
		if err != nil {
			return err
		}
		date := time.Now().UTC().Format(http.TimeFormat)
		signature := cosmos.Sign(strings.TrimSpace(string(key)), http.MethodPost, "docs", container, date)
		for name, value := range map[string]string{
			"Authorization": url.QueryEscape("type=master&ver=1.0&sig=" + signature),
			"Content-Type":  "application/json", "Prefer": "return=minimal",
			"x-ms-date": date, "x-ms-documentdb-partitionkey": partition, "x-ms-version": "2018-12-31",
		} {
			request.Header.Set(name, value)
		}
		reply, err := client.Do(request)
		if err != nil {
			return err
		}
		defer reply.Body.Close()
		// Only a body that was read to its end lets the connection be used again.
		body, err := io.ReadAll(reply.Body)
		if err == nil && reply.StatusCode != http.StatusCreated {
			err = fmt.Errorf("the account answers a create with %s: %s", reply.Status, body)
		}
		return err
	}, err
}

// heartbeats are those of a Kubernetes cluster,
// https://kubernetes.io/docs/concepts/architecture/nodes/#node-heartbeats: every ten seconds each node renews its lease,
// and every thirtieth time it also reports its status.
func heartbeats(nodes int) run {
	return func(ctx context.Context, s *System) []Figure {
		return s.cost(ctx, "s", func() float64 {
			beats := Drive{Clients: 64, Rate: float64(nodes) / 10, Lasts: unused * s.Each}
			result := s.drive(ctx, beats, func(s *System, ctx context.Context, r Request) error {
				lease := objects.Lease(r.Number % nodes)
				err := s.writeGuarded(ctx, r.Conn, lease.Key, lease.Value(time.Now()))
				if err == nil && r.Number%30 == 0 {
					node := objects.Node(r.Number / 30 % nodes)
					err = s.writeGuarded(ctx, r.Conn, node.Key, node.Value(time.Now()))
				}
				return err
			})
			return result.Took.Seconds()
		})
	}
}
