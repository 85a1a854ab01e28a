package cosmos

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// properties are the fields of a database, a container, an item or an offer.
type properties map[string]json.RawMessage

func (p properties) set(name string, value any) { p[name] = encode(value) }

// fill sets a field that the client has left out.
func (p properties) fill(name, text string) {
	if p[name] == nil {
		p[name] = json.RawMessage(text)
	}
}

// links are the kinds of children that a resource of each kind names.
var links = map[string][]string{
	"dbs":   {"colls", "users"},
	"colls": {"docs", "sprocs", "triggers", "udfs", "conflicts"},
	"docs":  {"attachments"},
}

// rid is the service's own id of a resource. It begins with that of the resource's owner.
type rid []byte

func (r rid) String() string {
	return strings.ReplaceAll(base64.StdEncoding.EncodeToString(r), "/", "-")
}

// child makes the id of a new resource of a kind. The number must be unique in the account.
func (r rid) child(kind string, number int) rid {
	switch kind {
	case "offers":
		return rid{byte(number), byte(number >> 8), byte(number >> 16)}
	case "dbs":
		// Two accounts do not share ids.
		own := make(rid, 4)
		rand.Read(own)
		return own
	case "colls":
		return binary.BigEndian.AppendUint32(slices.Clone(r), uint32(number)|1<<31)
	case "pkranges":
		return binary.LittleEndian.AppendUint64(slices.Clone(r), uint64(number)|0x50<<56)
	}
	return binary.LittleEndian.AppendUint64(slices.Clone(r), uint64(number))
}

// completeContainer adds the settings that the service gives every container.
func completeContainer(container properties) error {
	container.fill("conflictResolutionPolicy", `{"mode":"LastWriterWins","conflictResolutionPath":"/_ts","conflictResolutionProcedure":""}`)
	container.fill("geospatialConfig", `{"type":"Geography"}`)
	container.fill("indexingPolicy", `{}`)

	policy := properties{}
	if err := json.Unmarshal(container["indexingPolicy"], &policy); err != nil {
		return err
	}
	if policy == nil {
		policy = properties{}
	}
	policy.fill("indexingMode", `"consistent"`)
	policy.fill("automatic", `true`)
	if policy["excludedPaths"] == nil {
		policy.fill("includedPaths", `[{"path":"/*"}]`)
	}
	policy.fill("includedPaths", `[]`)
	policy.fill("excludedPaths", `[]`)

	type path struct {
		Path string `json:"path"`
	}
	var excluded []path
	if err := json.Unmarshal(policy["excludedPaths"], &excluded); err != nil {
		return err
	}
	if tag := (path{`/"_etag"/?`}); !slices.Contains(excluded, tag) {
		policy.set("excludedPaths", append(excluded, tag))
	}
	container.set("indexingPolicy", policy)
	return nil
}

// onlyRange is the one partition key range of a container.
const onlyRange = `{"id":"0","minInclusive":"","maxExclusive":"FF","ridPrefix":0,"throughputFraction":1,"status":"online",` +
	`"parents":[],"lsn":1}`

// offerFor returns the offer for the throughput that a create asks for in its headers, or nil if it asks for none.
func offerFor(created state, header http.Header) []byte {
	// What is missing or invalid counts as zero.
	var autoscale struct {
		Most int `json:"maxThroughput"`
	}
	_ = json.Unmarshal([]byte(header.Get("x-ms-cosmos-offer-autopilot-settings")), &autoscale)
	manual, _ := strconv.Atoi(header.Get("x-ms-offer-throughput"))
	most := cmp.Or(autoscale.Most, manual)
	if most == 0 {
		return nil
	}

	content := map[string]any{"offerThroughput": most, "offerIsRUPerMinuteThroughputEnabled": false,
		"offerMinimumThroughputParameters": map[string]int{"maxThroughputEverProvisioned": most, "maxConsumedStorageEverInKB": 0}}
	if autoscale.Most != 0 {
		// This is what an idle container is scaled to.
		content["offerThroughput"] = most / 10
		content["offerAutopilotSettings"] = autoscale
		content["offerLastReplaceTimestamp"] = created.since.Unix()
	}
	return encode(map[string]any{"offerVersion": "V2", "offerType": "Invalid", "resource": created.self,
		"offerResourceId": created.rid.String(), "content": content})
}
