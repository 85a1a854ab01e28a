// Package moves migrates a large store from etcd to Meridian and back. At each stage it compares every hash, old revision,
// lease, user and watch event with the original.
package moves

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// program is one that a store moves to, and how a directory is restored for it.
type program struct {
	name, server string
	restore      []string
	flags        []string
}

// migration is one run: the first etcd's observation, and its snapshot, from which all moves begin.
type migration struct {
	keys           int
	seed           uint64
	etcd, meridian program
	dir            string
	began          time.Time
	differences    int
	plan           plan
	original       observation
	snapshot       string
	// after holds the original's responses to its next writes.
	after string
}

// Main is the area moves.
func Main(context.Context) error {
	common := options.Parse(nil)
	// One side's token is not used for as long as the other side is examined.
	flags := []string{"--quota-backend-bytes=16000000000", "--auth-token-ttl=86400"}
	j := &migration{keys: 1_000_000, seed: common.Seed, began: time.Now(),
		etcd: program{"etcd", options.Tool("etcd"), []string{options.Tool("etcdutl"), "snapshot", "restore"},
			append(flags, "--unsafe-no-fsync")},
		meridian: program{"meridian", common.Meridian, []string{common.Meridian, "restore"}, flags}}
	if common.Quick {
		j.keys = 50_000
	}
	var err error
	if j.dir, err = os.MkdirTemp(process.TempDir(), "moves-"); err != nil {
		return err
	}
	err = must.Try(func() {
		j.first()
		// Each begins with the first etcd's snapshot.
		j.thereAndBack()
		j.bumped()
		j.killed()
		// Little can be asked of a store with an alarm, so it is a small one.
		j.alarmed(pb.AlarmType_NOSPACE)
		j.alarmed(pb.AlarmType_CORRUPT)
	})
	if err == nil && j.differences > 0 {
		err = fmt.Errorf("%d differences", j.differences)
	}
	if err != nil {
		return fmt.Errorf("%w\nthe data is kept in %s", err, j.dir)
	}
	return os.RemoveAll(j.dir)
}

func (j *migration) say(format string, arguments ...any) {
	fmt.Printf("%6.1f s  %s\n", time.Since(j.began).Seconds(), fmt.Sprintf(format, arguments...))
}

// run runs a command and returns its output.
func run(binary string, arguments ...string) string {
	return must.Get(process.Run(context.Background(), binary, arguments...))
}

// data is the data directory of a stage.
func (j *migration) data(stage string) string { return filepath.Join(j.dir, stage, "data") }

// start runs a program on a stage's data directory, which may be empty.
func (j *migration) start(p program, stage string) *side {
	dir := filepath.Join(j.dir, stage)
	must.Do(os.MkdirAll(dir, 0o755))
	s := open(p.server, dir, p.flags...)
	j.say("%s has started", stage)
	return s
}

// move restores a snapshot file or a data directory for a program, and starts that on it.
func (j *migration) move(p program, source, stage string, more ...string) *side {
	must.Do(os.MkdirAll(filepath.Join(j.dir, stage), 0o755))
	arguments := append(p.restore[1:], source, "--data-dir", j.data(stage))
	run(p.restore[0], append(arguments, more...)...)
	return j.start(p, stage)
}

// save makes a snapshot file of a server with etcdctl.
func (j *migration) save(s *side, stage string) string {
	file := filepath.Join(j.dir, stage+".db")
	arguments := []string{"--endpoints=" + s.Endpoint, "--dial-timeout=5m", "--command-timeout=10m", "snapshot", "save", file}
	if s.token != "" {
		arguments = append(arguments, "--user=root", "--password="+rootPassword)
	}
	run(options.Tool("etcdctl"), arguments...)
	return file
}

// first fills an etcd and records its observation, its snapshot and its next writes.
func (j *migration) first() {
	s := j.start(j.etcd, "original")
	s.fill(j.keys, j.seed)
	s.grantRights()
	j.plan = s.plan(j.keys, j.seed)
	j.snapshot = j.save(s, "original")
	// A restart makes etcd forget the hash cached at compaction, which differs from that of its stored data.
	must.Do(s.stop())
	s = j.start(j.etcd, "original")
	defer s.kill()
	j.original = s.take(j.plan)
	j.say("original: revision %d, %d answers", j.plan.newest, len(j.original))
	j.after = s.nextWrites(j.plan.keys[0])
}

// judge compares the observations of two servers and prints the differences.
func (j *migration) judge(stage string, want, got observation) {
	wrong := compare(want, got)
	j.say("%s: %d answers, %d differences", stage, len(got), len(wrong))
	for _, w := range wrong[:min(5, len(wrong))] {
		fmt.Println("      ", w[:min(len(w), 600)])
	}
	j.differences += len(wrong)
}

// same compares two responses.
func (j *migration) same(what, want, got string) {
	j.judge(what, observation{what: want}, observation{what: got})
}

// thereAndBack goes from etcd's snapshot to Meridian and from Meridian's to a stock etcd.
func (j *migration) thereAndBack() {
	s := j.move(j.meridian, j.snapshot, "meridian")
	j.judge("meridian", j.original, s.take(j.plan))
	file := j.save(s, "meridian")
	j.same("the next writes on meridian", j.after, s.nextWrites(j.plan.keys[0]))
	must.Do(s.stop())
	j.judgeFile(file)
	back := j.move(j.etcd, file, "etcd-again")
	defer back.kill()
	j.judge("etcd-again", j.original, back.take(j.plan))
	j.same("the next writes on etcd-again", j.after, back.nextWrites(j.plan.keys[0]))
}

