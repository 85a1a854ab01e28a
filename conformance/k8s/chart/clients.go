package chart

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/nodes"
)

const (
	requestLimit = time.Minute
	// marker is every value that the clients write, so that it can be looked for in what is stored.
	marker = "a-value-in-the-clear"
)

func clientAddress(namespace string) string { return fullName + "." + namespace + ".svc:2379" }

func adminURL(namespace string) string {
	return "https://" + fullName + "-admin." + namespace + ".svc:2383"
}

// resolve gives the numeric form of the address of a Service or of one of its pods. It asks the API server, so that what the
// clients see does not depend on the pods of DNS.
func (r *run) resolve(address string) string {
	host, port, err := net.SplitHostPort(address)
	must.Do(err)
	switch labels := strings.Split(host, "."); {
	case !strings.HasSuffix(host, ".svc"):
	case len(labels) == 3:
		host = must.Get(r.cluster.CoreV1().Services(labels[1]).Get(r.ctx, labels[0], metav1.GetOptions{})).Spec.ClusterIP
	default:
		host = must.Get(r.cluster.CoreV1().Pods(labels[2]).Get(r.ctx, labels[0], metav1.GetOptions{})).Status.PodIP
	}
	return net.JoinHostPort(host, port)
}

func (r *run) acceptsEverywhere(address string) bool {
	ctx, cancel := context.WithTimeout(r.ctx, 3*time.Second)
	defer cancel()
	numeric := r.resolve(address)
	for _, n := range r.nodesWithPower() {
		connection, err := n.Dial(ctx, "tcp", numeric)
		if err != nil {
			return false
		}
		connection.Close()
	}
	return true
}

func (r *run) nodesWithPower() []*nodes.Node {
	running := r.site.Running()
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *nodes.Node) bool { return !slices.Contains(running, n) })
}

// connector makes bare gRPC connections from a node. Unlike etcd's client, they repeat no request that has failed, and do not wait
// for an endpoint that refuses connections. gRPC itself still sends a request again if the server has said that it never began it.
func (r *run) connector(from *nodes.Node, address string, config *tls.Config) func() *grpc.ClientConn {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	numeric := r.resolve(address)
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return from.Dial(ctx, "tcp", numeric) }
	return func() *grpc.ClientConn {
		return must.Get(grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithContextDialer(dial), grpc.WithDisableRetry()))
	}
}

func (r *run) connect(address string, config *tls.Config) *grpc.ClientConn {
	return r.connector(r.nodes[0], address, config)()
}

func (r *run) fetch(config *tls.Config, method, url, body string) (string, error) {
	request := must.Get(http.NewRequestWithContext(r.ctx, method, url, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	numeric := r.resolve(request.URL.Host)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return r.nodes[0].Dial(ctx, network, numeric)
	}
	client := http.Client{Timeout: requestLimit, Transport: &http.Transport{TLSClientConfig: config, DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusBadRequest {
		return "", fmt.Errorf("%s %s: %s: %s", method, url, response.Status, answer)
	}
	return string(answer), err
}

// createAccount uses the admin API's Service, and returns the configuration of the account's client.
func (r *release) createAccount(name string) *tls.Config {
	admin := clientTLS(r.secret(fullName + "-admin-client"))
	url := adminURL(r.namespace) + "/v1/accounts/" + name
	r.await("the admin API", func() (bool, string) {
		_, err := r.fetch(admin, http.MethodPut, url, fmt.Sprintf(`{"name": %q}`, name))
		return err == nil, fmt.Sprint(err)
	})

	var issued hosts.Credentials
	must.Do(json.Unmarshal([]byte(must.Get(r.fetch(admin, http.MethodPost, url+"/credentials", "{}"))), &issued))
	return must.Get(issued.Config())
}

func put(ctx context.Context, connection *grpc.ClientConn, key string) error {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	_, err := pb.NewKVClient(connection).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(marker)})
	return err
}

// list returns the keys from key up to end, or only key if end is empty.
func list(ctx context.Context, connection *grpc.ClientConn, key, end string) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	response, err := pb.NewKVClient(connection).Range(ctx, &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(end), KeysOnly: true})

	keys := map[string]bool{}
	for _, pair := range response.GetKvs() {
		keys[string(pair.Key)] = true
	}
	return keys, err
}

func (r *run) putAndGet(address string, config *tls.Config) {
	connection := r.connect(address, config)
	defer connection.Close()
	must.Do(put(r.ctx, connection, "greeting"))
	r.expectGreeting(address, config)
}

func (r *run) expectGreeting(address string, config *tls.Config) {
	connection := r.connect(address, config)
	defer connection.Close()
	expect(must.Get(list(r.ctx, connection, "greeting", ""))["greeting"], "the store at %s lacks what was written", address)
}
