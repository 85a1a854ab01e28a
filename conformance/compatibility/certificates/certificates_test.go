package certificates

import (
	"os"
	"testing"
	"time"
)

// TestAnswers writes the rows that the tests of crates/tls hold against Meridian's own check, if UPDATE is set.
func TestAnswers(t *testing.T) {
	if os.Getenv("UPDATE") == "" {
		t.Skip("UPDATE is not set")
	}
	if err := os.WriteFile("../../../crates/tls/tests/answers.txt", answersOfGo(time.Now()), 0o644); err != nil {
		t.Fatal(err)
	}
}
