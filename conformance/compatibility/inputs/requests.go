package inputs

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"conformance/harness/pki"
	"conformance/harness/process"
)

// requests returns cases with unusually configured clients and probes.
func requests() []input {
	withCertificates := func(dir string) error {
		authority, err := pki.New(filepath.Join(dir, "pki"), "inputs")
		if err != nil {
			return err
		}
		return authority.Issue("nameless", pki.Certificate{})
	}
	secure := []string{"--listen-client-urls=http://{client},https://{secure}", "--client-cert-auth", "--trusted-ca-file={dir}/pki/ca.crt",
		"--cert-file={dir}/pki/nameless.crt", "--key-file={dir}/pki/nameless.key"}
	return []input{
		{name: "requests: compressed pages", look: compressed},
		{name: "requests: a password while authentication is off", look: password},
		{name: "requests: a certificate without a name while authentication is on", args: secure, prepare: withCertificates, look: nameless},
		{name: "requests: streams of ranges with a sort target", look: streams},
	}
}

// compressed reports the Content-Encoding for several Accept-Encoding values.
func compressed(ctx context.Context, p *sandbox) (string, error) {
	var found []string
	for _, path := range []string{"/metrics", "/health", "/version"} {
		for _, accepted := range []string{"", "gzip", "gzip;q=0", "gzip;q=0.5", "deflate, gzip", "identity", "gzip, identity", "br", "*"} {
			request, err := http.NewRequestWithContext(ctx, "GET", "http://"+p.client+path, nil)
			if err != nil {
				return "", err
			}
			// Setting the header explicitly disables transparent decompression.
			request.Header.Set("Accept-Encoding", accepted)
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return "", err
			}
			response.Body.Close()
			found = append(found, fmt.Sprintf("%s %q %q", path, accepted, response.Header.Get("Content-Encoding")))
		}
	}
	return strings.Join(found, ", "), nil
}

func dial(p *sandbox, change func(*clientv3.Config)) (*clientv3.Client, error) {
	config := clientv3.Config{Endpoints: []string{"http://" + p.client}, DialTimeout: 30 * time.Second, Logger: zap.NewNop()}
	change(&config)
	return clientv3.New(config)
}

// password sends credentials while authentication is off, and counts the logged warnings.
func password(ctx context.Context, p *sandbox) (string, error) {
	client, err := dial(p, func(c *clientv3.Config) { c.Username, c.Password = "root", "secret" })
	if err != nil {
		return "", err
	}
	defer client.Close()
	if _, err := client.Put(ctx, "a", "b"); err != nil {
		return err.Error(), nil
	}
	// The log is complete only after the process exits.
	if err := p.server.Stop(process.Patient(startLimit)); err != nil {
		return "", err
	}
	text, err := os.ReadFile(p.server.Log)
	return fmt.Sprintf("%d warnings", strings.Count(strings.ToLower(string(text)), "authenticat")), err
}

// nameless sends many kinds of requests with a client certificate that has no common name.
func nameless(ctx context.Context, p *sandbox) (string, error) {
	root, err := dial(p, func(*clientv3.Config) {})
	if err != nil {
		return "", err
	}
	defer root.Close()
	if _, err = root.UserAdd(ctx, "root", "secret"); err == nil {
		_, err = root.UserGrantRole(ctx, "root", "root")
	}
	if err == nil {
		_, err = root.AuthEnable(ctx)
	}
	if err != nil {
		return "", err
	}
	file := filepath.Join(p.dir, "pki", "nameless")
	shown, err := tls.LoadX509KeyPair(file+".crt", file+".key")
	if err != nil {
		return "", err
	}
	client, err := dial(p, func(c *clientv3.Config) {
		c.Endpoints = []string{"https://" + p.secure}
		c.TLS = &tls.Config{Certificates: []tls.Certificate{shown}, InsecureSkipVerify: true}
	})
	if err != nil {
		return "", err
	}
	defer client.Close()
	var found []string
	note := func(what string, err error) { found = append(found, fmt.Sprintf("%s: %v", what, err)) }
	_, err = client.Get(ctx, "health")
	note("get", err)
	_, err = client.Put(ctx, "a", "b")
	note("put", err)
	_, err = client.Status(ctx, "https://"+p.secure)
	note("status", err)
	_, err = client.MemberList(ctx)
	note("members", err)
	granted, err := client.Grant(ctx, 60)
	note("grant", err)
	if err == nil {
		_, err = client.KeepAliveOnce(ctx, granted.ID)
		note("keep alive", err)
		_, err = client.Revoke(ctx, granted.ID)
		note("revoke", err)
	}
	_, err = client.AlarmList(ctx)
	note("alarms", err)
	_, err = client.UserList(ctx)
	note("users", err)
	_, err = client.Compact(ctx, 1)
	note("compact", err)
	return strings.Join(found, ", "), nil
}

// streams gives the order of the keys for every sort target.
func streams(ctx context.Context, p *sandbox) (string, error) {
	client, err := dial(p, func(*clientv3.Config) {})
	if err != nil {
		return "", err
	}
	defer client.Close()
	for _, key := range strings.Fields("e5 a9 d1 b7 c3 a9") {
		if _, err := client.Put(ctx, key[:1], key[1:]); err != nil {
			return "", err
		}
	}
	var found []string
	for target := range len(pb.RangeRequest_SortTarget_name) {
		request := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), SortTarget: pb.RangeRequest_SortTarget(target)}
		stream, err := pb.NewKVClient(client.ActiveConnection()).RangeStream(ctx, request)
		if err != nil {
			return "", err
		}
		chunk, err := stream.Recv()
		if err != nil {
			return "", err
		}
		keys := fmt.Sprint(target, " ")
		for _, pair := range chunk.RangeResponse.Kvs {
			keys += string(pair.Key)
		}
		found = append(found, keys)
	}
	return strings.Join(found, ", "), nil
}
