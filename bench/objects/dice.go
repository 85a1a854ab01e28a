package objects

import (
	"math/rand/v2"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// dice draw the random parts of one thing, the same ones each time.
type dice struct{ *rand.Rand }

// subject keeps apart the dice of different things with the same number.
type subject uint64

const (
	ofMachine subject = iota + 1
	ofLease
	ofNode
	ofDeployment
	ofPod
	ofContainer
)

func diceOf(s subject, number int) dice {
	// An odd factor spreads neighbouring numbers over all bits of the seed.
	const spread = 0x9e3779b97f4a7c15
	return dice{rand.New(rand.NewPCG(uint64(s)*spread, uint64(number)*spread))}
}

func (d dice) text(alphabet string, length int) []byte {
	text := make([]byte, length)
	for i := range text {
		text[i] = alphabet[d.IntN(len(alphabet))]
	}
	return text
}

const (
	hexDigits     = "0123456789abcdef"
	suffixLetters = "bcdfghjklmnpqrstvwxz2456789"
)

func (d dice) hex(length int) string { return string(d.text(hexDigits, length)) }

// suffix is what Kubernetes appends to a generated name.
func (d dice) suffix(length int) string { return string(d.text(suffixLetters, length)) }

// uuid is one of version 4.
func (d dice) uuid() string {
	id := d.text(hexDigits, 36)
	id[8], id[13], id[18], id[23] = '-', '-', '-', '-'
	id[14], id[19] = '4', "89ab"[d.IntN(4)]
	return string(id)
}

// started is a moment after all creations and before all changes.
var started = time.Now()

// creation is a moment of the last month.
func (d dice) creation() meta.Time {
	return meta.NewTime(started.Add(-time.Hour - time.Duration(d.Int64N(int64(30*24*time.Hour)))))
}

// soonAfter is up to half a minute later.
func (d dice) soonAfter(moment meta.Time) meta.Time {
	return meta.NewTime(moment.Add(time.Duration(d.IntN(30)) * time.Second))
}
