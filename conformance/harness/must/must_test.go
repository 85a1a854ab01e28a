package must

import (
	"errors"
	"strconv"
	"strings"
	"testing"
)

func TestAnErrorEndsTheStepAndNamesItsLine(t *testing.T) {
	cause := errors.New("cause")
	for _, step := range []func(){
		func() { Do(cause) },
		func() { Get(0, cause) },
	} {
		after := false
		err := Try(func() {
			step()
			after = true
		})
		if after || !errors.Is(err, cause) || !strings.HasPrefix(err.Error(), "must_test.go:") {
			t.Errorf("went on: %v, error: %v", after, err)
		}
	}
}

func TestAStepWithoutAnErrorGoesOn(t *testing.T) {
	number := 0
	err := Try(func() {
		Do(nil)
		number = Get(strconv.Atoi("7"))
	})
	if err != nil || number != 7 {
		t.Errorf("%d, %v", number, err)
	}
}

func TestOtherPanicsGoOn(t *testing.T) {
	defer func() {
		if reason := recover(); reason != "a fault of the judge" {
			t.Errorf("recovered %v", reason)
		}
	}()
	_ = Try(func() { panic("a fault of the judge") })
}
