package faults

import (
	"fmt"
	"time"

	"conformance/backends/cosmos"
	"conformance/harness/must"
	"conformance/harness/process"
)

// withRules injects faults into the members' requests and counts the affected ones.
func withRules(rules ...cosmos.FaultRule) func(*injection) {
	return func(i *injection) {
		i.healsAccount()
		for _, rule := range rules {
			must.Do(i.account.Inject(rule))
		}
	}
}

func (i *injection) healsAccount() {
	i.affect(i.members.Members...)
	before := i.account.Injected()
	i.atHealing(func() {
		i.account.Heal()
		i.note("%d faults injected", i.account.Injected()-before)
	})
}

// byChance injects each kind of fault into one request in fifty.
func byChance(kinds ...cosmos.Kind) (rules []cosmos.FaultRule) {
	for _, kind := range kinds {
		rules = append(rules, cosmos.FaultRule{Kind: kind, Share: 0.02})
	}
	return rules
}

// fewUnits grants less than the load needs.
func fewUnits(i *injection) {
	const granted = 400
	i.affect(i.members.Members...)
	i.note("%d RU/s", granted)
	i.atHealing(func() { i.account.SetThroughput(0) })
	i.account.SetThroughput(granted)
}

// regions are the one that takes writes and another.
func (i *injection) regions() (writes, other string) {
	all := i.account.Regions()
	return all[0].Name, all[1+i.number%(len(all)-1)].Name
}

func moveWrites(i *injection) { i.moveWrites(cosmos.WriteForbidden) }

func (i *injection) moveWrites(how cosmos.Kind) {
	i.affect(i.members.Members...)
	from, to := i.regions()
	i.note("%s to %s", from, to)
	i.away = failoverOfAccount
	must.Do(i.account.MoveWrites(to, failoverOfAccount, how))
}

// loseWrites takes the write region away altogether; the service gives the writes to another one, and it comes back.
func loseWrites(i *injection) {
	from, _ := i.regions()
	i.failRegion(from, cosmos.LostRequest)
	i.moveWrites(cosmos.Unavailable)
}

func loseReads(i *injection) {
	_, other := i.regions()
	i.note("%s", other)
	i.failRegion(other, cosmos.Unavailable)
}

func (i *injection) failRegion(name string, how cosmos.Kind) {
	i.affect(i.members.Members...)
	i.atHealing(func() { must.Do(i.account.Fail(name, "")) })
	must.Do(i.account.Fail(name, how))
}

// changeRegions adds one and takes another out, and then the other way round.
func changeRegions(i *injection) {
	_, other := i.regions()
	added := fmt.Sprintf("Region %d", time.Now().UnixNano()%1e6)
	i.note("%s instead of %s", added, other)
	replace := func(old, new string) {
		must.Get(i.account.AddRegion(new))
		must.Do(i.account.RemoveRegion(old))
	}
	i.atHealing(func() { replace(added, other) })
	replace(other, added)
}

// unavailable has the whole account answer nothing for a while.
func unavailable(how cosmos.Kind) func(*injection) {
	return func(i *injection) {
		i.healsAccount()
		i.away = failoverOfAccount
		must.Do(i.account.Fail("", how))
		process.Pause(i.ctx, failoverOfAccount)
		must.Do(i.account.Fail("", ""))
	}
}

// loseRole takes the role assignment away for a while.
func loseRole(i *injection) {
	i.affect(i.members.Members...)
	i.away = failoverOfAccount
	i.account.SetRole(cosmos.NoRole)
	process.Pause(i.ctx, failoverOfAccount)
	i.account.SetRole(cosmos.DataContributor)
}

// changeKey makes another key the account's, and then puts it where the members look.
func changeKey(i *injection) {
	i.affect(i.members.Members...)
	key := cosmos.NewKey()
	i.account.SetKey(key)
	process.Pause(i.ctx, failoverOfAccount)
	must.Do(cosmos.WriteKey(i.account.KeyFile, key))
}

// lagging delays replication to all read regions by two seconds.
func lagging(i *injection) {
	for _, region := range i.account.Regions()[1:] {
		i.atHealing(func() { must.Do(i.account.Lag(region.Name, 0)) })
		must.Do(i.account.Lag(region.Name, 2*time.Second))
	}
}
