package storm

import (
	"fmt"
	"math/rand/v2"

	"conformance/harness/options"
)

// These are generous estimates of what a host needs.
const (
	hostMemory      = 32 * options.MiB
	accountMemory   = options.MiB / 2
	apiServerMemory = 16 * options.MiB
	keyMemory       = options.Size(256 + stockValue)
)

// drawTenants makes four of five accounts small, and one in thirty large.
func drawTenants(random *rand.Rand, count int) (tenants []*tenant) {
	for i := range count {
		least := 5
		switch {
		case i%30 == 0:
			least = 1500
		case i%5 == 0:
			least = 150
		}
		tenants = append(tenants, &tenant{name: fmt.Sprintf("tenant-%d", i+1), stock: least + random.IntN(2*least)})
	}
	return tenants
}

// checkFit refuses a run whose well-behaved accounts would not fit on the two hosts that a fault leaves.
func checkFit(s settings, tenants []*tenant) error {
	// Half of the requests add a key.
	keys := int(s.rate * s.duration.Seconds() / 2)
	for _, t := range tenants {
		keys += t.stock
	}
	need := options.Size(s.accounts)*accountMemory + options.Size(s.apiServers)*apiServerMemory + options.Size(keys)*keyMemory
	room := 2 * (s.limit - hostMemory)

	fmt.Printf("the well-behaved accounts will have %d keys and need about %v; two hosts have %v for accounts\n", keys, need, room)
	if need > room {
		return fmt.Errorf("the accounts need %v, and two hosts have %v; raise -memory-limit, or lower -accounts", need, room)
	}
	return nil
}
