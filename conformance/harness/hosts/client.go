package hosts

import (
	"crypto/tls"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// Connect opens an official client, which has a connection to each endpoint and asks them in turn. Without a configuration it
// uses no TLS.
func Connect(endpoints []string, config *tls.Config) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: config, Logger: zap.NewNop()})
}

// ConnectWithPings is Connect for a client that leaves a host which has fallen silent. It pings as often as gRPC allows.
func ConnectWithPings(endpoints []string, config *tls.Config, options ...grpc.DialOption) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: config, Logger: zap.NewNop(),
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 3 * time.Second, DialOptions: options})
}

// Dial opens a bare gRPC connection to one host.
func Dial(endpoint string, config *tls.Config, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient(endpoint, append(options, grpc.WithTransportCredentials(credentials.NewTLS(config)))...)
}
