package snapshot

import (
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/proto"

	"conformance/harness/beside"
)

func user(password string) string {
	// A message of two fields is always written.
	value, _ := proto.Marshal(&authpb.User{Name: []byte("u"), Password: []byte(password)})
	return string(value)
}

// Planted differences are reported, and permitted ones are not.
func TestDifferencesAreFound(t *testing.T) {
	hash := "$2a$10$MudbMuC0GQzIL5eRmP3OpelChcKCV4KrHHI7tCo48KAal.xaeNsp2"
	type file = map[string]map[string]string
	dumped := func(change func(file)) map[string]string {
		made := file{
			"key":       {"1": "one"},
			"empty":     {},
			"meta":      {"term": "12345678", "storageVersion": "3.7.0"},
			"authUsers": {"u": user(hash[:60])},
		}
		change(made)
		path := t.TempDir() + "/db"
		db, err := bolt.Open(path, 0o600, nil)
		if err == nil {
			err = db.Update(func(tx *bolt.Tx) error {
				for name, entries := range made {
					bucket, err := tx.CreateBucket([]byte(name))
					if err != nil {
						return err
					}
					for key, value := range entries {
						if err := bucket.Put([]byte(key), []byte(value)); err != nil {
							return err
						}
					}
				}
				return nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		db.Close()
		buckets, err := dump(path)
		if err != nil {
			t.Fatal(err)
		}
		return buckets
	}
	same := dumped(func(file) {})
	for name, test := range map[string]struct {
		change func(file)
		found  bool
	}{
		"nothing":          {func(file) {}, false},
		"a value":          {func(f file) { f["key"]["1"] = "two" }, true},
		"a key more":       {func(f file) { f["key"]["2"] = "" }, true},
		"a key less":       {func(f file) { delete(f["key"], "1") }, true},
		"a bucket less":    {func(f file) { delete(f, "empty") }, true},
		"another term":     {func(f file) { f["meta"]["term"] = "87654321" }, false},
		"no term":          {func(f file) { delete(f["meta"], "term") }, true},
		"a short term":     {func(f file) { f["meta"]["term"] = "1" }, true},
		"another version":  {func(f file) { f["meta"]["storageVersion"] = "3.6.0" }, true},
		"another salt":     {func(f file) { f["authUsers"]["u"] = user(hash[:59] + "x") }, false},
		"another password": {func(f file) { f["authUsers"]["u"] = user("") }, true},
	} {
		report := &beside.Report{}
		compare(report, same, dumped(test.change))
		if found := report.Verdict() != nil; found != test.found {
			t.Errorf("%s: found %v", name, found)
		}
	}
}
