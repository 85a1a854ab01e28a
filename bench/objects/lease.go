package objects

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Lease is the lease of a node, about 570 bytes. Nearly all writes renew one, so it is encoded once, and a renewal
// overwrites the two times in a copy.
func Lease(node int) Object {
	// The placeholder's seconds and nanoseconds take five bytes each, as those of every renewal do.
	placeholder := time.Unix(1<<33, leastNanoseconds)
	encoded := encodeLease(node, placeholder)
	seconds := binary.AppendUvarint(nil, uint64(placeholder.Unix()))
	managed, renewal := bytes.Index(encoded, seconds), bytes.LastIndex(encoded, seconds)
	nanoseconds := renewal + len(seconds) + 1

	return Object{Key: []byte(Leases + machineOf(node).name), Value: func(renewed time.Time) []byte {
		renewed = withLongFraction(renewed)
		value := slices.Clone(encoded)
		binary.PutUvarint(value[managed:], uint64(renewed.Unix()))
		binary.PutUvarint(value[renewal:], uint64(renewed.Unix()))
		binary.PutUvarint(value[nanoseconds:], uint64(renewed.Nanosecond()))
		return value
	}}
}

// leastNanoseconds is a whole number of microseconds above 2²⁸, from where a varint has five bytes.
const leastNanoseconds = 270_000_000

// withLongFraction moves a time from the beginning of a second to its middle, and keeps the microseconds that a lease has.
func withLongFraction(t time.Time) time.Time {
	if t.Nanosecond() < leastNanoseconds {
		t = t.Add(time.Second / 2)
	}
	return t.Truncate(time.Microsecond)
}

func encodeLease(node int, renewed time.Time) []byte {
	m, d := machineOf(node), diceOf(ofLease, node)
	lease := capturedLease.DeepCopy()
	lease.Name, lease.UID, lease.CreationTimestamp = m.name, types.UID(d.uuid()), d.soonAfter(m.created)
	setOwner(&lease.ObjectMeta, m.name, m.uid)

	lease.ManagedFields[0].Time.Time = renewed
	lease.Spec.HolderIdentity, lease.Spec.RenewTime.Time = &m.name, renewed
	return encode(lease)
}
