package differential

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/beside"
)

// Step is one request of a script. It holds nothing that a fresh pair of servers could not be
// asked again, so a script can be cut, saved and repeated.
type Step struct {
	// Method is the gRPC path, or closeStream.
	Method string
	// Request is the message to send; nil when Raw is sent instead.
	Request proto.Message
	// Raw are bytes that stand where a message should: malformed bodies and unknown methods.
	Raw []byte
	// Pad replaces the value of a Put by this many bytes, so that scripts stay readable.
	Pad int
	// Stream numbers the watch stream that a Watch request goes to.
	Stream int
	// As is the number of the caller whose token is sent; 0 sends none.
	As int
	// Gateway sends the request as JSON over HTTP, in one of its forms.
	Gateway int
	// Limit, in milliseconds, makes running out of time a response.
	Limit int
	// Member numbers the member that is asked, if there are several.
	Member int
	// HasLeader, if 1, sends etcd's metadata "hasleader: true".
	HasLeader int
}

const (
	watchMethod  = "/etcdserverpb.Watch/Watch"
	streamMethod = "/etcdserverpb.KV/RangeStream"
	// closeStream is no gRPC method: it drops a watch stream with everything on it.
	closeStream = "close-stream"
)

// option is a number that a script gives as "@name=1".
type option struct {
	name  string
	value *int
}

func (s *Step) options() []option {
	return []option{{"stream", &s.Stream}, {"pad", &s.Pad}, {"as", &s.As}, {"json", &s.Gateway}, {"limit", &s.Limit},
		{"member", &s.Member}, {"hasleader", &s.HasLeader}}
}

// ask is a step that sends a request to its method.
func ask(request proto.Message) Step {
	return Step{Method: beside.MethodOf(request).Path, Request: request}
}

// String is the line of a script file; parseStep reads it back.
func (s Step) String() string {
	words := []string{s.Method}
	for _, each := range s.options() {
		if *each.value != 0 {
			words = append(words, fmt.Sprintf("@%s=%d", each.name, *each.value))
		}
	}
	if s.Request != nil {
		words = append(words, prototext.MarshalOptions{}.Format(s.Request))
	} else if s.Method != closeStream {
		words = append(words, fmt.Sprintf("@raw=%x", s.Raw))
	}
	return strings.TrimSpace(strings.Join(words, " "))
}

// parseStep reads a line that String wrote.
func parseStep(line string) (Step, error) {
	method, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	step := Step{Method: method}
	for strings.HasPrefix(rest, "@") {
		var word string
		word, rest, _ = strings.Cut(rest, " ")
		name, value, _ := strings.Cut(word[1:], "=")
		var err error
		if name == "raw" {
			step.Raw, err = hex.DecodeString(value)
			return step, err
		}
		i := slices.IndexFunc(step.options(), func(each option) bool { return each.name == name })
		if i < 0 {
			return step, fmt.Errorf("unknown option %q", name)
		}
		if *step.options()[i].value, err = strconv.Atoi(value); err != nil {
			return step, err
		}
	}
	if method == closeStream {
		return step, nil
	}
	found := beside.MethodAt(method)
	if found == nil {
		return step, fmt.Errorf("%s is no method of etcd", method)
	}
	step.Request = found.NewRequest()
	return step, prototext.Unmarshal([]byte(rest), step.Request)
}

// body is the message to send, with the padding put in.
func (s Step) body() proto.Message {
	if s.Request == nil {
		// Unknown fields are sent unchanged, even if malformed.
		raw := &emptypb.Empty{}
		raw.ProtoReflect().SetUnknown(s.Raw)
		return raw
	}
	put, ok := s.Request.(*pb.PutRequest)
	if !ok || s.Pad == 0 {
		return s.Request
	}
	padded := proto.Clone(put).(*pb.PutRequest)
	padded.Value = bytes.Repeat([]byte{'x'}, s.Pad)
	return padded
}
