package switchovers

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

func keysAt(revisions ...int64) (keys []*mvccpb.KeyValue) {
	for i, revision := range revisions {
		key := []byte(fmt.Sprint(i))
		keys = append(keys, &mvccpb.KeyValue{Key: key, Value: key, ModRevision: revision})
	}
	return keys
}

func writesAt(revisions ...int64) (writes []write) {
	for i, revision := range revisions {
		writes = append(writes, write{key: fmt.Sprint(i), revision: revision})
	}
	return writes
}

func TestEveryGapIsAJump(t *testing.T) {
	for _, c := range []struct {
		name     string
		keys     []*mvccpb.KeyValue
		revision int64
		want     []jump
	}{
		{"none, with a put that took effect late", keysAt(2, 4, 3), 4, nil},
		{"before the first write", keysAt(901), 901, []jump{{1, 901}}},
		{"between writes", keysAt(2, 501, 502, 901), 901, []jump{{2, 501}, {502, 901}}},
		{"after the last write", keysAt(2, 3), 900, []jump{{3, 901}}},
	} {
		if got := jumpsOf(c.keys, c.revision); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestAWriteIsMissingIfItIsGoneOrHasAnotherRevision(t *testing.T) {
	writes := writesAt(2, 3, 4)
	if got := missingOf(writes, keysAt(2, 5)); !slices.Equal(got, writes[1:]) {
		t.Errorf("got %v", got)
	}
}

func TestARevisionIsReusedIfItIsOldOrGivenTwice(t *testing.T) {
	writes := writesAt(10, 11, 900, 900)
	if got := reusedOf(writes, 10); !slices.Equal(got, []write{writes[0], writes[3]}) {
		t.Errorf("got %v", got)
	}
}
