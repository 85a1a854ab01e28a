package inputs

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// urls returns unusual spellings of listen and advertise URLs.
func urls() []input {
	var all []input
	for url, better := range map[string]string{"unix:{dir}/s": "", "unix://{dir}/s": "", "unix://s": "", "unix://localhost:1": "",
		"UNIX:{dir}/s": "", "unix-abstract:s": "",
		// etcd serves these at addresses that no client can name.
		"unix:s": "[s 200 <nil>]", "unix:": refused} {
		all = append(all, input{name: "socket: " + url, args: []string{"--listen-client-urls=http://{client}," + url}, look: sockets, better: better})
	}
	for _, url := range []string{"HTTP://{client}", " http://{client} ", "http://{client}/", "http://{client}?a", "tcp://{client}", "{client}",
		"//{client}", "http://{client},", "http://{client}, http://{client}", "http://u@{client}", "http://localhost:0", "http://*:0",
		"http://[::1]:0", "http://[::1%25lo]:0", "http://127.1:0", "http://127.0.0.1:", "http://127.0.0.1:00", "http://127.0.0.1:x"} {
		listen := url
		if !strings.Contains(url, "{client}") {
			listen += ",http://{client}"
		}
		all = append(all, input{name: "listen: " + url, args: []string{"--listen-client-urls=" + listen}})
	}
	for _, url := range []string{"http://localhost:2379", "http://LocalHost:2379", "http://localhost", "http://:2379", "unix:{dir}/s",
		"http://localhost:2,http://localhost:1", "https://localhost:2379", "http://local host:1", "http://[::1%25lo]:2379"} {
		all = append(all, input{name: "advertise: " + url, args: []string{"--advertise-client-urls=" + url}, look: members})
	}
	for _, list := range []string{"one=http://{peer},", ",one=http://{peer}", " one=http://{peer}", "one = http://{peer}", "one=http://{peer}/",
		"one=HTTP://{peer}", "one=http://{peer},one=http://{peer}", "http://{peer}", "one="} {
		all = append(all, input{name: "cluster: " + list, args: []string{"--initial-cluster=" + list}, look: members, reads: true})
	}
	return all
}

// sockets lists the unix sockets in the working directory that respond.
func sockets(ctx context.Context, p *sandbox) (string, error) {
	var found []string
	entries, err := os.ReadDir(p.dir)
	for _, entry := range entries {
		if entry.Type()&os.ModeSocket == 0 {
			continue
		}
		conn, err := net.Dial("unix", filepath.Join(p.dir, entry.Name()))
		if err != nil {
			return "", err
		}
		fmt.Fprint(conn, "GET /version HTTP/1.0\r\n\r\n")
		answer := make([]byte, 12)
		_, err = conn.Read(answer)
		conn.Close()
		found = append(found, fmt.Sprintf("%s %s %v", entry.Name(), answer[9:], err))
	}
	return fmt.Sprint(found), err
}

// logs returns spellings of --log-outputs.
func logs() []input {
	var all []input
	for _, outputs := range []string{"{dir}/l", "file://{dir}/l", "file:{dir}/l", "file://localhost{dir}/l", "FILE://{dir}/l", "file://{dir}/l%20m",
		"file://elsewhere{dir}/l", "file://{dir}/l?a=b", "l", "./l", "file:l", "{dir}/l,{dir}/l", "{dir}/l,{dir}/m", "stderr,{dir}/l", "stdout",
		"http://l", "a:b", "l%20m", "/dev/null", "{dir}/none/l", " {dir}/l"} {
		all = append(all, input{name: "log: " + outputs, args: []string{"--log-level=info", "--log-outputs=" + outputs}, look: created, reads: true})
	}
	for _, level := range []string{"INFO", "Warning", "warn", "", "trace", "0", "dpanic"} {
		all = append(all, input{name: "log level: " + level, args: []string{"--log-level=" + level}})
	}
	return all
}

// created lists the non-empty files in the working directory.
func created(_ context.Context, p *sandbox) (string, error) {
	var found []string
	entries, err := os.ReadDir(p.dir)
	for _, entry := range entries {
		if about, err := entry.Info(); err == nil && entry.Name() != "log" && (entry.IsDir() || about.Size() > 0) {
			found = append(found, fmt.Sprintf("%q", entry.Name()))
		}
	}
	return fmt.Sprint(found), err
}

// paths returns file names that are not UTF-8 or have special characters.
func paths() []input {
	var all []input
	for _, name := range []string{"caf\xe9", "café", "a b", "a%20b", "a,b", "~", "$HOME", "a\n", "./a/../b"} {
		all = append(all,
			input{name: fmt.Sprintf("data directory: %q", name), args: []string{"--data-dir={dir}/" + name}, look: created},
			input{name: fmt.Sprintf("data directory after a space: %q", name), args: []string{"--data-dir", name}, look: created})
	}
	return all
}

// suites returns cipher suite lists from hardening guides. A TLS 1.2 client reports the negotiated
// one.
func suites() []input {
	const cis = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305," +
		"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384," +
		"TLS_RSA_WITH_AES_256_GCM_SHA384,TLS_RSA_WITH_AES_128_GCM_SHA256"
	var all []input
	// Without an AES_128_GCM suite, etcd exits shortly after starting.
	for _, list := range []string{cis, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_3DES_EDE_CBC_SHA",
		strings.ReplaceAll(cis, ",", ", "), strings.ToLower(cis), "ECDHE-RSA-AES128-GCM-SHA256", ""} {
		all = append(all, input{name: "cipher suites: " + list, look: suite, reads: true, args: []string{"--cipher-suites=" + list,
			"--listen-client-urls=http://{client},unixs:{dir}/s", "--auto-tls"}})
	}
	return all
}

func suite(_ context.Context, p *sandbox) (string, error) {
	conn, err := tls.Dial("unix", filepath.Join(p.dir, "s"), &tls.Config{MaxVersion: tls.VersionTLS12, ServerName: "localhost", InsecureSkipVerify: true})
	if err != nil {
		return "no TLS 1.2", nil
	}
	defer conn.Close()
	return tls.CipherSuiteName(conn.ConnectionState().CipherSuite), nil
}
