package certificates

import (
	"bufio"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"conformance/harness/process"
)

const (
	startLimit     = 10 * time.Second
	handshakeLimit = 10 * time.Second
)

// server is a process with certificates in a directory of its own: server.crt, server.key and ca.crt.
type server struct {
	*process.Process
	dir, address string
}

func (s *server) path(name string) string { return filepath.Join(s.dir, name) }

// launch starts an etcd or a Meridian on the files of dir and does not wait for it.
func launch(binary, dir string, mutual bool) (*server, error) {
	ports, err := process.FreePorts(2)
	if err != nil {
		return nil, err
	}
	s := &server{dir: dir, address: fmt.Sprintf("127.0.0.1:%d", ports[0])}
	peer := fmt.Sprintf("http://127.0.0.1:%d", ports[1])
	args := []string{"--name=one", "--data-dir=" + s.path("data"), "--log-level=error",
		"--listen-client-urls=https://" + s.address, "--advertise-client-urls=https://" + s.address,
		"--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer, "--initial-cluster=one=" + peer,
		"--cert-file=" + s.path("server.crt"), "--key-file=" + s.path("server.key")}
	if mutual {
		args = append(args, "--trusted-ca-file="+s.path("ca.crt"), "--client-cert-auth")
	}
	s.Process, err = process.Start(process.Spec{Binary: binary, Args: args, Log: s.path("log")})
	return s, err
}

// listens waits until the server accepts connections; false if it has ended instead.
func (s *server) listens(ctx context.Context) (bool, error) {
	err := process.Await(ctx, startLimit, s.Name+" to listen or to end", func(context.Context) (bool, string) {
		if !s.Alive() {
			return true, ""
		}
		conn, err := net.Dial("tcp", s.address)
		if err != nil {
			return false, err.Error()
		}
		return conn.Close() == nil, ""
	})
	return s.Alive(), err
}

// identity holds the credentials that one side presents, valid or not.
func identity(shown [][]byte, key crypto.Signer) *tls.Certificate {
	return &tls.Certificate{Certificate: shown, PrivateKey: key}
}

// calls opens a connection and asks for a page: a client of TLS 1.3 learns only then that it was refused.
func calls(address string, config *tls.Config) error {
	dialer := &tls.Dialer{NetDialer: &net.Dialer{Timeout: handshakeLimit}, Config: config}
	conn, err := dialer.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(handshakeLimit)); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "GET /version HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", address); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	return nil
}

// shows takes connections with any certificate until it is closed, and answers each with a page.
func shows(certificate *tls.Certificate, version uint16) (net.Listener, error) {
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{MaxVersion: version,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate, nil }})
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go answer(conn)
		}
	}()
	return listener, nil
}

func answer(conn net.Conn) {
	defer conn.Close()
	if conn.SetDeadline(time.Now().Add(handshakeLimit)) != nil {
		return
	}
	if _, err := http.ReadRequest(bufio.NewReader(conn)); err != nil {
		return
	}
	// A peer that does not read it has refused the certificate.
	_, _ = conn.Write([]byte("HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok"))
}

var errNotServed = errors.New("another certificate is served")

// expects makes a client's configuration that trusts roots and wants to see this very certificate.
func expects(roots *x509.CertPool, leaf []byte, version uint16) *tls.Config {
	return &tls.Config{RootCAs: roots, ServerName: "127.0.0.1", MaxVersion: version,
		VerifyPeerCertificate: func(shown [][]byte, _ [][]*x509.Certificate) error {
			if string(shown[0]) != string(leaf) {
				return errNotServed
			}
			return nil
		}}
}
