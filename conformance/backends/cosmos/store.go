package cosmos

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
)

// store keeps databases, containers, items and throughputs by their folders and ids. The items of each partition have a folder.
type store struct {
	folders map[string]map[string]resource
	// lsn counts the changes that were ever made. changed has the times of the latest, as far back as a region may lag.
	lsn     int
	changed []time.Time
}

// resource is the states of one of them, the newest first, as far back as a region may lag.
type resource []state

// state is a version of a resource, valid from a given time.
type state struct {
	since time.Time
	// lsn is the number of the change that made it.
	lsn int
	rid rid
	// self is the resource's path of rids, and tag the state's ETag with its quotes.
	self, tag string
	// body is nil while there is none.
	body []byte
	// numbers are the fields by which items are searched.
	numbers map[string]float64
}

// keptFor is longer than any region lags.
const keptFor = time.Minute

// at is the state at a moment; one without a body if there was none.
func (r resource) at(moment time.Time) state {
	for _, s := range r {
		if !s.since.After(moment) {
			return s
		}
	}
	return state{}
}

// place is the folder that a request is about, and the id there, if it names one.
func (q *query) place() (folder, id string) {
	last := len(q.parts) - 1
	if last%2 == 1 {
		last, id = last-1, q.parts[last]
	}
	folder = strings.Join(q.parts[:last+1], "/")
	if q.ofItem() {
		folder += q.partition
	}
	return folder, id
}

// target is what a request is about.
type target struct {
	// owner is the container of an item or the database of a container; empty at the top.
	owner        state
	kind, folder string
}

// answer executes a request on the items as of a given time, with a limit on the page size.
func (s *store) answer(q *query, moment time.Time, most int) *answer {
	var owner state
	for inside := 2; inside < len(q.parts); inside += 2 {
		if owner = s.at(strings.Join(q.parts[:inside-1], "/"), q.parts[inside-1], time.Now()); owner.body == nil {
			return refusal(http.StatusNotFound, 1003, "Owner resource does not exist")
		}
	}
	if meant := q.header.Get("x-ms-cosmos-intended-collection-rid"); q.ofItem() && meant != "" && meant != owner.rid.String() {
		return refusal(http.StatusBadRequest, 1024, "The container is another than the one of this name that the client knows.")
	}

	folder, id := q.place()
	given := s.execute(q, target{owner, q.kind(), folder}, id, moment, most)
	if q.ofItem() {
		given.set("x-ms-content-path", owner.rid.String())
	}
	return given
}

func (s *store) execute(q *query, in target, id string, moment time.Time, most int) *answer {
	old, tag := s.at(in.folder, id, time.Now()), q.header.Get("If-Match")
	switch {
	case q.isBatch():
		return s.executeBatch(q, in)
	case q.operation == search:
		return s.search(q, in, moment, most)
	case id == "" && (q.method == http.MethodGet || q.asks()):
		return s.list(q, in)
	case q.method == http.MethodPost:
		return s.create(q, in)
	case q.method == http.MethodGet:
		old = s.at(in.folder, id, moment)
	}
	switch {
	case old.body == nil:
		return refusal(http.StatusNotFound, 0, "Entity with the specified id does not exist in the system.")
	case q.method == http.MethodGet:
		return old.read(q.header.Get("If-None-Match"))
	case tag != "" && tag != old.tag:
		return refusal(http.StatusPreconditionFailed, 0, "One of the specified pre-condition is not met")
	case q.method == http.MethodPut:
		return s.write(in, id, q.body)
	}
	s.keep(in.folder, id, state{})
	for inside := range s.folders {
		if strings.HasPrefix(inside, in.folder+"/"+id+"/") {
			delete(s.folders, inside)
		}
	}
	return &answer{status: http.StatusNoContent, header: http.Header{}, size: len(old.body)}
}

// lsnAt is the number of the last change that was made until a moment.
func (s *store) lsnAt(moment time.Time) int {
	earlier := sort.Search(len(s.changed), func(i int) bool { return s.changed[i].After(moment) })
	return s.lsn - (len(s.changed) - earlier)
}