// judgeFile compares etcdutl's output for Meridian's snapshot with that for etcd's, and with the first etcd's responses.
func (j *migration) judgeFile(file string) {
	etcdutl := func(arguments ...string) (reply struct {
		Revision, HashRevision int64
		Hash                   uint32
	}) {
		must.Do(json.Unmarshal([]byte(run(options.Tool("etcdutl"), append(arguments, "-w", "json")...)), &reply))
		return reply
	}
	// It checks every page of them.
	j.same("revision of both files by etcdutl", fmt.Sprint(etcdutl("snapshot", "status", j.snapshot).Revision),
		fmt.Sprint(etcdutl("snapshot", "status", file).Revision))
	// The tool opens its file for writing.
	copied := file + ".copy"
	run("cp", file, copied)
	for _, revision := range j.plan.hashed {
		reply := etcdutl("hashkv", copied, "--rev", fmt.Sprint(revision))
		request := fmt.Sprintf("HashKV at %d", revision)
		j.same(request+" by etcdutl", j.original[request], fmt.Sprintf("%d at %d, <nil>", reply.Hash, reply.HashRevision))
	}
	must.Do(os.Remove(copied))
}

// bumped goes forward in revisions on the way, by both tools from the same file.
func (j *migration) bumped() {
	bump := []string{"--bump-revision", "1000000000", "--mark-compacted"}
	etcd := j.move(j.etcd, j.snapshot, "etcd-bumped", bump...)
	defer etcd.kill()
	meridian := j.move(j.meridian, j.snapshot, "meridian-bumped", bump...)
	defer meridian.kill()
	newest := etcd.plan(j.keys, j.seed).newest
	// Nothing but the newest revision can be read. HashKV is left out: etcdutl marks the new revision with a record that has no
	// key, and counts it.
	j.alike(etcd, meridian, plan{compact: newest, newest: newest, middle: newest + 1, keys: j.plan.keys,
		sampled: []int64{newest, newest + 1, newest - 1, 0}})
}

// alike compares two servers that are to have the same.
func (j *migration) alike(etcd, meridian *side, p plan) {
	stage := filepath.Base(meridian.Dir)
	j.judge(stage, etcd.take(p), meridian.take(p))
	j.same("the next writes on "+stage, etcd.nextWrites(p.keys[0]), meridian.nextWrites(p.keys[0]))
}

// killed restores the directory of an etcd that was killed under writes. The result must have all acknowledged writes and equal
// etcd's own recovery.
func (j *migration) killed() {
	writes := j.move(j.etcd, j.snapshot, "etcd-killed").writeUntilKilled()
	j.say("etcd killed with -9 after %d acknowledged writes", len(writes))
	if len(writes) < 100 {
		must.Do(errors.New("too few writes before the kill"))
	}
	meridian := j.move(j.meridian, j.data("etcd-killed"), "meridian-killed")
	defer meridian.kill()
	etcd := j.start(j.etcd, "etcd-killed")
	defer etcd.kill()
	want, got := observation{}, observation{}
	for _, w := range writes {
		request := fmt.Sprintf("%s at %d", w.key, w.revision)
		want[request] = w.value
		reply, err := meridian.Range(meridian.ctx(), &pb.RangeRequest{Key: []byte(w.key), Revision: w.revision})
		if err == nil && len(reply.Kvs) == 1 && reply.Kvs[0].ModRevision == w.revision {
			got[request] = string(reply.Kvs[0].Value)
		} else {
			got[request] = cmp.Or(status.Convert(err).Message(), deleted)
		}
	}
	j.judge("acknowledged writes", want, got)
	j.alike(etcd, meridian, etcd.plan(j.keys, j.seed))
}

// alarmed moves a store with an alarm there and back.
func (j *migration) alarmed(kind pb.AlarmType) {
	name := "alarm-" + strings.ToLower(kind.String())
	s := j.start(j.etcd, name)
	must.Get(s.Put(s.ctx(), &pb.PutRequest{Key: []byte("k"), Value: []byte("v")}))
	// A member raised it that a move does not take along.
	must.Get(s.Alarm(s.ctx(), &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 0x4d, Alarm: kind}))
	want := s.underAlarm()
	j.say("%s: %s", name, want)
	if kind == pb.AlarmType_NOSPACE {
		// ADR 0002: with room to write, Meridian ends this alarm, and does not hand it on.
		want = `[]; put "", get ""`
	}
	for _, p := range []program{j.meridian, j.etcd} {
		file := j.save(s, name)
		s.kill()
		s = j.move(p, file, name+"-"+p.name)
		must.Do(os.Remove(file))
		if kind == pb.AlarmType_NOSPACE {
			must.Do(process.Await(s.ctx(), time.Minute, "the alarm to end", func(context.Context) (bool, string) {
				alarms := s.alarms()
				return len(alarms) == 0, fmt.Sprint(alarms)
			}))
		}
		j.same(name+"-"+p.name, want, s.underAlarm())
	}
	s.kill()
}

// underAlarm returns the responses of a server with an alarm.
func (s *side) underAlarm() string {
	alarms := s.alarms()
	_, put := s.Put(s.ctx(), &pb.PutRequest{Key: []byte("k"), Value: []byte("v")})
	_, read := s.Range(s.ctx(), &pb.RangeRequest{Key: []byte("k")})
	return fmt.Sprintf("%v; put %q, get %q", alarms, status.Convert(put).Message(), status.Convert(read).Message())
}
