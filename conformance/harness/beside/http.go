package beside

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/websocket"

	"conformance/harness/process"
)

// plain follows no redirects: they are responses.
var plain = http.Client{
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// HTTP sends a request to the client port of a server; a header is "Name: value".
func HTTP(ctx context.Context, endpoint, method, path, body string, headers ...string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+endpoint+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Add(name, value)
	}
	return plain.Do(request)
}

// exchange is a request over HTTP, as a line of a script and its details say it:
//
//	POST /v3/watch {}        method, path and body; a body like q"\n" is in Go's quotes
//	  Name: value            a header
//	  lines 2                reads so many lines of a stream; one that gives fewer is left after a while
//	  during LINE            asked once the first line was read
//	  unordered              etcd sends the lines in any order
//	WS /v3/watch             a WebSocket
//	  say {}                 a message on it
type exchange struct {
	method, path, body string
	headers            []string
	lines              int
	during, say        []string
	unordered          bool
}

func (c *client) parseExchange(method, rest string, details []string) (e exchange, err error) {
	e.method, e.headers = method, []string{"Accept: */*"}
	e.path, e.body, _ = strings.Cut(rest, " ")
	if quoted, found := strings.CutPrefix(e.body, "q"); found {
		if e.body, err = strconv.Unquote(quoted); err != nil {
			return e, err
		}
	}
	for _, detail := range details {
		word, rest, _ := strings.Cut(c.fill(detail), " ")
		switch word {
		case "lines":
			if e.lines, err = strconv.Atoi(rest); err != nil {
				return e, err
			}
		case "during":
			e.during = append(e.during, rest)
		case "say":
			e.say = append(e.say, rest)
		case "unordered":
			e.unordered = true
		default:
			e.headers = append(e.headers, word+" "+rest)
		}
	}
	return e, nil
}

// silence is after how long a stream counts as one that says no more; the judged server has longer if etcd had more to
// say.
const silence = 3 * time.Second

// token authenticates later requests.
var token = regexp.MustCompile(`"token":"([^"]*)"`)

// askHTTP gives the status, the headers that mean something, and behind an empty line the body.
func (c *client) askHTTP(method, rest string, details []string, etcd string) (string, error) {
	e, err := c.parseExchange(method, rest, details)
	if err != nil {
		return "", err
	}
	limit := process.Patient(time.Minute)
	if _, body, _ := strings.Cut(etcd, "\n\n"); strings.Count(body, "\n") < e.lines {
		limit = silence
	}
	if e.method == "WS" {
		return c.talk(e, limit)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	response, err := HTTP(ctx, c.server.Endpoint, e.method, e.path, e.body, e.headers...)
	if e.lines > 0 && errors.Is(err, context.DeadlineExceeded) {
		return "nothing", nil
	}
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	head := []string{response.Status}
	for name, values := range response.Header {
		if name != "Date" {
			head = append(head, fmt.Sprint(name, values))
		}
	}
	slices.Sort(head[1:])
	var body []string
	switch {
	case response.StatusCode == http.StatusSwitchingProtocols:
	case e.lines > 0:
		body, err = c.lines(response.Body, e)
	default:
		var all []byte
		all, err = io.ReadAll(response.Body)
		body = strings.SplitAfter(string(all), "\n")
	}
	if match := token.FindStringSubmatch(strings.Join(body, "")); match != nil {
		c.said["token"] = match[1]
	}
	if e.unordered {
		slices.Sort(body)
	}
	return strings.Join(head, "\n") + "\n\n" + strings.Join(body, ""), err
}

// lines reads as much of a stream as is wanted, or as comes.
func (c *client) lines(stream io.Reader, e exchange) (lines []string, err error) {
	reader := bufio.NewReader(stream)
	for len(lines) < e.lines {
		line, err := reader.ReadString('\n')
		if errors.Is(err, io.EOF) {
			line += "the end"
		}
		lines = append(lines, line)
		if err != nil {
			break
		}
		if len(lines) > 1 {
			continue
		}
		for _, during := range e.during {
			response, err := c.ask(Request{Line: during}, "")
			if err != nil || !strings.HasPrefix(response, "200 ") {
				return nil, fmt.Errorf("%s: %s, %w", during, response, err)
			}
		}
	}
	return lines, nil
}

// talk says something on a WebSocket and hears so many messages.
func (c *client) talk(e exchange, limit time.Duration) (string, error) {
	config, err := websocket.NewConfig("ws://"+c.server.Endpoint+e.path, "http://"+c.server.Endpoint)
	if err != nil {
		return "", err
	}
	for _, header := range e.headers {
		name, value, _ := strings.Cut(header, ": ")
		if name == "Protocol" {
			config.Protocol = strings.Split(value, ", ")
		} else {
			config.Header.Add(name, value)
		}
	}
	socket, err := websocket.DialConfig(config)
	if err != nil {
		return err.Error(), nil
	}
	defer socket.Close()
	for _, message := range e.say {
		if err := websocket.Message.Send(socket, message); err != nil {
			return "", err
		}
	}
	heard := "\n\n"
	if err := socket.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return "", err
	}
	for range e.lines {
		var message string
		if err := websocket.Message.Receive(socket, &message); err != nil {
			// etcd closes without a word, which the system may make a reset of.
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				heard += "the end"
			}
			break
		}
		heard += message + "\n"
	}
	return heard, nil
}
