// Package light is a gRPC client that costs a few microseconds a call, so that it can share two cores with the servers
// that it measures. It has no goroutine for each call and no deadlines, and a request must fit into one frame.
package light

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"
)

const (
	// prefix is the length of what gRPC puts before a message.
	prefix = 5
	// maxFrame and firstWindow are what HTTP/2 allows a client before the server has said otherwise.
	maxFrame, firstWindow = 16 << 10, 65535
	// window is what the server may send unasked; half of it is granted again at a time.
	window = 1 << 30
)

// Call is one request. Its functions run on the connection's goroutine, which they must not block.
type Call struct {
	Method  string
	Request proto.Message
	// Stream is set if the client's side stays open, as that of a watch does.
	Stream bool
	// OnMessage gets each response, whose bytes it must not keep.
	OnMessage func([]byte)
	// OnEnd is called once, with nil if the status is OK.
	OnEnd func(error)

	body, partial []byte
	received      uint32
}

// Conn is a connection to one server.
type Conn struct {
	socket net.Conn
	scheme string
	// flush wakes the goroutine that writes.
	flush chan struct{}

	mu sync.Mutex
	// frames writes to out, and headers to block.
	out, block bytes.Buffer
	frames     *http2.Framer
	headers    *hpack.Encoder
	// waiting are the calls that the server has no window or stream for yet.
	waiting          []*Call
	open             map[uint32]*Call
	nextID, maxOpen  uint32
	sendable, unread int
	failure          error
}

// Dial connects to host:port.
func Dial(endpoint string) (*Conn, error) {
	socket, err := net.Dial("tcp", endpoint)
	if err != nil {
		return nil, err
	}
	return open(socket, "http"), nil
}

// DialTLS is Dial with TLS. Without a configuration it uses none.
func DialTLS(endpoint string, config *tls.Config) (*Conn, error) {
	if config == nil {
		return Dial(endpoint)
	}

	config = config.Clone()
	config.NextProtos = []string{http2.NextProtoTLS}
	socket, err := tls.Dial("tcp", endpoint, config)
	if err != nil {
		return nil, err
	}
	return open(socket, "https"), nil
}

func open(socket net.Conn, scheme string) *Conn {
	c := &Conn{socket: socket, scheme: scheme, flush: make(chan struct{}, 1), open: map[uint32]*Call{}, nextID: 1,
		maxOpen: math.MaxUint32, sendable: firstWindow}
	c.frames, c.headers = http2.NewFramer(&c.out, nil), hpack.NewEncoder(&c.block)

	// Writes to a buffer cannot fail, here and below.
	c.out.WriteString(http2.ClientPreface)
	_ = c.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	_ = c.frames.WriteWindowUpdate(0, window-firstWindow)
	go c.write()
	go func() { c.fail(c.read()) }()
	c.Flush()
	return c
}

// Close ends the connection, and with it all calls.
func (c *Conn) Close() { c.socket.Close() }

// Send queues a call. It leaves with the next Flush, so that calls share a system call.
func (c *Conn) Send(call *Call) {
	body, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, prefix), call.Request)
	if err == nil && len(body) > maxFrame {
		err = fmt.Errorf("a request of %d bytes does not fit into a frame", len(body))
	}
	if err != nil {
		call.OnEnd(err)
		return
	}
	binary.BigEndian.PutUint32(body[1:], uint32(len(body)-prefix))
	call.body = body

	c.mu.Lock()
	failure := c.failure
	if failure == nil {
		c.waiting = append(c.waiting, call)
		c.admit()
	}
	c.mu.Unlock()
	if failure != nil {
		call.OnEnd(failure)
	}
}

// Flush sends what is queued.
func (c *Conn) Flush() {
	select {
	case c.flush <- struct{}{}:
	default:
	}
}

// admit encodes the waiting calls as far as the server allows. The caller holds the lock.
func (c *Conn) admit() {
	for len(c.waiting) > 0 && len(c.waiting[0].body) <= c.sendable && uint32(len(c.open)) < c.maxOpen {
		call := c.waiting[0]
		c.waiting = c.waiting[1:]

		c.block.Reset()
		for _, field := range [...][2]string{{":method", "POST"}, {":scheme", c.scheme}, {":path", call.Method},
			{":authority", "localhost"}, {"content-type", "application/grpc"}, {"te", "trailers"}} {
			_ = c.headers.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
		}
		_ = c.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: c.nextID, BlockFragment: c.block.Bytes(), EndHeaders: true})
		_ = c.frames.WriteData(c.nextID, !call.Stream, call.body)

		c.sendable -= len(call.body)
		c.open[c.nextID] = call
		c.nextID += 2
	}
}

