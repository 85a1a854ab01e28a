// Runs typical requests with the official Go client, and names the first step that fails.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip"
)

const (
	prefix = "clients/go/"
	// Fits into etcd's default limit of a request.
	largeValue = 1 << 20
)

func main() {
	endpoints := flag.String("endpoints", "http://127.0.0.1:2379", "URLs, separated by commas")
	ca := flag.String("cacert", "", "file with the server's CA; without one the connection is plaintext")
	compressed := flag.Bool("compressed", false, "send requests compressed with gzip")
	flag.Parse()
	if err := run(strings.Split(*endpoints, ","), *ca, *compressed); err != nil {
		fmt.Println("FAILED", err)
		os.Exit(1)
	}
	fmt.Println("ok")
}

func run(endpoints []string, ca string, compressed bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	settings := config{Endpoints: endpoints, DialTimeout: 20 * time.Second, Context: ctx}
	if ca != "" {
		pem, err := os.ReadFile(ca)
		if err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		settings.TLS = &tls.Config{RootCAs: roots}
	}
	if compressed {
		gzip := grpc.WithDefaultCallOptions(grpc.UseCompressor("gzip"))
		settings.DialOptions = append(settings.DialOptions, gzip)
	}
	c, err := newClient(settings)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer c.Close()
	for _, step := range []struct {
		name string
		run  func(context.Context, *client) error
	}{
		{"put and get", putAndGet}, {"txn", transaction}, {"lease", lease},
		{"watch", watch}, {"large value", large}, {"status", status},
	} {
		if err := step.run(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

func putAndGet(ctx context.Context, c *client) error {
	if _, err := c.Put(ctx, prefix+"a", "1"); err != nil {
		return err
	}
	return expect(ctx, c, "a", "1")
}

func expect(ctx context.Context, c *client, key, value string) error {
	got, err := c.Get(ctx, prefix+key)
	if err != nil {
		return err
	}
	if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value {
		return fmt.Errorf("%s is not what was put", key)
	}
	return nil
}

func transaction(ctx context.Context, c *client) error {
	exists := compare(version(prefix+"a"), ">", 0)
	done, err := c.Txn(ctx).If(exists).Then(opPut(prefix+"b", "2"), opGet(prefix+"b")).Commit()
	if err != nil {
		return err
	}
	if !done.Succeeded || len(done.Responses[1].GetResponseRange().Kvs) != 1 {
		return errors.New("did not see its own put")
	}
	return nil
}

func lease(ctx context.Context, c *client) error {
	granted, err := c.Grant(ctx, 60)
	if err != nil {
		return err
	}
	if _, err := c.Put(ctx, prefix+"leased", "3", withLease(granted.ID)); err != nil {
		return err
	}
	alive, err := c.KeepAlive(ctx, granted.ID)
	if err != nil {
		return err
	}
	if kept := <-alive; kept == nil || kept.TTL != 60 {
		return fmt.Errorf("keep-alive answered %v", kept)
	}
	if _, err := c.Revoke(ctx, granted.ID); err != nil {
		return err
	}
	left, err := c.Get(ctx, prefix+"leased")
	if err == nil && len(left.Kvs) != 0 {
		err = errors.New("the key outlived its lease")
	}
	return err
}

func watch(ctx context.Context, c *client) error {
	put, err := c.Put(ctx, prefix+"watched", "4")
	if err != nil {
		return err
	}
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	events := c.Watch(watching, prefix+"watched", withPrefix(), withRevision(put.Header.Revision))
	first := <-events
	if err := first.Err(); err != nil {
		return err
	}
	if len(first.Events) != 1 || string(first.Events[0].Kv.Value) != "4" {
		return errors.New("the event is missing")
	}
	cancel()
	for range events {
	}
	return expect(ctx, c, "watched", "4")
}

func large(ctx context.Context, c *client) error {
	value := strings.Repeat("large ", largeValue/6)
	if _, err := c.Put(ctx, prefix+"large", value); err != nil {
		return err
	}
	return expect(ctx, c, "large", value)
}

func status(ctx context.Context, c *client) error {
	for _, endpoint := range c.Endpoints() {
		if _, err := c.Status(ctx, endpoint); err != nil {
			return fmt.Errorf("of %s: %w", endpoint, err)
		}
	}
	_, err := c.MemberList(ctx)
	return err
}
