package objectstore

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"time"

	"conformance/harness/must"
)

// Create stores a new object in an S3 server, through the proxy.
func (s *Store) Create(ctx context.Context, name string, body []byte) error {
	request := must.Get(http.NewRequestWithContext(ctx, http.MethodPut, s.server.URL+"/bucket/"+name, bytes.NewReader(body)))
	request.Header.Set("If-None-Match", "*")
	sign(request, body)
	if code := status(request); code != http.StatusOK {
		return fmt.Errorf("the creation of %s has the status %d", name, code)
	}
	return nil
}

// sign adds AWS's signature version 4 to a request without a query.
func sign(request *http.Request, body []byte) {
	const algorithm, signed = "AWS4-HMAC-SHA256", "host;x-amz-content-sha256;x-amz-date"
	digest := func(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }
	moment := time.Now().UTC().Format("20060102T150405Z")
	scope := moment[:8] + "/us-east-1/s3/aws4_request"

	canonical := strings.Join([]string{request.Method, request.URL.EscapedPath(), "",
		"host:" + request.Host, "x-amz-content-sha256:" + digest(body), "x-amz-date:" + moment, "", signed, digest(body)}, "\n")
	text := strings.Join([]string{algorithm, moment, scope, digest([]byte(canonical))}, "\n")

	// Each part of the scope derives the next key, and the last key signs the text.
	key := []byte("AWS4" + secret)
	for _, part := range append(strings.Split(scope, "/"), text) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}

	request.Header.Set("x-amz-date", moment)
	request.Header.Set("x-amz-content-sha256", digest(body))
	request.Header.Set("Authorization", fmt.Sprintf("%s Credential=judge/%s, SignedHeaders=%s, Signature=%x", algorithm, scope, signed, key))
}
