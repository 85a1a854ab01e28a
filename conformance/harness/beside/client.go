package beside

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/cluster"
)

// Run asks the requests of a script of fresh servers, first of etcd, then of the judged one, and compares the
// responses. A request is
//
//	KV/Put key:"a"           a method and its message, in protobuf's text format
//	NAME: KV/Put key:"a"     a call that goes on while others are made
//	look NAME                what it was answered since, or that it waits
//	await NAME               its next response
//	cancel NAME              its end, as by a caller who gives up
//	POST /v3/kv/put {}       a request over HTTP
//	restart                  the server's end, in good order, and next start
//	storage version 3.6.0    waits for it
//
// {revision}, or another field's name, expands to that field's latest value in a response, {lease1} to the first lease id that
// the server chose, in hexadecimal, and {x*9} to nine times x. The token from Auth/Authenticate is sent with all later calls.
func (r *Report) Run(programs [2]cluster.ServerOptions, script Script) error {
	servers, err := Start(programs, script.Settings...)
	if err != nil {
		return err
	}
	defer servers.Remove()
	return r.Ask(servers, script)
}

// Ask is Run for servers that are there.
func (r *Report) Ask(servers Servers, script Script) (err error) {
	var clients [2]*client
	for i, server := range servers {
		if clients[i], err = connect(server); err != nil {
			return err
		}
		defer clients[i].close()
	}
	for _, request := range script.Requests {
		var responses [2]string
		for i, client := range clients {
			if responses[i], err = client.ask(request, responses[0]); err != nil {
				return fmt.Errorf("%s, %s: %.300s: %w", script.Name, Names[i], request.Line, err)
			}
		}
		r.Compare(script.Name+": "+request.Line, responses[0], responses[1])
	}
	return nil
}

// client asks one server.
type client struct {
	server *cluster.Server
	conn   *grpc.ClientConn
	calls  map[string]*call
	// said are the fields of responses, by name.
	said map[string]string
	// leases are those that the server chose, in hexadecimal, in the order in which they were seen.
	leases []string
}

// call is a gRPC call of any kind.
type call struct {
	cancel  context.CancelFunc
	request proto.Message
	results chan result
}

type result struct {
	response proto.Message
	err      error
}

const (
	responseLimit = 2 * time.Minute
	// quiet is after how long a call counts as one that waits, and settle how long a call that was given up may take to
	// be undone.
	quiet  = 200 * time.Millisecond
	settle = 300 * time.Millisecond
)

func connect(server *cluster.Server) (*client, error) {
	conn, err := server.Dial()
	return &client{server: server, conn: conn, calls: map[string]*call{}, said: map[string]string{}}, err
}

func (c *client) close() {
	for _, call := range c.calls {
		call.cancel()
	}
	c.conn.Close()
}

var (
	repeated = regexp.MustCompile(`\{([^{}*]+)\*(\d+)\}`)
	calling  = regexp.MustCompile(`^(?:([^/"]+): )?(\w+/\w+) ?(.*)$`)
)

// ask sends a request and gives the response as text; etcd is the one that etcd gave, if it is not etcd that is asked.
func (c *client) ask(request Request, etcd string) (string, error) {
	line := c.fill(request.Line)
	if match := calling.FindStringSubmatch(line); match != nil {
		if err := c.begin(match[1], match[2], match[3]); err != nil {
			return "", err
		}
		if match[1] != "" {
			return c.next(match[1], quiet)
		}
		defer delete(c.calls, "")
		defer c.calls[""].cancel()
		return c.next("", responseLimit)
	}
	word, rest, _ := strings.Cut(line, " ")
	switch word {
	case "look":
		return c.next(rest, quiet)
	case "await":
		return c.next(rest, responseLimit)
	case "cancel":
		c.calls[rest].cancel()
		defer time.Sleep(settle)
		return c.next(rest, responseLimit)
	case "restart":
		return "", c.restart()
	case "storage":
		return "", AwaitVersion(c.server, strings.TrimPrefix(rest, "version "))
	}
	return c.askHTTP(word, rest, request.Details, etcd)
}

func (c *client) restart() error {
	c.conn.Close()
	if err := c.server.Stop(); err != nil {
		return err
	}
	if err := c.server.Restart(); err != nil {
		return err
	}
	conn, err := c.server.Dial()
	c.conn = conn
	return err
}

