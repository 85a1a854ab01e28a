package etcdctl

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/harness/beside"
	"conformance/harness/cluster"
	"conformance/harness/options"
)

// side is one server, with etcdctl's connection settings and the values to mask in the output.
type side struct {
	server *cluster.Server
	secure bool
	// places holds the expansions of "{name}" in a script.
	places map[string]string
	// names holds the placeholders for a side's ids, ports and directories in the output.
	names []name
	// leases are the ids seen so far, in the order in which they came.
	leases []int64
}

type name struct{ text, stands string }

// newSide collects the values that always differ between the sides: ports, directories and, with separate identities, ids.
func newSide(server, second *cluster.Server, certificates string, secure, own bool) (*side, error) {
	s := &side{server: server, secure: secure, places: map[string]string{"endpoint": server.Endpoint, "second": second.Endpoint,
		"dir": server.Dir, "certificates": certificates}}
	s.names = []name{{server.Endpoint, "ENDPOINT"}, {second.Endpoint, "SECOND"}, {server.Peer(), "PEER"}, {server.Dir, "DIR"}}
	conn, err := server.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), processLimit)
	defer cancel()
	response, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return nil, err
	}
	s.places["member"] = fmt.Sprintf("%x", response.Header.MemberId)
	if own {
		s.names = append(s.names, idNames(response.Header.MemberId, "MEMBER")...)
		s.names = append(s.names, idNames(response.Header.ClusterId, "CLUSTER")...)
	}
	return s, nil
}

// idNames lets a name stand for an id however it is written.
func idNames(id uint64, stands string) []name {
	return []name{{fmt.Sprintf("%016x", id), stands}, {fmt.Sprintf("%x", id), stands}, {fmt.Sprint(id), stands}}
}

// start starts a command with the client's flags.
func (s *side) start(c command) (*child, error) {
	fill := func(text string) string {
		for place, value := range s.places {
			text = strings.ReplaceAll(text, "{"+place+"}", value)
		}
		return text
	}
	c.env = slices.Clone(c.env)
	for i := range c.env {
		c.env[i] = fill(c.env[i])
	}
	words := split(fill(c.line))
	if words[0] == "etcdutl" {
		return start(s.server.Dir, append([]string{options.Tool("etcdutl")}, words[1:]...), c)
	}
	before := []string{options.Tool("etcdctl")}
	if !strings.Contains(c.line, "--endpoints") {
		before = append(before, "--endpoints="+s.server.Endpoint)
	}
	if s.secure {
		before = append(before, "--insecure-transport=false")
	}
	return start(s.server.Dir, append(before, words...), c)
}

func (s *side) run(c command) (output, error) {
	started, err := s.start(c)
	if err != nil {
		return output{}, err
	}
	shown := started.finish()
	if touchesLeases.MatchString(c.line) {
		s.learnLeases(shown)
	}
	return shown, nil
}

// begin starts a command that does not end by itself, after those that are held beside it.
func (s *side) begin(c command) (running *child, held []*child, err error) {
	// Those of the command before may still be counted.
	waitUntil(readyLimit, func() bool { return s.watchers() == 0 })
	for _, line := range c.hold {
		each, err := s.start(command{line: line, running: true})
		if err != nil {
			return nil, held, err
		}
		held = append(held, each)
		waitUntil(holdLimit, func() bool { return each.output()[0] != "" || !each.running() })
		s.learnLeases(each.output())
	}
	before := s.watchers()
	if running, err = s.start(c); err != nil {
		return nil, held, err
	}
	watches := strings.HasPrefix(c.line, "watch") || strings.HasPrefix(c.line, "make-mirror") || len(c.hold) > 0
	if watches && len(c.while) > 0 {
		wanted := before + max(1, strings.Count(c.input, "watch "))
		waitUntil(readyLimit, func() bool { return !running.running() || s.watchers() >= wanted })
	}
	s.learnLeases(output{})
	return running, held, nil
}

