package kill

import (
	"errors"
	"testing"

	"conformance/harness/load"
	"conformance/harness/must"
)

func TestTheNegativeControlAcceptsOnlyALostWrite(t *testing.T) {
	if err := requireLoss(must.Try(func() { must.Do(load.ErrLost) })); err != nil {
		t.Error(err)
	}
	for _, other := range []error{nil, errors.New("mount: no loop device")} {
		if requireLoss(other) == nil {
			t.Errorf("%v passes for a lost write", other)
		}
	}
}
