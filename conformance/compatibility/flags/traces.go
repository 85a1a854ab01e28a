package flags

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/process"
)

const (
	parentTrace = "0af7651916cd43dd8448eb211c80319c"
	parentSpan  = "b7ad6b7169203331"
)

// spans is a collector built on OpenTelemetry's own message types. It reports the children of
// parentSpan.
type spans struct {
	collector.UnimplementedTraceServiceServer
	received chan string
}

func (s spans) Export(_ context.Context, request *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	for _, resource := range request.ResourceSpans {
		var service []string
		for _, attribute := range resource.Resource.Attributes {
			if attribute.Key == "service.name" || attribute.Key == "service.instance.id" {
				service = append(service, attribute.Key+"="+attribute.Value.GetStringValue())
			}
		}
		slices.Sort(service)
		for _, scope := range resource.ScopeSpans {
			for _, span := range scope.Spans {
				if span.Kind == trace.Span_SPAN_KIND_SERVER && fmt.Sprintf("%x", span.ParentSpanId) == parentSpan {
					s.received <- fmt.Sprintf("%s of %x, took time: %v, %s", span.Name, span.TraceId,
						span.EndTimeUnixNano > span.StartTimeUnixNano, strings.Join(service, " "))
				}
			}
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

// traces compares the server spans exported for one put with a sampled parent.
func (j judge) traces() error {
	var received [2]string
	err := beside.BothErr(func(side int) (err error) {
		received[side], err = exportedSpan(j.programs[side])
		return err
	})
	if err == nil {
		j.Compare("a trace", received[0], received[1])
	}
	return err
}

func exportedSpan(program cluster.ServerOptions) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	sink := spans{received: make(chan string, 16)}
	service := grpc.NewServer()
	collector.RegisterTraceServiceServer(service, sink)
	go service.Serve(listener)
	defer service.Stop()
	program.Args = []string{"--enable-distributed-tracing", "--distributed-tracing-instance-id=one",
		"--distributed-tracing-address=" + listener.Addr().String()}
	server, err := cluster.StartServer(program)
	if err != nil {
		return "", err
	}
	defer server.Remove()
	client, err := beside.Client(server, "", "")
	if err != nil {
		return "", err
	}
	defer client.Close()
	parent := fmt.Sprintf("00-%s-%s-01", parentTrace, parentSpan)
	if _, err := client.Put(metadata.AppendToOutgoingContext(context.Background(), "traceparent", parent), "k",
		"v"); err != nil {
		return "", err
	}
	select {
	case span := <-sink.received:
		return span, nil
	case <-time.After(process.Patient(20 * time.Second)):
		return "", errors.New("the collector received no span for the call")
	}
}
