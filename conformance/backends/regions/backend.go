package regions

import (
	"time"

	"conformance/backends/cosmos"
	"conformance/backends/postgres"
	"conformance/harness/must"
)

// backend is a database that has its servers in the regions of a stage.
type backend interface {
	// journal is the --journal of a member in a region.
	journal(region string) string
	// failOver gives up the home region, and returns when another one takes writes.
	failOver() failover
}

// failover says where a database takes writes now, and since when.
type failover struct {
	region string
	// promoted is when that region began to accept writes, and commits when it had the standby that they wait for.
	promoted, commits time.Time
}

// server is a PostgreSQL server and its region.
type server struct{ name, region string }

type onPostgres struct {
	*stage
	replicas *postgres.Replicas
	// regionOf has the servers by their names.
	regionOf map[string]string
}

// startPostgres starts a primary, which is the first server, and its synchronous standbys.
func (s *stage) startPostgres(servers ...server) {
	b := &onPostgres{stage: s, regionOf: map[string]string{}}
	var names []string
	for _, each := range servers {
		names = append(names, each.name)
		b.regionOf[each.name] = each.region
	}
	way := func(standby, upstream *postgres.Server) (string, error) {
		return b.reach(b.regionOf[standby.Name], upstream)
	}
	b.replicas = must.Get(postgres.StartReplicas(s.ctx, postgres.ReplicaOptions{Names: names, Way: way}))
	s.atEnd(b.replicas.Stop)
	s.backend = b
}

// reach gives the address of a server for callers in a region. Those of its own need no proxy.
func (b *onPostgres) reach(from string, to *postgres.Server) (string, error) {
	if from == b.regionOf[to.Name] {
		return to.Address, nil
	}
	return b.network.Route(from, b.regionOf[to.Name], to.Address)
}

// journal lists the servers in the same order for all members, so all find the old primary first.
func (b *onPostgres) journal(region string) string {
	var addresses []string
	for _, each := range b.replicas.Servers {
		addresses = append(addresses, must.Get(b.reach(region, each)))
	}
	return b.replicas.URL(addresses)
}

func (b *onPostgres) failOver() failover {
	promotion := must.Get(b.replicas.FailOver(b.ctx))
	return failover{b.regionOf[b.replicas.Primary.Name], promotion.Promoted, promotion.Commits}
}

type onCosmos struct {
	account *cosmos.Service
	// azureNames has the account's name for each region.
	azureNames map[string]string
}

// startCosmos starts an account with the three regions of the rehearsal.
func (s *stage) startCosmos() {
	b := &onCosmos{azureNames: map[string]string{}}
	regionOf := map[string]string{}
	for i, region := range threeRegions {
		b.azureNames[region] = cosmos.Regions[i]
		regionOf[cosmos.Regions[i]] = region
	}
	expose := func(azureName, address string) (string, error) {
		if azureName != "" {
			return s.network.Listen(regionOf[azureName], address)
		}
		// The account's own name leads to the write region, and vanishes with it.
		return s.network.ListenWhere(func() string { return regionOf[b.account.Regions()[0].Name] }, address)
	}
	b.account = must.Get(cosmos.Start(cosmos.Options{Delay: 5 * time.Millisecond, Expose: expose}, s.dir))
	s.atEnd(b.account.Stop)
	must.Do(b.account.Deploy())
	s.backend = b
}

func (b *onCosmos) journal(region string) string { return b.account.Journal(b.azureNames[region]) }

func (b *onCosmos) failOver() failover {
	next := threeRegions[1]
	must.Do(b.account.MoveWrites(b.azureNames[next], 0, cosmos.Unavailable))
	return failover{next, time.Now(), time.Now()}
}
