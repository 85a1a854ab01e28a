package differential

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"

	"conformance/harness/beside"
)

// The gateway takes requests with the fields' names as they are in the .proto files, in camel case, and with empty
// fields.
const (
	gatewayProtoNames = 1 + iota
	gatewayCamelCase
	gatewayFull
	gatewayForms = gatewayFull
)

// throughGateway tells whether a step has a form in JSON that is answered at once.
func throughGateway(step Step) bool {
	if step.Request == nil || step.Pad > 0 || step.Method == watchMethod || step.Method == observeMethod {
		return false
	}
	return len(beside.MethodAt(step.Method).Routes) > 0
}

// sendJSON sends a step through the gateway.
func (s *Side) sendJSON(ctx context.Context, step Step) Outcome {
	form := protojson.MarshalOptions{UseProtoNames: step.Gateway == gatewayProtoNames,
		EmitUnpopulated: step.Gateway == gatewayFull}
	body, err := form.Marshal(step.Request)
	if err != nil {
		return gaveUp(err)
	}
	// Without this header, etcd takes the common name of its own certificate for the user of a request that has no token.
	headers := []string{"Accept: */*"}
	if step.HasLeader > 0 {
		headers = append(headers, "Grpc-Metadata-hasleader: true")
	}
	if token := s.tokens[step.As]; token != "" {
		headers = append(headers, "Authorization: "+token)
	}
	routes := beside.MethodAt(step.Method).Routes
	response, err := beside.HTTP(ctx, s.at(step).server.Endpoint, http.MethodPost, routes[len(body)%len(routes)],
		string(body), headers...)
	if err != nil {
		if ctx.Err() != nil {
			return Outcome{Code: codes.DeadlineExceeded, Text: ctx.Err().Error()}
		}
		return gaveUp(err)
	}
	defer response.Body.Close()
	raw, err := io.ReadAll(response.Body)
	if err != nil {
		return gaveUp(err)
	}
	outcome := readJSON(step, response.StatusCode, raw)
	outcome.HTTP = fmt.Sprintf("%d %s%s", response.StatusCode, response.Header.Get("Content-Type"), outcome.HTTP)
	return outcome
}

// readJSON takes a body apart: an error by its fields, a response into its message, of which the
// JSON must be the one that protobuf's rules give.
func readJSON(step Step, status int, raw []byte) Outcome {
	if status != http.StatusOK {
		return readJSONError(raw)
	}
	method := beside.MethodAt(step.Method)
	if method.Stream.ServerStreams {
		// Each line of a stream is {"result": …}.
		var line struct{ Result json.RawMessage }
		if err := json.NewDecoder(bytes.NewReader(raw)).Decode(&line); err != nil || line.Result == nil {
			return readJSONError(raw)
		}
		raw = line.Result
	}
	response := method.NewResponse()
	if err := protojson.Unmarshal(raw, response); err != nil {
		return Outcome{Broken: []string{fmt.Sprintf("the JSON does not parse: %v: %s", err, raw)}}
	}
	exact, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(response)
	if err != nil || !reflect.DeepEqual(anyJSON(exact), anyJSON(raw)) {
		return Outcome{Response: response, Broken: []string{fmt.Sprintf("not the JSON that protobuf's rules give: %s, but %s", exact, raw)}}
	}
	return Outcome{Response: response}
}

func readJSONError(raw []byte) Outcome {
	var body struct {
		Code    codes.Code
		Message string
	}
	fields, ok := anyJSON(raw).(map[string]any)
	if !ok || json.Unmarshal(raw, &body) != nil {
		return Outcome{Code: codes.Unknown, Text: strings.TrimSpace(string(raw)), HTTP: " no JSON"}
	}
	var names []string
	for name, value := range fields {
		names = append(names, fmt.Sprintf("%s:%T", name, value))
	}
	slices.Sort(names)
	// Go's parser varies its spacing on purpose.
	text := strings.Join(strings.Fields(body.Message), " ")
	return Outcome{Code: body.Code, Text: text, HTTP: " " + strings.Join(names, ",")}
}

func anyJSON(raw []byte) any {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return err.Error()
	}
	return value
}
