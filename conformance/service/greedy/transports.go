package greedy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// mostConnections leaves file descriptors for the judge's other clients.
const mostConnections = 4000

func connections(ctx context.Context, g *growth) {
	g.upTo(ctx, 16, mostConnections, func(n int) error {
		conn, err := g.dial()
		if err != nil {
			return err
		}
		if _, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: g.key(n, 0)}); err != nil {
			conn.Close()
			return err
		}
		g.background.Go(func() {
			<-ctx.Done()
			conn.Close()
		})
		return nil
	})
}

// gateway sends hundreds of large puts in JSON at a time, by HTTP/1.1 or HTTP/2.
func gateway(ctx context.Context, g *growth) {
	const workers = 400
	transport := &http.Transport{TLSClientConfig: g.tenant.Config.Clone(), MaxIdleConnsPerHost: workers,
		ForceAttemptHTTP2: g.random.IntN(2) == 0}
	defer transport.CloseIdleConnections()
	// Bytes always have a form in JSON.
	body, _ := json.Marshal(map[string][]byte{"key": g.key(0, 0), "value": g.noise[:g.between(256*kiB, miB)]})

	g.awaitFlood(ctx)
	g.repeat(ctx, workers, func(int) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+g.endpoint+"/v3/kv/put", bytes.NewReader(body))
		if err != nil {
			return err
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		text, err := io.ReadAll(response.Body)
		if response.StatusCode == http.StatusOK {
			return err
		}
		return errors.Join(fmt.Errorf("%s: %s", http.StatusText(response.StatusCode), text), err)
	})
}
