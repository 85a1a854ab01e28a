package load

import (
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// Forgery corrupts the record of a valid episode. Tests use it to verify that the checks fail for the right reason.
type Forgery struct {
	Forge func(*Record)
	// About is a substring of the expected finding.
	About string
}

// Forgeries are one of each kind.
var Forgeries = map[string]Forgery{
	"lost write": {func(r *Record) {
		o := *r.acknowledged()
		o.value, o.call, o.end = "never written", r.Now(), r.Now()
		r.operations = append(r.operations, &o)
	}, "LOST"},
	"other revision": {func(r *Record) { r.acknowledged().revision++ }, "another revision"},
	"refused write":  {func(r *Record) { r.acknowledged().noSpace = true }, "refused because the disk is full, and yet"},
	"invented write": {func(r *Record) { r.acknowledged().value = "another" }, "no client asked for"},
	"changed event": {func(r *Record) {
		seen := r.watched["m1"]
		seen[0].event = proto.Clone(seen[0].event).(*mvccpb.Event)
		seen[0].event.Kv.Version += 7
	}, "the watcher of m1 saw"},
	"gap in a watch": {func(r *Record) { r.watched["m1"] = r.watched["m1"][1:] }, "the watcher of m1 saw"},
	"changed read": {func(r *Record) {
		for _, o := range r.operations {
			if o.kind == get && o.shown != nil {
				o.shown = proto.Clone(o.shown).(*mvccpb.KeyValue)
				o.shown.Value = []byte("another")
				return
			}
		}
	}, "not in history"},
	"changed hash":     {func(r *Record) { r.hashes[len(r.hashes)-1].value++ }, "hash"},
	"revision to come": {func(r *Record) { r.highest = 1 << 40 }, "revision went back"},
}

// acknowledged is a put that was.
func (r *Record) acknowledged() *operation {
	for _, o := range r.operations {
		if o.kind == put && o.done {
			return o
		}
	}
	panic("no put was acknowledged")
}

// ForgeLeases records a TTL of one hour for every unrenewed lease, so that its expiry appears early.
func (s *Session) ForgeLeases() {
	for _, one := range s.leases.live(false) {
		s.leases.mu.Lock()
		one.ttl = time.Hour
		s.leases.mu.Unlock()
	}
}
