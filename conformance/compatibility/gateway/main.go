// Package gateway sends the same JSON requests to both servers and compares status, headers, bodies
// and stream lines byte for byte. Times, terms, sizes and random ids are masked.
package gateway

import (
	"conformance/harness/beside"
	"conformance/harness/options"
	"context"
	"embed"
)

//go:embed scripts
var files embed.FS

var masks = []beside.Mask{
	beside.NewMask("", `(?m)^Content-Length\[\d+\]\n`, ""),
	// etcd's gateway reports an expired deadline from its own timer or from the server, whichever is
	// first.
	beside.NewMask("", `stream terminated by RST_STREAM with error code: CANCEL`, "context deadline exceeded"),
	// Go's protobuf varies its whitespace between builds on purpose: after a comma, between text
	// fields, and after "proto:".
	beside.NewMask("", `, `, ","),
	beside.NewMask("", `  |\x{a0}`, " "),
	// Terms and indexes of Raft, sizes of files, tokens.
	beside.NewMask("", `"(raft_term|raftTerm|raftIndex|raftAppliedIndex|commit|applied|term|token|blob)":("[^"]*"|[0-9]+)`, `"$1":"..."`),
	// A size of 0 is omitted.
	beside.NewMask("", `"(dbSize|dbSizeInUse|remaining_bytes)":"[0-9]+",`, ""),
	// Small ids come from the scripts, large ones are random. Keys may end in a lease id.
	beside.NewMask("", `"ID":"[0-9]{12,}"`, `"ID":"..."`),
	beside.NewMask("", `"key":"[A-Za-z0-9+/]{20,}=*"`, `"key":"..."`),
}

// goParserError matches the errors of encoding/json and protojson. Status, headers and gRPC code must still be equal.
const goParserError = `\{"code":3,"message":"(proto: |invalid (character|escape sequence) |(unexpected EOF|exceeded max depth)")`

var known = []beside.Known{
	{Want: goParserError, Got: `\{"code":3,"message":"invalid JSON request: `, Reason: "the text comes from Go's JSON parsers"},
	{Want: `"code":3,.*illegal base64 data`, Got: `"code":3,"message":"invalid binary header `, Reason: "the text comes from Go's base64 decoder"},
	{Request: `\{"a":"\\ud[8c]00`, Want: goParserError, Got: "key is not provided", Reason: "unpaired surrogates in unknown fields are ignored"},
}

// Main is the area gateway.
func Main(context.Context) error {
	programs := beside.Programs(options.Parse(nil).Meridian)
	scripts, err := beside.ReadScripts(files)
	if err != nil {
		return err
	}
	report := beside.Report{Masks: masks, Known: known}
	if options.InAccount() {
		report.Known = append(report.Known, beside.Known{Want: `"alarms":\[\{"memberID":"5","alarm":"CORRUPT"\}\]`,
			Got: `"alarms":\[\{"alarm":"CORRUPT"\}\]`, Reason: "a tenant's CORRUPT alarm names no member"})
	}
	for _, script := range append(scripts, everyRoute()) {
		if err := report.Run(programs, script); err != nil {
			return err
		}
	}
	return report.Verdict()
}

// everyRoute checks that each path exists under /v3 and /v3beta, accepts only POST, and parses
// JSON.
func everyRoute() beside.Script {
	script := beside.Script{Name: "every route"}
	for _, method := range beside.Methods {
		for _, route := range method.Routes {
			beta := "/v3beta" + route[len("/v3"):]
			lines := []string{"GET " + route, "POST " + route + ` {"`, "POST " + beta + " [1]"}
			if method.Stream.ServerStreams {
				lines = []string{"GET " + route, "PUT " + beta}
			}
			for _, line := range lines {
				script.Requests = append(script.Requests, beside.Request{Line: line})
			}
		}
	}
	return script
}
