package clusterapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"slices"
	"strings"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// verdict is what the controller has concluded; controller/main.go explains the fields.
type verdict struct {
	Healthy  bool
	Message  string
	Matching bool
	Members  []member
	Leader   *member
}

// member is how the controller sees one.
type member struct {
	ClusterID, ID        uint64
	Name                 string
	PeerURLs, ClientURLs []string
}

// control has the controller take one step, and returns what it has printed.
func (p *plane) control(args ...string) []byte {
	var machines []string
	for _, m := range p.machines {
		machines = append(machines, m.name+"="+m.Endpoint)
	}
	flags := []string{"-ca", p.authority.Dir, "-machines", strings.Join(machines, ",")}

	var complaints bytes.Buffer
	command := process.Command(p.ctx, options.Tool("cluster-api"), append(flags, args...)...)
	command.Stderr = &complaints
	output, err := command.Output()
	if err != nil {
		// Most steps are repeated, so a run that passes would not show this otherwise.
		log.Printf("the controller's step %v has failed: %s", args, &complaints)
		must.Do(fmt.Errorf("the controller's step %v: %w\n%s", args, err, &complaints))
	}
	return output
}

func (p *plane) inspect() (v verdict) {
	must.Do(json.Unmarshal(p.control("inspect"), &v))
	// The message is an indented list.
	v.Message = strings.Join(strings.Fields(v.Message), " ")
	return v
}

// awaitUnhealthy waits until the controller finds one fault and no other.
func (p *plane) awaitUnhealthy(fault string) {
	p.await("the controller to report: "+fault, func(context.Context) {
		v := p.inspect()
		must.Do(expect(!v.Healthy && strings.TrimPrefix(v.Message, "* ") == fault, "its verdict is %+v", v))
	})
}

// awaitHealthy waits until the controller would go on, and each member agrees with what it has seen. It returns the leader's name.
func (p *plane) awaitHealthy() (leader string) {
	p.await("a healthy cluster", func(ctx context.Context) {
		v := p.inspect()
		must.Do(expect(v.Healthy && v.Matching && v.Leader != nil && len(v.Members) == len(p.machines), "the verdict is %+v", v))
		for _, m := range p.machines {
			p.checkListed(m, v)
			p.checkStatus(ctx, m, v)
		}
		leader = v.Leader.Name
	})
	return leader
}

func (p *plane) checkListed(m *machine, v verdict) {
	listed := slices.ContainsFunc(v.Members, func(seen member) bool {
		return seen.Name == m.name && seen.ID == m.id && seen.ClusterID == p.clusterID &&
			slices.Equal(seen.PeerURLs, []string{m.peerURL()}) && slices.Equal(seen.ClientURLs, []string{m.clientURL()})
	})
	must.Do(expect(listed, "%s, member %d of cluster %d, is not listed with its URLs in %+v", m.name, m.id, p.clusterID, v.Members))
}

// checkStatus asks the member itself, because the controller asks whichever member answers first.
func (p *plane) checkStatus(ctx context.Context, m *machine, v verdict) {
	status := must.Get(m.client.Status(ctx, m.clientURL()))
	must.Do(expect(status.Header.ClusterId == p.clusterID && status.Header.MemberId == m.id, "%s has the header %v", m.name, status.Header))
	must.Do(expect(status.Leader == v.Leader.ID, "%s follows %d instead of %d", m.name, status.Leader, v.Leader.ID))
	must.Do(expect(len(status.Errors) == 0, "%s reports %q", m.name, status.Errors))
}

// makeLeader has the controller forward the leadership. As in its reconciliation, an attempt that fails is repeated.
func (p *plane) makeLeader(next *machine) {
	p.await(next.name+" to lead", func(context.Context) {
		leader := p.awaitHealthy()
		if leader == next.name {
			return
		}
		p.control("forward", leader, next.name)
		leader = p.awaitHealthy()
		must.Do(expect(leader == next.name, "%s leads", leader))
	})
}

// remove has the controller remove a machine's member, which must then exit by itself.
func (p *plane) remove(old *machine) {
	p.machines = slices.DeleteFunc(p.machines, func(m *machine) bool { return m == old })
	// etcd refuses until the members that remain have been connected for five seconds.
	p.await("the member to be removed", func(context.Context) { p.control("remove", old.name) })
	p.await("the removed member to exit", func(context.Context) { must.Do(expect(!old.Alive(), "%s runs", old.name)) })
}
