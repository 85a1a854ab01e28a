package objects

import (
	"bytes"
	"os"
	"regexp"
	"testing"
	"time"

	"conformance/harness/must"
)

var kinds = []struct {
	name     string
	captured message
	numbered func(int) Object
}{{"lease", capturedLease, Lease}, {"node", capturedNode, Node}, {"pod", capturedPod, Pod}}

func TestTheEncodingIsThatOfTheAPIServer(t *testing.T) {
	for _, kind := range kinds {
		stored := must.Get(os.ReadFile("testdata/" + kind.name + ".stored"))
		if encoded := encode(kind.captured); !bytes.Equal(encoded, stored) {
			t.Errorf("the %s is encoded as\n%q\nand was stored as\n%q", kind.name, encoded, stored)
		}
	}
}

func TestObjectsShareNoIdentityWithTheCapturedOnes(t *testing.T) {
	identities := regexp.MustCompile(`[0-9a-f-]{36}|ip-[0-9-]+|i-0[0-9a-f]{16}|\d+\.\d+\.\d{3}\.\d+|kube-api-access-\w{5}`)
	digests := regexp.MustCompile(`sha256:[0-9a-f]{64}`)
	for _, kind := range kinds {
		made := kind.numbered(7).Value(time.Now())
		for _, identity := range identities.FindAll(digests.ReplaceAll(encode(kind.captured), nil), -1) {
			if bytes.Contains(made, identity) {
				t.Errorf("another %s has %s too", kind.name, identity)
			}
		}
	}
}

func TestAnObjectChangesOnlyWithTime(t *testing.T) {
	now := time.Now()
	for _, kind := range kinds {
		value := kind.numbered(7).Value(now)
		if !bytes.Equal(value, kind.numbered(7).Value(now)) || bytes.Equal(value, kind.numbered(7).Value(now.Add(time.Second))) {
			t.Errorf("a %s does not follow from its number and its time", kind.name)
		}
	}
}

func TestARenewedLeaseIsTheSameAsOneEncodedAnew(t *testing.T) {
	for node := range 100 {
		renewed := time.Unix(1_800_000_000, int64(node)*10_101_010)
		if !bytes.Equal(Lease(node).Value(renewed), encodeLease(node, withLongFraction(renewed))) {
			t.Errorf("the lease of node %d differs at %v", node, renewed)
		}
	}
}

func TestNoTwoObjectsShareAKey(t *testing.T) {
	const count = 30_000
	for _, kind := range kinds {
		keys := map[string]bool{}
		for number := range count {
			keys[string(kind.numbered(number).Key)] = true
		}
		if len(keys) != count {
			t.Errorf("%d of the kind %s have %d keys", count, kind.name, len(keys))
		}
	}
}

func BenchmarkValue(b *testing.B) {
	for _, kind := range kinds {
		b.Run(kind.name, func(b *testing.B) {
			object := kind.numbered(7)
			for b.Loop() {
				b.SetBytes(int64(len(object.Value(time.Now()))))
			}
		})
	}
}
