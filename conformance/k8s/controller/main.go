// Package controller judges meridian-controller between a real kube-apiserver and real hosts on PostgreSQL.
//
// The controller reaches the admin API over mutual TLS, and Kubernetes as a service account that has exactly the chart's rules.
// Accounts are declared with kubectl, and the service is looked at and disturbed with `meridian account`. A remedy that a condition
// names is taken from its message and run.
package controller

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"conformance/harness/hosts"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// limit is that of every wait for a condition.
const limit = 90 * time.Second

// run is one pass over one cluster and one service.
type run struct {
	ctx      context.Context
	dir      string
	meridian string
	binary   string
	random   *rand.Rand
	// started is every process, so that all can be ended.
	started []*process.Process

	// admins signs both ends of the admin API.
	admins   *pki.Authority
	database *hosts.Database
	hosts    []*host
	// cluster has the Account resources, and tenant runs on the Secret of the Account shop.
	cluster, tenant *apiServer
	controller      *controller
}

// Main is the area controller.
func Main(ctx context.Context) (err error) {
	binary := flag.String("controller", filepath.Join(options.Root(), "../controller/target/debug/meridian-controller"), "the program")
	kills := flag.Int("kills", 20, "how often a controller is killed while accounts come and go")
	common := options.Parse(map[string]string{"kills": "4"})
	defer must.Return(&err)

	r := &run{ctx: ctx, meridian: must.Get(filepath.Abs(common.Meridian)), binary: must.Get(filepath.Abs(*binary)),
		dir: must.Get(os.MkdirTemp(process.TempDir(), "controller-")), random: rand.New(rand.NewPCG(common.Seed, 0))}
	r.database = must.Get(hosts.StartDatabase(ctx, process.TempDir()))
	defer r.end()

	step("a host and a cluster start", r.begin)
	step("mistakes in the flags are refused", r.wrongFlags)

	// With an hour between comparisons, only the controller's watches and timers can pass these.
	step("the controller waits for its CRD", func() { r.install(seldom) })
	step("an Account gives a Secret, on which a second API server runs", r.firstAccount)
	step("a changed document is applied", r.changedDocument)
	step("a deleted, damaged or outdated Secret is written again", r.repairedSecret)
	step("a certificate is renewed", r.renewal)

	step("SIGTERM ends the controller", r.restartController)
	step("drift is reverted, and nothing else is written", r.drift)
	step("a refused document is reported, and the Secret is still kept", r.refusedDocument)
	step("Secrets of others are left alone", r.foreignSecrets)
	if !common.Quick {
		step("the name of a Secret stays with its Account", r.claimedSecret)
	}
	step("a rotation and a revocation are followed, and the second API server goes on", r.revocation)
	step("Retain keeps the account, also without a controller", r.retain)
	step("Delete and Erase do what they say", r.deleteAndErase)
	step("a vanished account is not created again, and another of its name is not touched", r.vanished)
	step("a restored or pinned Account gets no empty account", r.restored)
	step("an account is adopted only with an accepted document", r.adoption)
	step("two controllers work at once, and are killed", func() { r.kills(*kills) })
	if !common.Quick {
		step("finalizers are set and removed by hand while no controller runs", r.finalizersByHand)
		step("clientCASecret gives clients.ca", r.clientCA)
		step("the controller reads its certificate again", r.ownCertificate)
		step("the controller outlasts an admin API that is away", r.serviceAway)
		step("a new host gets into the Secret", r.secondHost)
		step("the controller outlasts an API server that is away", r.clusterAway)
		step("a wrong --admin harms nothing; --endpoints and --server-ca-file are used", r.otherService)
		step("the garbage collector removes the Secret with its Account", r.collectedSecret)
	}
	step("the second API server has kept its data", r.checkTenant)
	return nil
}

func step(name string, do func()) {
	fmt.Println(name)
	began := time.Now()
	if err := must.Try(do); err != nil {
		must.Do(fmt.Errorf("%s: %w", name, err))
	}
	fmt.Printf("  took %.1f s\n", time.Since(began).Seconds())
}

func (r *run) begin() {
	r.admins = must.Get(pki.New(r.path("admins"), "admins"))
	for _, name := range []string{"api", "operator", "controller"} {
		must.Do(r.admins.Issue(name, pki.Certificate{CommonName: name}))
	}

	r.launchCluster()
	r.addHost()
	r.awaitServer(r.cluster)
}

func (r *run) end() {
	for _, p := range r.started {
		p.Kill()
	}
	r.database.Stop()
	process.Discard(r.dir)
}

func (r *run) path(name string) string { return filepath.Join(r.dir, name) }

func (r *run) start(spec process.Spec) *process.Process {
	spec.Dir = r.dir
	spec.Log = r.path(spec.Name + ".log")
	started := must.Get(process.Start(spec))
	r.started = append(r.started, started)
	return started
}

// await repeats a check until it passes.
func (r *run) await(what string, check func(), needed ...*process.Process) {
	must.Do(process.Await(r.ctx, limit, what, func(context.Context) (bool, string) {
		err := must.Try(check)
		return err == nil, fmt.Sprint(err)
	}, needed...))
}

func expect(holds bool, format string, args ...any) {
	if !holds {
		must.Do(fmt.Errorf(format, args...))
	}
}

func expectEqual[T comparable](what string, got, want T) {
	expect(got == want, "%s is %v, and should be %v", what, got, want)
}

func expectText(text, want string) {
	expect(strings.Contains(text, want), "%q is missing in: %s", want, text)
}

func freeAddress() string { return fmt.Sprintf("127.0.0.1:%d", must.Get(process.FreePorts(1))[0]) }
