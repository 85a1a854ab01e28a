package sick

import (
	"context"
	"errors"
	"slices"

	"conformance/harness/cluster"
	"conformance/harness/process"
)

// plain is the cluster of three members with which a service is compared. Its machines are like those of the service.
type plain struct {
	*cluster.Cluster
	machines []*Machine
}

func startPlain(ctx context.Context, options ServiceOptions) (*plain, error) {
	var disks []*cluster.Volume
	mount := func(dir string) error {
		disk, err := cluster.MountVolume(ctx, dir, int64(options.Disk))
		if err == nil {
			disks = append(disks, disk)
		}
		return err
	}
	members, err := cluster.Start(cluster.Options{Binary: options.Binary, Journal: options.Database.Journal("postgres"), Proxies: true,
		Mount: mount, Args: options.Args})
	if err != nil {
		for _, disk := range disks {
			err = errors.Join(err, disk.Remove())
		}
		return nil, err
	}

	p := &plain{Cluster: members}
	for i, m := range members.Members {
		p.machines = append(p.machines, &Machine{Name: m.Name, Endpoint: m.Endpoint, Process: m.Process, Launch: m.Launch,
			disk: disks[i], cutDatabase: m.CutJournal, cutPeers: m.Cut})
	}
	return p, nil
}

// settle waits until all members answer, and returns the index of the leader.
func (p *plain) settle(ctx context.Context) (int, error) {
	for _, m := range p.Members {
		if err := m.AwaitReady(); err != nil {
			return 0, err
		}
	}
	leader, err := p.Leader(ctx)
	return slices.Index(p.Members, leader), err
}

func (p *plain) remove() error {
	err := removeMachines(p.machines)
	return errors.Join(err, process.Discard(p.Halt()))
}