func (s *store) at(folder, id string, moment time.Time) state {
	return s.folders[folder][id].at(moment)
}

func (s state) answer(status int) *answer {
	return &answer{status: status, header: http.Header{"Etag": {s.tag}}, body: s.body, size: len(s.body)}
}

// read answers a point read, without a body if the client has this state already.
func (s state) read(ifNoneMatch string) *answer {
	given := s.answer(http.StatusOK)
	given.set("x-ms-item-lsn", strconv.Itoa(s.lsn), "x-ms-cosmos-item-llsn", strconv.Itoa(s.lsn))
	if ifNoneMatch == s.tag || ifNoneMatch == "*" {
		given.status, given.body = http.StatusNotModified, nil
	}
	return given
}

// create makes what the body says, unless it is there. A container has one partition, as the service calls it, and may be
// granted a throughput of its own: https://learn.microsoft.com/rest/api/cosmos-db/offers
func (s *store) create(q *query, in target) *answer {
	var named struct{ ID string }
	if err := json.Unmarshal(q.body, &named); err != nil || named.ID == "" {
		return refusal(http.StatusBadRequest, 0, fmt.Sprintf("no id: %v", err))
	}
	if s.at(in.folder, named.ID, time.Now()).body != nil {
		return refusal(http.StatusConflict, 0, "Resource with specified id or name already exists.")
	}
	given := s.write(in, named.ID, q.body)
	if given.status != http.StatusOK {
		return given
	}
	given.status = http.StatusCreated
	if q.ofItem() {
		return given
	}

	created := s.at(in.folder, named.ID, time.Now())
	if in.kind == "colls" {
		s.write(target{created, "pkranges", in.folder + "/" + named.ID + "/pkranges"}, "0", []byte(onlyRange))
	}
	// Offers are kept by the rid of what they are for, which a query for one names.
	if offer := offerFor(created, q.header); offer != nil {
		s.write(target{kind: "offers", folder: "offers"}, created.rid.String(), offer)
	}
	return given
}

// write stores a new version of a resource, with the properties that the service adds.
func (s *store) write(in target, id string, body []byte) *answer {
	var fields properties
	err := json.Unmarshal(body, &fields)
	if err == nil && fields == nil {
		err = errors.New("the body is no JSON object")
	}
	if err == nil && in.kind == "colls" {
		err = completeContainer(fields)
	}
	if err != nil {
		return refusal(http.StatusBadRequest, 0, err.Error())
	}

	now := time.Now().Unix()
	next := state{lsn: s.lsn + 1, rid: s.at(in.folder, id, time.Now()).rid, numbers: map[string]float64{}}
	if next.rid == nil {
		next.rid = in.owner.rid.child(in.kind, next.lsn)
	}
	next.self = in.owner.self + in.kind + "/" + next.rid.String() + "/"
	next.tag = fmt.Sprintf(`"%08x-0000-0d00-0000-%08x0000"`, next.lsn, now)
	for name, raw := range fields {
		if number, err := strconv.ParseFloat(string(raw), 64); err == nil {
			next.numbers[name] = number
		}
	}

	if in.kind == "offers" {
		fields.set("id", next.rid.String())
	}
	fields.set("_rid", next.rid.String())
	fields.set("_self", next.self)
	fields.set("_etag", next.tag)
	fields.set("_ts", now)
	for _, child := range links[in.kind] {
		fields.set("_"+child, child+"/")
	}
	next.body = encode(fields)
	s.keep(in.folder, id, next)
	return next.answer(http.StatusOK)
}

func (s *store) keep(folder, id string, next state) { s.keepAt(folder, id, next, time.Now()) }

// keepAt stores a state that is valid from a moment, which must not precede that of any earlier change.
func (s *store) keepAt(folder, id string, next state, moment time.Time) {
	if s.folders[folder] == nil {
		s.folders[folder] = map[string]resource{}
	}
	next.since = moment
	s.lsn++
	s.changed = append(s.changed, next.since)
	for next.since.Sub(s.changed[0]) > keptFor {
		s.changed = s.changed[1:]
	}

	states := append(resource{next}, s.folders[folder][id]...)
	if old := slices.IndexFunc(states, func(s state) bool { return next.since.Sub(s.since) > keptFor }); old >= 0 {
		states = states[:old+1]
	}
	s.folders[folder][id] = states
}

