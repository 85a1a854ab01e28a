package hosts

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
)

// Tunnel takes connections without TLS at an address, and passes their bytes to an account. That lets the judges that speak
// plaintext work in one. Closing the result refuses new connections; the open ones end with the host.
func Tunnel(address, host string, config *tls.Config) (io.Closer, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go pass(client, host, config.Clone())
		}
	}()
	return listener, nil
}

func pass(client net.Conn, host string, config *tls.Config) {
	defer client.Close()
	fromClient := bufio.NewReader(client)

	// TLS names the protocol in its handshake, and HTTP/2 without TLS does so by its first bytes.
	first, err := fromClient.Peek(len("PRI"))
	if err != nil {
		return
	}
	config.NextProtos = []string{"http/1.1"}
	if string(first) == "PRI" {
		config.NextProtos = []string{"h2"}
	}

	server, err := tls.Dial("tcp", host, config)
	if err != nil {
		return
	}
	defer server.Close()
	// An error ends a direction as its end does, and the other side sees that.
	go func() {
		_, _ = io.Copy(server, fromClient)
		_ = server.CloseWrite()
	}()
	_, _ = io.Copy(client, server)
}
