package differential

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"

	"conformance/harness/beside"
)

// Diff is one place where the two sides' responses to a step differ.
type Diff struct {
	// Step is the request's place in the script, Method its method.
	Step   int
	Method string
	// Path names the field, with indexes: "kvs[2].lease".
	Path string
	// Want is etcd's value, Got the other's.
	Want, Got string
}

var indexes = regexp.MustCompile(`\[\d+\]`)

// signature identifies a difference while its script is shrunk.
func (d Diff) signature() string {
	return d.Method + " " + indexes.ReplaceAllString(d.Path, "[]")
}

func (d Diff) String() string {
	return fmt.Sprintf("step %d %s: %s: etcd {%.400s}, other {%.400s}", d.Step, d.Method, d.Path, d.Want, d.Got)
}

const harness = "harness: "

// gaveUp is the outcome of a request that could not be made.
func gaveUp(err error) Outcome { return Outcome{Code: codes.Unknown, Text: harness + err.Error()} }

// compare lists the differences between the responses to one step that are not allowed. The path is where the responses
// belong.
func (p *Pair) compare(step Step, path string, want, got Outcome) []Diff {
	order(step.Request, want.Response)
	order(step.Request, got.Response)
	for _, each := range allowed {
		if each.settle(p, step, &want, &got) {
			p.allowed[each.name]++
		}
	}
	var diffs []Diff
	differ := func(what, a, b string) { diffs = append(diffs, Diff{Path: path + what, Want: a, Got: b}) }
	for side, response := range [2]Outcome{want, got} {
		if response.Code == codes.DeadlineExceeded && step.Limit == 0 || strings.HasPrefix(response.Text, harness) {
			differ("no response from "+beside.Names[side], want.Text, got.Text)
		}
		for _, rule := range response.Broken {
			differ("broken by "+beside.Names[side], "", rule)
		}
	}
	switch {
	case want.Code != got.Code:
		differ("code", fmt.Sprintf("%v %q", want.Code, want.Text), fmt.Sprintf("%v %q", got.Code, got.Text))
	case want.Code == codes.DeadlineExceeded:
		// For a call with a time limit this counts as a response, regardless of its text.
	case want.Text != got.Text:
		differ("text", want.Text, got.Text)
	case want.HTTP != got.HTTP:
		differ("http", want.HTTP, got.HTTP)
	case want.Response != nil && got.Response != nil:
		diffs = append(diffs, differences(path, want.Response.ProtoReflect(), got.Response.ProtoReflect())...)
	}
	return diffs
}

// differences lists the fields in which two messages of one type differ, unknown fields and presence included.
func differences(path string, want, got protoreflect.Message) (diffs []Diff) {
	if a, b := want.GetUnknown(), got.GetUnknown(); !bytes.Equal(a, b) {
		diffs = append(diffs, Diff{Path: path + "unknown fields", Want: fmt.Sprintf("%x", a), Got: fmt.Sprintf("%x", b)})
	}
	fields := want.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		name, a, b := path+string(field.Name()), want.Get(field), got.Get(field)
		switch {
		case want.Has(field) == got.Has(field) && a.Equal(b):
		case want.Has(field) && got.Has(field) && field.Message() != nil && !field.IsList():
			diffs = append(diffs, differences(name+".", a.Message(), b.Message())...)
		case field.IsList() && field.Message() != nil && a.List().Len() == b.List().Len():
			for j := range a.List().Len() {
				diffs = append(diffs, differences(fmt.Sprintf("%s[%d].", name, j), a.List().Get(j).Message(),
					b.List().Get(j).Message())...)
			}
		default:
			diffs = append(diffs, Diff{Path: name, Want: alone(want, field), Got: alone(got, field)})
		}
	}
	return diffs
}

// alone is the text of one field.
func alone(message protoreflect.Message, field protoreflect.FieldDescriptor) string {
	only := message.New()
	if message.Has(field) {
		only.Set(field, message.Get(field))
	}
	return fmt.Sprint(only.Interface())
}