// list answers with all that there is in a folder that is none of items.
func (s *store) list(q *query, in target) *answer {
	names := map[string]string{"dbs": "Databases", "colls": "DocumentCollections", "pkranges": "PartitionKeyRanges", "offers": "Offers"}
	found := []json.RawMessage{}
	for id, r := range s.folders[in.folder] {
		// Offers are queried by their resource.
		if now := r.at(time.Now()); now.body != nil && (!q.asks() || strings.Contains(string(q.body), id)) {
			found = append(found, now.body)
		}
	}
	given := made(http.StatusOK, map[string]any{"_rid": in.owner.rid.String(), names[in.kind]: found, "_count": len(found)})
	given.set("x-ms-item-count", strconv.Itoa(len(found)))

	// Clients read the partitions as a feed, to its end.
	if in.kind == "pkranges" {
		tag := strconv.Quote(strconv.Itoa(in.owner.lsn))
		given.set("Etag", tag)
		if q.header.Get("If-None-Match") == tag {
			given.status, given.body = http.StatusNotModified, nil
		}
	}
	return given
}

// replyLimit is the most that a page holds: https://learn.microsoft.com/azure/cosmos-db/concepts-limits
const replyLimit = 4 << 20

// ranges is the only form of queries that Meridian has.
var ranges = regexp.MustCompile(`^SELECT \* FROM c WHERE c\.(\w+) >= @from AND c\.(\w+) < @to ORDER BY c\.(\w+)$`)

// search answers a query for a range of a partition's items in the order of a field, no larger than the service would.
func (s *store) search(q *query, in target, moment time.Time, most int) *answer {
	var asked struct {
		Query      string
		Parameters []struct {
			Name  string
			Value float64
		}
	}
	err := json.Unmarshal(q.body, &asked)
	fields := ranges.FindStringSubmatch(asked.Query)
	if err != nil || fields == nil || fields[1] != fields[2] || fields[1] != fields[3] || q.partition == "" {
		return refusal(http.StatusBadRequest, 0, fmt.Sprintf("the emulated account knows no such query: %s %v", q.body, err))
	}
	field, limits := fields[1], map[string]float64{}
	for _, parameter := range asked.Parameters {
		limits[parameter.Name] = parameter.Value
	}
	from, next := limits["@from"], q.header.Get("x-ms-continuation")
	if next != "" {
		from, _ = strconv.ParseFloat(next, 64)
	}
	var found []state
	for id, r := range s.folders[in.folder] {
		if r[0].body == nil && time.Since(r[0].since) > keptFor {
			delete(s.folders[in.folder], id)
		}
		shown := r.at(moment)
		if number, has := shown.numbers[field]; has && number >= from && number < limits["@to"] {
			found = append(found, shown)
		}
	}
	slices.SortFunc(found, func(a, b state) int { return cmp.Compare(a.numbers[field], b.numbers[field]) })
	if hint, err := strconv.Atoi(q.header.Get("x-ms-max-item-count")); err == nil && hint > 0 && (most == 0 || hint < most) {
		most = hint
	}
	page, size := []json.RawMessage{}, 0
	for ; len(page) < len(found) && (most == 0 || len(page) < most); size += len(found[len(page)-1].body) {
		if len(page) > 0 && size+len(found[len(page)].body) > replyLimit {
			break
		}
		page = append(page, found[len(page)].body)
	}
	given := made(http.StatusOK, map[string]any{"_rid": in.owner.rid.String(), "Documents": page, "_count": len(page)})
	given.items = len(page)
	given.header.Set("x-ms-item-count", strconv.Itoa(len(page)))
	if len(page) < len(found) {
		// The next page begins with the item that this one has no room for.
		given.header.Set("x-ms-continuation", strconv.FormatFloat(found[len(page)].numbers[field], 'f', -1, 64))
	}
	return given
}