func (c *Conn) write() {
	var bytes []byte
	for range c.flush {
		c.mu.Lock()
		bytes = append(bytes[:0], c.out.Bytes()...)
		c.out.Reset()
		failed := c.failure != nil
		c.mu.Unlock()
		if failed {
			return
		}
		if len(bytes) == 0 {
			continue
		}
		if _, err := c.socket.Write(bytes); err != nil {
			c.Close()
		}
	}
}

// read handles the server's frames until the connection ends.
func (c *Conn) read() error {
	frames := http2.NewFramer(nil, bufio.NewReaderSize(c.socket, 256<<10))
	frames.SetReuseFrames()
	frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	for {
		frame, err := frames.ReadFrame()
		if err != nil {
			return err
		}
		switch frame := frame.(type) {
		case *http2.DataFrame:
			c.receive(frame)
		case *http2.MetaHeadersFrame:
			if frame.StreamEnded() {
				c.end(frame.StreamID, statusOf(frame))
			}
		case *http2.RSTStreamFrame:
			c.end(frame.StreamID, fmt.Errorf("the server has reset the call: %v", frame.ErrCode))
		case *http2.GoAwayFrame:
			return fmt.Errorf("the server is going away: %v", frame.ErrCode)
		default:
			c.control(frame)
		}
	}
}

// control handles the frames that concern the whole connection.
func (c *Conn) control(frame http2.Frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch frame := frame.(type) {
	case *http2.WindowUpdateFrame:
		// The only request of a stream fits into its first window.
		if frame.StreamID == 0 {
			c.sendable += int(frame.Increment)
		}
	case *http2.PingFrame:
		if !frame.IsAck() {
			_ = c.frames.WritePing(true, frame.Data)
		}
	case *http2.SettingsFrame:
		if limit, ok := frame.Value(http2.SettingMaxConcurrentStreams); ok {
			c.maxOpen = limit
		}
		if !frame.IsAck() {
			_ = c.frames.WriteSettingsAck()
		}
	}
	c.admit()
	if c.out.Len() > 0 {
		c.Flush()
	}
}

// receive passes the complete messages of a frame to its call.
func (c *Conn) receive(frame *http2.DataFrame) {
	call := c.grant(frame)
	if call == nil {
		return
	}

	data := frame.Data()
	if len(call.partial) > 0 {
		call.partial = append(call.partial, data...)
		data = call.partial
	}
	length := len(data)
	for len(data) >= prefix {
		end := prefix + int(binary.BigEndian.Uint32(data[1:]))
		if len(data) < end {
			break
		}
		call.OnMessage(data[prefix:end])
		data = data[end:]
	}
	if len(call.partial) == 0 || len(data) < length {
		call.partial = append(call.partial[:0], data...)
	}
}

// grant counts a frame against the windows, widens those that are half used, and returns the frame's call.
func (c *Conn) grant(frame *http2.DataFrame) *Call {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unread += int(frame.Length); c.unread >= window/2 {
		_ = c.frames.WriteWindowUpdate(0, uint32(c.unread))
		c.unread = 0
		c.Flush()
	}
	call := c.open[frame.StreamID]
	if call == nil {
		return nil
	}
	if call.received += frame.Length; call.received >= window/2 {
		_ = c.frames.WriteWindowUpdate(frame.StreamID, call.received)
		call.received = 0
		c.Flush()
	}
	return call
}

func statusOf(trailers *http2.MetaHeadersFrame) error {
	var code, message string
	for _, field := range trailers.Fields {
		switch field.Name {
		case "grpc-status":
			code = field.Value
		case "grpc-message":
			message = field.Value
		}
	}
	if code == "0" {
		return nil
	}
	return fmt.Errorf("status %s: %s", code, message)
}

func (c *Conn) end(id uint32, status error) {
	c.mu.Lock()
	call := c.open[id]
	delete(c.open, id)
	if len(c.waiting) > 0 {
		c.admit()
		c.Flush()
	}
	c.mu.Unlock()
	if call != nil {
		call.OnEnd(status)
	}
}

// fail ends all calls, present and future.
func (c *Conn) fail(cause error) {
	c.Close()
	failure := errors.Join(errors.New("the connection has ended"), cause)
	c.mu.Lock()
	calls := c.waiting
	for _, call := range c.open {
		calls = append(calls, call)
	}
	c.failure, c.waiting, c.open = failure, nil, nil
	c.mu.Unlock()

	c.Flush()
	for _, call := range calls {
		call.OnEnd(failure)
	}
}
