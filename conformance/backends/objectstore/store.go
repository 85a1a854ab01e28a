// Package objectstore runs an object store with one bucket on loopback, without telemetry, behind a proxy that injects faults.
// install.sh installs the servers.
package objectstore

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// The kinds of server. Kill loses all data of Moto, and the last seconds of Azurite.
const (
	Azurite   = "azurite"
	Moto      = "moto"
	SeaweedFS = "seaweedfs"
	GCS       = "gcs"
)

// Kinds lists all of them.
var Kinds = []string{Azurite, Moto, SeaweedFS, GCS}

const secret = "secret-of-the-judge"

var azureKey = base64.StdEncoding.EncodeToString([]byte(secret))

// Store is a server and its proxy.
type Store struct {
	*Proxy
	Kind    string
	dir     string
	ports   []int
	process *process.Process
}

// Start runs a server with its data below dir. It adds Env to the environment of this process, and so of every later child.
func Start(kind, dir string) (s *Store, err error) {
	defer must.Return(&err)
	s = &Store{Kind: kind, dir: must.Get(os.MkdirTemp(dir, kind)), ports: must.Get(process.FreePorts(8))}
	for _, variable := range s.Env() {
		name, value, _ := strings.Cut(variable, "=")
		must.Do(os.Setenv(name, value))
	}
	must.Do(os.Unsetenv("AWS_PROFILE"))
	s.Proxy = newProxy(kind, s.ports[0])
	return s, s.Restart()
}

// Env holds the credentials for every kind, and hides those of the user.
func (*Store) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=judge", "AWS_SECRET_ACCESS_KEY=" + secret, "AWS_SESSION_TOKEN=",
		"AWS_CONFIG_FILE=/dev/null", "AWS_SHARED_CREDENTIALS_FILE=/dev/null", "AWS_EC2_METADATA_DISABLED=true",
		"AZURE_STORAGE_ACCOUNT=judge", "AZURE_STORAGE_KEY=" + azureKey, "AZURE_STORAGE_CONNECTION_STRING=",
		"GOOGLE_APPLICATION_CREDENTIALS=", "CLOUDSDK_CONFIG=/dev/null"}
}

// URL is a value for --journal or --archive that leads through the proxy.
func (s *Store) URL(prefix string) string {
	scheme := map[string]string{Azurite: "az", Moto: "s3", SeaweedFS: "s3", GCS: "gs"}[s.Kind]
	return fmt.Sprintf("%s://bucket/%s?endpoint=%s", scheme, prefix, s.server.URL)
}

// Kill ends the server with SIGKILL. The proxy closes every connection until Restart.
func (s *Store) Kill() { s.process.Kill() }

// Stop ends the server and the proxy, and deletes the data.
func (s *Store) Stop() {
	s.Kill()
	s.server.CloseClientConnections()
	s.server.Close()
	process.Discard(s.dir)
}

// Restart runs the server on its ports and data, and waits until it has the bucket.
func (s *Store) Restart() (err error) {
	defer must.Return(&err)
	words, home := strings.Fields(s.command()), options.Tool("stores/"+s.Kind)
	s.process = must.Get(process.Start(process.Spec{Binary: filepath.Join(home, words[0]), Args: words[1:], Dir: s.dir,
		Log: filepath.Join(s.dir, "store.log"), Env: []string{"PYTHONPATH=" + home, "AZURITE_ACCOUNTS=judge:" + azureKey}}))
	return process.Await(context.Background(), time.Minute, s.Kind+" to have the bucket", func(ctx context.Context) (bool, string) {
		if s.Kind == SeaweedFS && status(s.request(ctx, "GET", 0, "/status", "")) != http.StatusOK {
			return false, "no S3 gateway"
		}
		code := status(s.createBucket(ctx))
		return code/100 == 2 || code == http.StatusConflict, fmt.Sprint("HTTP ", code)
	}, s.process)
}

func (s *Store) command() string {
	command := map[string]string{
		Azurite: "node_modules/.bin/azurite-blob --disableTelemetry --silent --blobHost 127.0.0.1 --blobPort PORT",
		Moto:    "bin/moto_server -H 127.0.0.1 -p PORT",
		GCS:     "fake-gcs-server -scheme http -host 127.0.0.1 -port PORT -filesystem-root data -log-level error",
		SeaweedFS: `env/bin/weed -logtostderr server -dir=. -ip=127.0.0.1 -master.telemetry=false -master.peers=none -volume.max=1000
			-master.volumeSizeLimitMB=256 -s3 -s3.port.iceberg=0 -s3.port=PORT -filer.port=PORT -master.port=PORT -volume.port=PORT
			-s3.port.grpc=PORT -filer.port.grpc=PORT -master.port.grpc=PORT -volume.port.grpc=PORT`,
	}[s.Kind]
	for _, port := range s.ports {
		command = strings.Replace(command, "PORT", fmt.Sprint(port), 1)
	}
	return command
}

func (s *Store) createBucket(ctx context.Context) *http.Request {
	switch s.Kind {
	case Moto:
		return s.request(ctx, "PUT", 0, "/bucket", "")
	case GCS:
		return s.request(ctx, "POST", 0, "/storage/v1/b", `{"name":"bucket"}`)
	case SeaweedFS: // A file written through the filer also shows that a volume is ready.
		return s.request(ctx, "PUT", 1, "/buckets/bucket/ready", "ready")
	}
	request, date := s.request(ctx, "PUT", 0, "/judge/bucket?restype=container", ""), time.Now().UTC().Format(http.TimeFormat)
	mac := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(mac, "PUT%sx-ms-date:%s\n/judge/judge/bucket\nrestype:container", strings.Repeat("\n", 12), date)
	request.Header.Set("x-ms-date", date)
	request.Header.Set("Authorization", "SharedKey judge:"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return request
}

func (s *Store) request(ctx context.Context, method string, port int, path, body string) *http.Request {
	return must.Get(http.NewRequestWithContext(ctx, method, fmt.Sprint("http://127.0.0.1:", s.ports[port], path), strings.NewReader(body)))
}

func status(request *http.Request) int {
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}
