package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// AfterRepair is the area postgres-repair: API servers and informers keep running through two failovers to asynchronous standbys
// that lack acknowledged writes, each followed by `meridian repair`.
func AfterRepair(ctx context.Context) error { return conduct(ctx, repaired, onStandbys) }

// standbys is the port of a primary on 127.0.0.1 and of its standbys on 127.0.0.2 and 127.0.0.3.
type standbys string

func (port standbys) run(verb string, args ...string) string {
	script := filepath.Join(options.Root(), "backends", "postgres", "server.sh")
	return must.Get(process.Run(context.Background(), script, append([]string{verb, string(port)}, args...)...))
}

// failOverAndRepair loses a create, an update and a delete that all informers have seen. host is the standby's address.
func failOverAndRepair(keep, host string) func(*run) {
	return func(r *run) {
		key, database := "load-0/"+keep, r.members.standbys
		must.Do(r.ledger.create(r.ctx, r.cached, key+"-updated"))
		must.Do(r.ledger.create(r.ctx, r.cached, key+"-deleted"))
		database.run("lagging", host)
		replicated := maps.Clone(r.ledger.keys)
		must.Do(r.ledger.create(r.ctx, r.cached, key+"-created"))
		must.Do(r.ledger.update(r.ctx, r.cached, key+"-updated"))
		must.Do(r.ledger.remove(r.ctx, r.cached, key+"-deleted"))
		r.informersAgree()
		leader := must.Get(r.members.Leader(r.ctx))
		database.run("promote", host)

		for _, m := range r.members.Members {
			must.Do(process.Await(r.ctx, time.Minute, m.Name+" to stop", func(context.Context) (bool, string) { return !m.Alive(), "" }))
			r.check(strings.Contains(m.Process().Failure(), "exit status 3"), m.Name+" exits with code 3", "%s", m.LogTail(1))
		}
		fmt.Print(must.Get(leader.Run(r.ctx, "repair", "--keep="+keep)))
		for _, m := range r.members.Members {
			must.Do(m.Restart())
		}
		if keep == "database" {
			r.ledger.keys = replicated
		}
		r.awaitKinds()
		r.informersAgree()
		must.Do(r.ledger.create(r.ctx, r.plain, key+"-after"))
		r.informersAgree()
		r.checkListed("after the repair")
		r.sound(r.ledger.violations, "no revision is used twice", "")
	}
}