// watchers reads how many watchers the server counts.
func (s *side) watchers() (count int) {
	response, err := beside.HTTP(context.Background(), s.server.Endpoint, http.MethodGet, "/metrics", "")
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	// A failed read counts as no watchers.
	body, _ := io.ReadAll(response.Body)
	_, after, _ := strings.Cut(string(body), "\netcd_debugging_mvcc_watcher_total ")
	_, _ = fmt.Sscan(after, &count)
	return count
}

var (
	touchesLeases = regexp.MustCompile(`^(lease|lock|elect)| (lease|lock|elect) `)
	granted       = regexp.MustCompile(`(lease |mutex/|election/)([0-9a-f]{8,16})\b`)
)

// learnLeases records server-chosen lease ids from a command's output and from the lease list.
func (s *side) learnLeases(shown output) {
	learn := func(id int64, byGrant bool) {
		if slices.Contains(s.leases, id) {
			return
		}
		s.leases = append(s.leases, id)
		if byGrant {
			s.places["lease"] = fmt.Sprintf("%x", id)
		}
	}
	for _, match := range granted.FindAllStringSubmatch(shown[0], -1) {
		var id int64
		if _, err := fmt.Sscanf(match[2], "%x", &id); err == nil {
			learn(id, match[1] == "lease ")
		}
	}
	conn, err := s.server.Dial()
	if err != nil {
		return
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	// With authentication on, an anonymous list fails; the ids are learned from the output.
	response, _ := pb.NewLeaseClient(conn).LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
	for _, lease := range response.GetLeases() {
		learn(lease.ID, true)
	}
}

var (
	// jsonBytes finds the fields that hold base64, so that ids inside of them can be masked.
	jsonBytes = regexp.MustCompile(`"(key|value|range_end|Key|RangeEnd)":"([A-Za-z0-9+/]*={0,2})"`)
	// A text pads an id to sixteen digits, and one in sixteen ids is shorter.
	padded = regexp.MustCompile(` +(MEMBER|CLUSTER)\b`)
	// A column's width depends on its contents.
	blanks = regexp.MustCompile(` {2,}`)
	dashes = regexp.MustCompile(`[-─═]{3,}`)
	// balancer is followed by which of its attempts a client has seen last.
	balancer = regexp.MustCompile(`(latest balancer error: )[^}\n]*`)
	numbers  = regexp.MustCompile(`0x[0-9a-f]+|\d+`)
)

// comparable replaces each side's own values with placeholders. masks handles the other expected differences.
func (s *side) comparable(c command, shown output) output {
	if strings.Contains(c.line, "-w protobuf") {
		shown[0] = wireText(shown[0])
	}
	names := slices.Clone(s.names)
	for i, id := range s.leases {
		names = append(names, idNames(uint64(id), fmt.Sprintf("LEASE%d", i+1))...)
	}
	// The longest first, so that none is replaced inside of another.
	slices.SortStableFunc(names, func(a, b name) int { return cmp.Compare(len(b.text), len(a.text)) })
	for i, text := range shown {
		text = jsonBytes.ReplaceAllStringFunc(text, func(field string) string {
			parts := jsonBytes.FindStringSubmatch(field)
			plain, err := base64.StdEncoding.DecodeString(parts[2])
			if err != nil {
				return field
			}
			return fmt.Sprintf("%q:bytes(%q)", parts[1], plain)
		})
		for _, each := range names {
			text = strings.ReplaceAll(text, each.text, each.stands)
		}
		text = padded.ReplaceAllString(text, " $1")
		if strings.Contains(c.line, "-w table") {
			text = blanks.ReplaceAllString(dashes.ReplaceAllString(text, "---"), " ")
		}
		if c.loose {
			text = numbers.ReplaceAllString(balancer.ReplaceAllString(text, "$1…"), "N")
		}
		shown[i] = text
	}
	if strings.HasPrefix(c.line, "lease list") {
		// etcd lists leases by the time that is left.
		lines := strings.Split(shown[0], "\n")
		slices.Sort(lines)
		shown[0] = strings.Join(lines, "\n")
	}
	return shown
}
