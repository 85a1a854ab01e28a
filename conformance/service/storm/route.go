package storm

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc/stats"

	"conformance/harness/hosts"
)

// route collects the hosts to which one call was sent. There are several if etcd's client has repeated it, as it does with a read,
// and none if the client had no connection or is that of an API server.
type route struct {
	mu    sync.Mutex
	hosts []string
}

type routeKey struct{}

// withRoute returns the context for a call whose route a routeTracer shall record.
func withRoute(ctx context.Context) (context.Context, *route) {
	r := &route{}
	return context.WithValue(ctx, routeKey{}, r), r
}

func (r *route) add(host string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hosts = append(r.hosts, host)
}

func (r *route) entrances() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.hosts)
}

// routeTracer observes a gRPC client, and has no influence on which host that chooses.
type routeTracer struct{ service *hosts.Service }

func (t routeTracer) HandleRPC(ctx context.Context, event stats.RPCStats) {
	header, isHeader := event.(*stats.OutHeader)
	r, isTraced := ctx.Value(routeKey{}).(*route)
	if !isHeader || !isTraced {
		return
	}

	for _, h := range t.service.Hosts {
		if h.Endpoint == header.RemoteAddr.String() {
			r.add(h.Name)
		}
	}
}

func (routeTracer) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (routeTracer) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (routeTracer) HandleConn(context.Context, stats.ConnStats)                       {}
