package journals

import (
	"fmt"
	"net/url"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"conformance/backends/cosmos"
	"conformance/backends/objectstore"
	"conformance/harness/must"
	"conformance/harness/pki"
	"conformance/harness/process"
)

// tour takes one store from its file through every backend and back. The first member runs throughout, and so do the watch and the
// lease's stream, which are connected to it.
func (r *run) tour() {
	account := must.Get(cosmos.Start(cosmos.Options{Seed: r.Seed}, r.dir))
	defer account.Stop()
	must.Do(account.Init(r.ctx, r.Meridian))
	further := []journal{{"Cosmos DB", account.Journal("")}}
	// Members inherit the bucket's credentials, so this comes before their start.
	if r.bucket {
		bucket := must.Get(objectstore.Start(objectstore.SeaweedFS, r.dir))
		defer bucket.Stop()
		further = []journal{{"a bucket", bucket.URL("journal")}, further[0]}
	}

	s := r.newStore("tour", r.bytes)
	defer s.close()
	m1 := s.members[0]
	streams := s.load.start(r.ctx, m1)
	s.load.watch(streams, m1, s.fixed)
	lease := s.load.keepLease(streams, m1)

	s.refuse("the file that it is in", file, "already")
	s.refuseOccupied()
	database := r.newDatabase()
	s.move(database)

	m2 := s.join("m2")
	m3 := s.join("m3")
	s.load.use(m1, m2, m3)
	s.refuse("the database that it is in", database, "already")
	s.refuse("a file for three members", file, "a file has one member")
	s.refuseUnreachable()
	s.refuseWithoutPassword()

	s.load.use(m1, m2)
	must.Do(m3.Stop())
	s.move(further[0])
	s.start(m3)
	s.load.use(m1, m2, m3)
	s.refuse("the sealed journal", database, "has held one")
	fmt.Println("  the member that was away has followed with its old --journal")
	for _, to := range further[1:] {
		s.move(to)
	}

	s.load.use(m1)
	s.remove(m2)
	s.remove(m3)
	s.move(file)

	s.load.stop()
	revision := s.checkWhole()
	s.load.checkWatch(r.ctx, s.fixed, revision)
	left := must.Get(pb.NewLeaseClient(m1.conn).LeaseTimeToLive(r.ctx, &pb.LeaseTimeToLiveRequest{ID: lease})).TTL
	expect(left > 0, "the lease has expired")
	s.load.cancel()
	fmt.Printf("  no request failed; one watch saw %d revisions, and the lease lives\n", revision-s.fixed)

	must.Do(m1.Stop())
	s.start(m1)
	s.load.start(r.ctx, m1)
	s.load.stop()
	s.checkArchive(s.checkWhole())
}

// refuseOccupied tries a database in which another store has the same token. That store must keep its key.
func (s *store) refuseOccupied() {
	occupied := s.newDatabase()
	other := s.newMember("other", "--journal="+occupied.address)
	s.start(other)
	defer other.Kill()
	defer other.conn.Close()
	kv, key := pb.NewKVClient(other.conn), []byte("/other")
	must.Get(kv.Put(s.ctx, &pb.PutRequest{Key: key}))

	s.refuse("a database that holds a store", occupied, "holds a store")
	answer := must.Get(kv.Put(s.ctx, &pb.PutRequest{Key: key, PrevKv: true}))
	expect(answer.PrevKv != nil && answer.Header.Revision == 3, "the other store has changed: %v", answer)
}

// refuseUnreachable tries a port that is reserved for this judge, and on which nothing listens.
func (s *store) refuseUnreachable() {
	address := must.Get(url.Parse(s.at.address))
	address.Host = fmt.Sprint("127.0.0.1:", must.Get(process.FreePorts(1))[0])
	s.refuse("a database that does not answer", journal{"PostgreSQL", address.String()}, "The store stays in")
}

// refuseWithoutPassword tries an address whose password_file is in the working directory of every member but one follower.
func (s *store) refuseWithoutPassword() {
	lacking := s.members[1]
	if s.leader() == lacking {
		lacking = s.members[2]
	}
	for _, m := range s.members {
		if m != lacking {
			must.Do(pki.Replace(filepath.Join(m.Dir, "password"), []byte("unchecked\n")))
		}
	}

	target := s.newDatabase()
	target.address += "&password_file=password"
	s.refuse("a database whose password one member lacks", target, "("+lacking.name+") cannot use")
}
