package bench

import (
	"context"
	"os"
	"slices"
	"time"

	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// Train is the area train. It gives an instrumented server the work that a release is optimised for, and stops it in
// order, so that it writes its profile. Its figures mean nothing.
func Train(ctx context.Context) (err error) {
	defer must.Return(&err)
	o := Parse(1, time.Second, nil)
	dir := must.Get(os.MkdirTemp("", "bench-"))
	defer os.RemoveAll(dir)
	authority := must.Get(pki.New(dir, "bench authority"))
	must.Do(authority.Issue("server", pki.Certificate{CommonName: "bench server"}))
	must.Do(authority.Issue("client", pki.Certificate{CommonName: "bench client"}))

	alone := func(authority *pki.Authority) starter {
		return func(_ context.Context, target string) (*System, error) {
			return o.startServer(target, authority, quota(8))
		}
	}
	members := func(ctx context.Context, target string) (*System, error) {
		return withDatabase(ctx, o, 1, func(p *onPostgres) (*System, error) { return p.startMeridian(ctx, target) })
	}
	stop := scenario{Name: "stop", Run: func(_ context.Context, s *System) []Figure {
		for _, server := range s.processes() {
			must.Do(server.Stop(process.Patient(15 * time.Second)))
		}
		return nil
	}}
	busy := slices.DeleteFunc(slices.Clone(requests), func(s scenario) bool { return s.Name == "idle" })
	renewals := scenario{Name: "lease renewal, 256 streams", Run: renewLeases}

	_, err = Benchmark[*System]{Options: o, Targets: []string{"meridian"}, Suites: []suite{
		{Start: alone(nil), Scenarios: slices.Concat(busy, []scenario{renewals, stop})},
		{Name: "tls", Start: alone(authority), Scenarios: slices.Concat(busy, []scenario{stop})},
		{Name: "large store", Start: alone(nil), Scenarios: slices.Concat(largeStore(200_000), []scenario{stop})},
		{Name: "postgres", Start: members, Scenarios: slices.Concat(busy, []scenario{stop})},
	}}.Run(ctx)
	return err
}
