// Package clusterapi replaces each member of a cluster as a rolling update of Cluster API's control plane does, while a client writes.
//
// The program in controller/ runs that controller's own code: it judges the cluster's health, forwards the leadership and removes members,
// over mutual TLS and a port-forward. The judge plays kubeadm, which adds a learner, starts it and promotes it. The controller goes on
// only while it finds the cluster healthy, so its verdict is checked in each state, also in those that must hold it back.
package clusterapi

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/backends/postgres"
	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

const waitLimit = 20 * time.Second

// run is a control plane and its writer. Its steps end by the package must.
type run struct {
	*plane
	writer *writer
}

// Main is the area cluster-api.
func Main(ctx context.Context) (err error) {
	defer must.Return(&err)
	common := options.Parse(nil)

	// A client of etcd waits for a connection as long as its context lasts.
	ctx, cancel := context.WithTimeout(ctx, process.Patient(3*time.Minute))
	defer cancel()
	dir := must.Get(os.MkdirTemp(process.TempDir(), "cluster-api-"))
	defer process.Discard(dir)

	var flags []string
	if version := must.Get(process.Run(ctx, common.Meridian, "--version")); strings.Contains(strings.ToLower(version), "meridian") {
		database := must.Get(postgres.Start(ctx, postgres.Options{Nodes: 1}))
		defer database.Stop()
		flags = append(flags, "--journal="+database.URL())
	}

	r := &run{plane: newPlane(ctx, dir, common.Meridian, flags)}
	defer r.stop()
	r.found()
	r.awaitHealthy()
	r.checkAlarm()

	r.writer = startWriter(r.plane)
	defer r.writer.stop()
	// The oldest machine goes first. It leads when its turn comes, except for the second.
	for _, oldestLeads := range []bool{true, false, true} {
		old, leader := r.machines[0], r.machines[1]
		if oldestLeads {
			leader = old
		}
		r.makeLeader(leader)
		if err := must.Try(func() { r.replace(old) }); err != nil {
			return fmt.Errorf("replacing %s: %w", old.name, err)
		}
	}

	r.writer.stop()
	r.writer.check()
	return nil
}

// checkAlarm shows that the controller attributes an alarm to the right machine. It takes CORRUPT, since NOSPACE ends by itself.
func (r *run) checkAlarm() {
	sick := r.machines[1]
	maintenance := pb.NewMaintenanceClient(r.machines[0].client.ActiveConnection())
	alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: sick.id, Alarm: pb.AlarmType_CORRUPT}
	must.Get(maintenance.Alarm(r.ctx, alarm))
	r.awaitUnhealthy("Machine " + sick.name + ": * EtcdMemberHealthy: Etcd reports alarms: CORRUPT")

	alarm.Action = pb.AlarmRequest_DEACTIVATE
	must.Get(maintenance.Alarm(r.ctx, alarm))
	r.awaitHealthy()
}

// replace scales the control plane up by a new machine, and down by an old one.
func (r *run) replace(old *machine) {
	fresh := r.announce()
	r.awaitUnhealthy(fmt.Sprintf("Etcd member %d (Name not yet assigned) does not have a corresponding Machine", fresh.id))
	r.startLearner(fresh)
	r.awaitUnhealthy("Machine " + fresh.name + ": * EtcdMemberHealthy: Waiting for learner etcd member to be promoted")
	r.promote(fresh)
	leader := r.awaitHealthy()
	r.writer.follow()

	role := "a follower"
	if leader == old.name {
		role = "the leader"
		r.makeLeader(fresh)
	}
	r.remove(old)
	r.awaitHealthy()

	r.writer.follow()
	log.Printf("%s has replaced %s, %s; all members have the %d acknowledged writes", fresh.name, old.name, role, r.writer.check())
}

// expect is an error unless something holds.
func expect(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}
