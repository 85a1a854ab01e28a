package clusterapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"conformance/harness/cluster"
	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// plane is the machines of a control plane, and what kubeadm does to them.
type plane struct {
	ctx    context.Context
	dir    string
	binary string
	// flags are those that all members have.
	flags     []string
	authority *pki.Authority
	tls       *tls.Config

	// machines are those that Cluster API knows, the oldest first. created also has those that are yet to start or are gone.
	machines, created []*machine
	// clusterID is the one that the first members have reported.
	clusterID uint64
}

// machine has one member of the same name.
type machine struct {
	*cluster.Server
	name string
	id   uint64
	// client knows only this member.
	client *clientv3.Client
}

func (m *machine) peerURL() string   { return "https://" + m.Peer() }
func (m *machine) clientURL() string { return "https://" + m.Endpoint }

func newPlane(ctx context.Context, dir, binary string, flags []string) *plane {
	authority := must.Get(pki.New(filepath.Join(dir, "pki"), "etcd-ca"))
	key := must.Get(x509.MarshalPKCS8PrivateKey(authority.Key()))
	must.Do(pki.Replace(authority.Path("ca.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	must.Do(authority.Issue("kubeadm", pki.Certificate{CommonName: "kubeadm"}))
	return &plane{ctx: ctx, dir: dir, binary: binary, flags: flags, authority: authority, tls: must.Get(authority.Client("kubeadm"))}
}

func (p *plane) stop() {
	for _, m := range p.created {
		m.Kill()
		if m.client != nil {
			m.client.Close()
		}
	}
}

// create prepares a machine, and starts nothing.
func (p *plane) create() *machine {
	m := &machine{name: fmt.Sprintf("cp%d", len(p.created)+1)}
	dir := filepath.Join(p.dir, m.name)
	must.Do(os.Mkdir(dir, 0o755))
	must.Do(p.authority.Issue(m.name, pki.Certificate{CommonName: m.name}))

	m.Server = must.Get(cluster.NewServer(cluster.ServerOptions{Binary: p.binary, Dir: dir, Secure: p.tls,
		Args: slices.Concat(p.flags, p.authority.ServerFlags(m.name), p.authority.PeerFlags(m.name))}))
	m.Add("--name="+m.name, "--listen-peer-urls="+m.peerURL(), "--initial-advertise-peer-urls="+m.peerURL())
	p.created = append(p.created, m)
	return m
}

func (p *plane) connect(urls ...string) *clientv3.Client {
	return must.Get(clientv3.New(clientv3.Config{Context: p.ctx, Endpoints: urls, TLS: p.tls, Logger: zap.NewNop()}))
}

// found starts the first three members.
func (p *plane) found() {
	var peers []string
	for range 3 {
		m := p.create()
		p.machines = append(p.machines, m)
		peers = append(peers, m.name+"="+m.peerURL())
	}
	for _, m := range p.machines {
		m.Add("--initial-cluster=" + strings.Join(peers, ","))
		must.Do(m.Launch())
	}

	for _, m := range p.machines {
		must.Do(m.AwaitReady())
		m.client = p.connect(m.clientURL())
		header := must.Get(m.client.Status(p.ctx, m.clientURL())).Header
		m.id, p.clusterID = header.MemberId, header.ClusterId
	}
}

// announce adds a learner for a new machine. As in kubeadm, its --initial-cluster is made of the answer.
func (p *plane) announce() *machine {
	fresh := p.create()
	var added *clientv3.MemberAddResponse
	// etcd refuses until all members have been connected for five seconds.
	p.await("the learner to be added", func(ctx context.Context) {
		added = must.Get(p.machines[0].client.MemberAddAsLearner(ctx, []string{fresh.peerURL()}))
	})
	fresh.id = added.Member.ID

	var peers []string
	for _, member := range added.Members {
		name := member.Name
		if member.ID == fresh.id {
			name = fresh.name
		}
		peers = append(peers, name+"="+strings.Join(member.PeerURLs, ""))
	}
	fresh.Add("--initial-cluster="+strings.Join(peers, ","), "--initial-cluster-state=existing")
	return fresh
}

func (p *plane) startLearner(fresh *machine) {
	must.Do(fresh.Launch())
	p.machines = append(p.machines, fresh)
}

// promote repeats the request while the learner is behind, as kubeadm does.
func (p *plane) promote(fresh *machine) {
	p.await("the learner to be promoted", func(ctx context.Context) {
		// An attempt whose answer was an error may still have had its effect.
		if _, err := p.machines[0].client.MemberPromote(ctx, fresh.id); !errors.Is(err, rpctypes.ErrMemberNotLearner) {
			must.Do(err)
		}
	})
	must.Do(fresh.AwaitReady())
	fresh.client = p.connect(fresh.clientURL())
}

// await repeats a step until it passes, or the member of a machine exits. The error says how the step last failed.
func (p *plane) await(what string, step func(context.Context)) {
	var needed []*process.Process
	for _, m := range p.machines {
		needed = append(needed, m.Process())
	}
	must.Do(process.Await(p.ctx, waitLimit, what, func(ctx context.Context) (bool, string) {
		err := must.Try(func() { step(ctx) })
		return err == nil, fmt.Sprint(err)
	}, needed...))
}
