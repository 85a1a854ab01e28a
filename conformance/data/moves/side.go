package moves

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"conformance/harness/cluster"
	"conformance/harness/must"
)

// rootPassword is the password of the user root.
const rootPassword = "the root of it all"

// side is a running server and its client.
type side struct {
	*cluster.Server
	pb.KVClient
	pb.LeaseClient
	pb.MaintenanceClient
	pb.AuthClient
	conn *grpc.ClientConn
	// token is root's, if the server knows of users.
	token string
}

// open starts a server on dir/data, which may be empty.
func open(binary, dir string, args ...string) *side {
	server := must.Get(cluster.StartServer(cluster.ServerOptions{Binary: binary, Dir: dir, Args: args}))
	conn := must.Get(server.Dial())
	s := &side{Server: server, conn: conn, KVClient: pb.NewKVClient(conn), LeaseClient: pb.NewLeaseClient(conn),
		MaintenanceClient: pb.NewMaintenanceClient(conn), AuthClient: pb.NewAuthClient(conn)}
	// With authentication only users get a response, and with a corrupt store no client does.
	about, err := s.AuthStatus(s.ctx(), &pb.AuthStatusRequest{})
	if (err != nil || about.Enabled) && status.Code(err) != codes.DataLoss {
		s.token = must.Get(s.login("root", rootPassword))
	}
	return s
}

func (s *side) login(name, password string) (token string, err error) {
	reply, err := s.Authenticate(context.Background(), &pb.AuthenticateRequest{Name: name, Password: password})
	if err != nil {
		return "", fmt.Errorf("login of %s: %w", name, err)
	}
	return reply.Token, nil
}

// ctx limits the time of one request.
func (s *side) ctx() context.Context { return as(s.token) }

// as returns a request context with a user's token and no deadline.
func as(token string) context.Context {
	if token == "" {
		return context.Background()
	}
	return metadata.AppendToOutgoingContext(context.Background(), "token", token)
}

// stop ends the server in order.
func (s *side) stop() error {
	s.conn.Close()
	return s.Server.Stop()
}

// kill ends it without.
func (s *side) kill() {
	s.conn.Close()
	s.Server.Kill()
}