func (c *client) fill(text string) string {
	text = repeated.ReplaceAllStringFunc(text, func(each string) string {
		parts := repeated.FindStringSubmatch(each)
		count, _ := strconv.Atoi(parts[2])
		return strings.Repeat(parts[1], count)
	})
	for i, lease := range c.leases {
		text = strings.ReplaceAll(text, fmt.Sprintf("{lease%d}", i+1), lease)
	}
	for name, value := range c.said {
		text = strings.ReplaceAll(text, "{"+name+"}", value)
	}
	return text
}

// begin starts a call; its responses are taken by next.
func (c *client) begin(name, method, message string) error {
	found := find(func(m Method) bool { return strings.HasSuffix(m.Path, "."+method) })
	if found == nil {
		return fmt.Errorf("%s is no method of etcd", method)
	}
	request := found.NewRequest()
	if err := prototext.Unmarshal([]byte(message), request); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	// In quotes, a token was given over gRPC.
	if token, err := strconv.Unquote(c.said["token"]); err == nil {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	call := &call{cancel: cancel, request: request, results: make(chan result, 64)}
	c.calls[name] = call
	conn := c.conn
	go func() {
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true,
			ClientStreams: found.Stream.ClientStreams}, found.Path)
		if err == nil {
			// A send error is reported when the response is read.
			_ = stream.SendMsg(request)
		}
		for err == nil {
			response := found.NewResponse()
			if err = stream.RecvMsg(response); err == nil {
				call.results <- result{response, nil}
			}
		}
		call.results <- result{nil, err}
	}()
	return nil
}

// next is the next response of a call as text. Of one that is awaited in vain an error is made.
func (c *client) next(name string, limit time.Duration) (string, error) {
	call := c.calls[name]
	if call == nil {
		return "", fmt.Errorf("no call %q", name)
	}
	select {
	case result := <-call.results:
		if result.err != nil {
			said := status.Convert(result.err)
			return fmt.Sprintf("%s %q", said.Code(), said.Message()), nil
		}
		return c.text(call.request, result.response), nil
	case <-time.After(limit):
		if limit == responseLimit {
			return "", errors.New("no response")
		}
		return "waits", nil
	}
}

var (
	// leaseKey matches the lease id at the end of a lock's or an election's key.
	leaseKey   = regexp.MustCompile(`/([0-9a-f]+)"`)
	otherLease = regexp.MustCompile(`(?m)(lease: *)\d{15,}$`)
	engine     = regexp.MustCompile(`((?:raft_?[tT]erm|raftIndex|raftAppliedIndex|dbSize|dbSizeInUse): *)[1-9]\d*`)
)

// text formats a response, with placeholders for values that the server chooses.
func (c *client) text(request, response proto.Message) string {
	switch typed := response.(type) {
	case *pb.LeaseLeasesResponse:
		// etcd lists them by the time that is left. Of those that a server chose, only that they are there is compared.
		for _, lease := range typed.Leases {
			lease.ID = min(lease.ID, 1<<40)
		}
		slices.SortFunc(typed.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
	case *pb.LeaseTimeToLiveResponse:
		if typed.TTL > typed.GrantedTTL-10 && typed.TTL <= typed.GrantedTTL {
			typed.TTL = typed.GrantedTTL
		}
		// etcd gives the keys in no order.
		slices.SortFunc(typed.Keys, bytes.Compare)
	}
	c.learn(response.ProtoReflect())
	text := prototext.Format(response)
	if with, ok := request.(interface{ GetLease() int64 }); ok && with.GetLease() == 0 {
		if match := leaseKey.FindStringSubmatch(text); match != nil {
			c.leases = append(c.leases, match[1])
		}
	}
	for i, lease := range c.leases {
		number, _ := strconv.ParseInt(lease, 16, 64)
		text = strings.NewReplacer(lease, fmt.Sprintf("{lease%d}", i+1), fmt.Sprint(number),
			fmt.Sprintf("{lease%d}", i+1)).Replace(text)
	}
	return engine.ReplaceAllString(otherLease.ReplaceAllString(text, "${1}{lease}"), "${1}…")
}

// learn keeps each field of a response, and of its header.
func (c *client) learn(message protoreflect.Message) {
	message.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if field.Name() == "header" {
			c.learn(value.Message())
			return true
		}
		only := message.New()
		only.Set(field, value)
		_, text, _ := strings.Cut(prototext.MarshalOptions{}.Format(only.Interface()), ":")
		c.said[string(field.Name())] = strings.TrimSpace(text)
		return true
	})
}
