package differential

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// generator draws the next request. Keys, values, lease ids and revisions come from small sets,
// so that requests collide; a share of everything is invalid. It depends on the seed and on
// what etcd answered, nothing else.
type generator struct {
	*rand.Rand
	pair  *Pair
	mix   Mix
	kinds []kind
	// queue holds steps that must follow the one just drawn; delayed are those that follow later.
	queue   []Step
	delayed []delayed
}

// kind is a sort of request, and how often it is drawn beside the others.
type kind struct {
	weight int
	draw   func(*generator) Step
}

// delayed are steps that follow after so many others.
type delayed struct {
	after int
	steps func() []Step
}

func newGenerator(seed uint64, episode int, pair *Pair, mix Mix) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(episode))), pair: pair, mix: mix, kinds: slices.Clone(kinds)}
	for _, each := range serviceKinds {
		g.kinds = append(g.kinds, kind{each.weight * mix.Services, each.draw})
	}
	if mix.Auth {
		g.kinds = append(g.kinds, authKinds...)
		g.queue = g.authPrologue()
	}
	return g
}

// next generates a step with its caller and transport.
func (g *generator) next() Step {
	if g.mix.Auth {
		g.renewTokens()
	}
	queued := len(g.queue) > 0
	step := g.draw()
	if g.mix.Auth {
		step.As = rootCaller
		if !queued {
			step.As = g.caller(step)
		}
	}
	if g.chance(g.mix.Gateway) && throughGateway(step) {
		step.Gateway = 1 + g.IntN(gatewayForms)
	}
	if g.mix.Members > 1 {
		step.Member = g.IntN(g.mix.Members)
	}
	return step
}

func (g *generator) draw() Step {
	if len(g.queue) > 0 {
		step := g.queue[0]
		g.queue = g.queue[1:]
		return step
	}
	g.delayed = slices.DeleteFunc(g.delayed, func(each delayed) bool { return each.after < 0 })
	for i := range g.delayed {
		if g.delayed[i].after--; g.delayed[i].after < 0 {
			g.queue = append(g.queue, g.delayed[i].steps()...)
		}
	}
	sum := 0
	for _, each := range g.kinds {
		sum += each.weight
	}
	drawn := g.IntN(sum)
	i := slices.IndexFunc(g.kinds, func(each kind) bool {
		drawn -= each.weight
		return drawn < 0
	})
	step := g.kinds[i].draw(g)
	if step.Request != nil && g.chance(2) {
		step.HasLeader = 1
	}
	return step
}

// chance is true in so many of a hundred cases.
func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

// maybe is the value in so many of a hundred cases, and else none.
func maybe[T any](g *generator, percent int, value T) T {
	if g.chance(percent) {
		return value
	}
	var none T
	return none
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

// times draws so many.
func times[T any](count int, draw func() T) []T {
	var all []T
	for range count {
		all = append(all, draw())
	}
	return all
}

// enum draws a value of an enumeration, and rarely one that it does not have.
func enum[E interface {
	~int32
	protoreflect.Enum
}](g *generator) E {
	count := E(0).Descriptor().Values().Len()
	if g.chance(2) {
		return pick(g, -1, E(count))
	}
	return E(g.IntN(count))
}

// with puts a message into the field of its type: an operation into a RequestOp, a request into a WatchRequest.
func with[T proto.Message](union T, message proto.Message) T {
	fields := union.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message() == message.ProtoReflect().Descriptor() {
			union.ProtoReflect().Set(fields.Get(i), protoreflect.ValueOfMessage(message.ProtoReflect()))
		}
	}
	return union
}

var keys = []string{
	"a", "a\x00", "aa", "ab", "b", "b/1", "b/2", "b/2/x", "b/3", "c", "c/", "c0", "d",
	"\x00", "\x00\x00", "\xff", "\xff\xff", "\xfe\xff", "\xc3\x28", "z",
}

// key is one of the few keys; rarely empty, rarely new.
func (g *generator) key() []byte {
	switch {
	case g.chance(1):
		return nil
	case g.chance(2):
		return g.bytes(2)
	}
	return []byte(pick(g, keys...))
}

func (g *generator) bytes(count int) []byte {
	return times(count, func() byte { return byte(g.IntN(256)) })
}

// span is a key and the end of its range, or, in so many of a hundred cases, everything.
func (g *generator) span(everything int) (key, end []byte) {
	if g.chance(everything) {
		return []byte{0}, []byte{0}
	}
	key = g.key()
	return key, g.rangeEnd(key)
}

// rangeEnd belongs to a key: none, a prefix's end, everything above, or any key at all, so
// that empty and inverted ranges occur. With authentication on there are none of these: etcd
// judges the rights on them by the shape that its tree of permissions happens to have.
func (g *generator) rangeEnd(key []byte) []byte {
	end := g.anyRangeEnd(key)
	if g.mix.Auth && len(end) > 0 && string(end) != "\x00" && bytes.Compare(end, key) <= 0 {
		return prefixEnd(key)
	}
	return end
}

func (g *generator) anyRangeEnd(key []byte) []byte {
	switch g.IntN(10) {
	case 0, 1, 2, 3, 4:
		return nil
	case 5, 6:
		return prefixEnd(key)
	case 7:
		return []byte{0}
	}
	return g.key()
}

func prefixEnd(key []byte) []byte {
	return []byte(clientv3.GetPrefixRangeEnd(string(key)))
}

func (g *generator) value() []byte {
	switch g.IntN(12) {
	case 0:
		return nil
	case 1:
		return make([]byte, g.IntN(2000))
	case 2, 3:
		return g.bytes(g.IntN(40))
	}
	return []byte(pick(g, "1", "2", "3", "x", "y"))
}

// nearby is a revision around the present, weighted to the valid, with every kind of the invalid.
func (g *generator) nearby() int64 {
	now, compacted := g.pair.revision, g.pair.compacted
	past := max(1, now-int64(g.IntN(30)))
	odd := pick[int64](g, -1, -7, 0, 1, 2, 1<<62)
	return pick(g, now, now+1, now+int64(g.IntN(1000)), compacted-1, compacted, compacted+1, odd,
		past, past, past, past, past, past, past, past, past)
}

func (g *generator) leaseID() int64 {
	return cmp.Or(maybe(g, 3, pick[int64](g, 77, -77)), pick[int64](g, 1, 2, 3, 4, 5, 6, -6, 0x7000000000000001))
}
