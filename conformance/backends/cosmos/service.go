// Package cosmos emulates an account of Azure Cosmos DB that looks and fails like one of the service: named regions, each at an
// address of its own; a write region that moves; regions that lag; keys and a managed identity; prices; limits; and requests or
// replies that are refused, delayed or lost. It keeps everything in memory. README.md says where each answer's shape comes from.
package cosmos

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	random "math/rand/v2"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"conformance/harness/pki"
	"conformance/harness/process"
)

// The consistency levels that an account may have, as its document names them.
const (
	Strong           = "Strong"
	BoundedStaleness = "BoundedStaleness"
	Session          = "Session"
)

// Regions are an account's default regions, one per member. The first is the write region.
var Regions = []string{"West Europe", "North Europe", "UK South"}

// Options configure an account.
type Options struct {
	// Consistency is the account's default level; Strong if empty.
	Consistency string
	// Delay is the round-trip time to the service.
	Delay time.Duration
	// Page is how many items a page of a query holds at most; as many as there are if zero.
	Page int
	// Seed seeds the random faults.
	Seed uint64
	// Expose, if set, gives the host:port by which members reach a region's listener, such as a proxy's. The account's own address
	// has no region's name.
	Expose func(region, address string) (string, error)
}

// Service is one account and all that can be done to it.
type Service struct {
	// KeyFile holds the account's key.
	KeyFile  string
	options  Options
	identity *identity
	started  time.Time

	mu sync.Mutex
	// global is the account's own address, behind which the write region is.
	global  *Region
	regions []*Region
	writes  *Region
	// incoming is the region to which the writes are about to move, and outgoing the one that they have left. The account's
	// document lists both as writable, the latter until a given time, although neither takes writes.
	incoming, outgoing *Region
	outgoingUntil      time.Time
	// moving is how the write region refuses while the writes move to another; empty if they do not.
	moving   Kind
	key      string
	role     Role
	batches  BatchSupport
	rules    []*FaultRule
	injected int
	random   *random.Rand
	budget   budget
	counts   map[[2]string]*Count
	store    store
}

// Start brings up an account whose key file is in a folder. Processes that are started afterwards inherit the address of the
// managed identity's token service.
func Start(options Options, folder string) (*Service, error) {
	options.Consistency = cmp.Or(options.Consistency, Strong)
	s := &Service{options: options, started: time.Now(), KeyFile: filepath.Join(folder, "key"), key: NewKey(), counts: map[[2]string]*Count{},
		random: random.New(random.NewPCG(options.Seed, 0)), store: store{folders: map[string]map[string]resource{}}}
	if err := WriteKey(s.KeyFile, s.key); err != nil {
		return nil, err
	}
	var err error
	if s.identity, err = sharedIdentity(); err != nil {
		return nil, err
	}
	if s.global, err = s.listen(""); err != nil {
		return nil, err
	}
	for _, name := range Regions {
		if _, err := s.AddRegion(name); err != nil {
			s.Stop()
			return nil, err
		}
	}
	s.writes = s.regions[0]
	return s, nil
}

// Stop shuts down the service without waiting for requests in progress.
func (s *Service) Stop() {
	for _, r := range append(s.regions, s.global) {
		_ = r.server.Close()
	}
}

// URL is where the account is asked first; the write region is behind it, whichever that is.
func (s *Service) URL() string { return s.global.URL() }

// Journal is the address of the container, for a member that runs in this region; in none if it is empty. The member uses the
// managed identity, so it must be a child of this program that was started after the account.
func (s *Service) Journal(region string) string { return s.journal(region, url.Values{}) }

// JournalWithKey is the same for a process that uses the account's key.
func (s *Service) JournalWithKey(region string) string {
	return s.journal(region, url.Values{"key_file": {s.KeyFile}})
}

func (s *Service) journal(region string, words url.Values) string {
	words.Set("emulator", "on")
	if region != "" {
		words.Set("region", region)
	}
	return "cosmos://" + s.global.address + "/EtcdDB/EtcdData?" + strings.ReplaceAll(words.Encode(), "+", "%20")
}

// Init has Meridian make the database and the container, which takes the key.
func (s *Service) Init(ctx context.Context, binary string) error {
	_, err := process.Run(ctx, binary, "cosmos", "init", s.JournalWithKey(""))
	return err
}

// NewKey draws one.
func NewKey() string {
	secret := make([]byte, 64)
	rand.Read(secret)
	return base64.StdEncoding.EncodeToString(secret)
}

// WriteKey puts a key where members read it, in one step.
func WriteKey(path, key string) error { return pki.Replace(path, []byte(key+"\n")) }

// SetKey makes this the only key of the account.
func (s *Service) SetKey(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.key = key
}

func (s *Service) find(name string) (*Region, error) {
	for _, r := range s.regions {
		if r.Name == name {
			return r, nil
		}
	}
	return nil, fmt.Errorf("there is no region %q", name)
}

// Regions are all that belong to the account now, the write region first.
func (s *Service) Regions() []*Region {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.present()
}

func (s *Service) present() []*Region {
	others := slices.DeleteFunc(slices.Clone(s.regions), func(r *Region) bool { return r.gone || r == s.writes })
	return append([]*Region{s.writes}, others...)
}

// AddRegion lets the account have another region from now on; it holds all that there is. One that was taken out comes
// back where it was.
func (s *Service) AddRegion(name string) (*Region, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.find(name)
	switch {
	case err != nil:
		if r, err = s.listen(name); err == nil {
			s.regions = append(s.regions, r)
		}
	case r.gone:
		r.gone = false
	default:
		err = fmt.Errorf("there is a region %q", name)
	}
	return r, err
}

// RemoveRegion takes a region out of the account: its address answers that it knows no such account.
func (s *Service) RemoveRegion(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.find(name)
	if err == nil && r == s.writes {
		err = errors.New("the write region cannot be taken out")
	}
	if err == nil {
		r.gone = true
	}
	return err
}

// Lag sets a region's replication delay. Its state never moves backwards.
func (s *Service) Lag(name string, lag time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.find(name)
	if err == nil {
		r.shown, r.lag = r.horizon(), lag
	}
	return err
}

// MoveWrites changes the write region, and returns when the new one accepts writes. Until then the old region fails writes as
// how specifies for the time away, and the new one refuses them.
//
// WriteForbidden stands for a planned failover. The account's document then lists both regions as writable: during the outage, and
// for as long again before and after it.
func (s *Service) MoveWrites(to string, away time.Duration, how Kind) error {
	if how != WriteForbidden && how != Unavailable {
		return errors.New("a region that loses the writes answers " + string(WriteForbidden) + " or " + string(Unavailable))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next, err := s.find(to)
	switch {
	case err != nil:
		return err
	case next.gone || next.down != "":
		return errors.New(to + " does not serve")
	case s.moving != "" || s.incoming != nil:
		return errors.New("the writes are moving already")
	}

	wait := func() {
		s.mu.Unlock()
		time.Sleep(away)
		s.mu.Lock()
	}
	s.outgoing = nil
	if how == WriteForbidden {
		s.incoming = next
		wait()
	}
	s.moving = how
	wait()

	if how == WriteForbidden {
		s.incoming, s.outgoing, s.outgoingUntil = nil, s.writes, time.Now().Add(away)
	}
	// A region takes writes only when it has all that were acknowledged.
	s.moving, s.writes, next.lag = "", next, 0
	return nil
}

// OwnAddress is the name by which Fail knows the account's own address, as opposed to the write region behind it.
const OwnAddress = "the account's own address"

// Fail makes a region answer nothing but this, until Kind is empty; the whole account if the name is empty.
func (s *Service) Fail(name string, how Kind) error {
	if how != "" && kinds[how].effect {
		return errors.New(string(how) + " is nothing that a region can do to every request")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	failing := s.regions
	if name == OwnAddress {
		failing = []*Region{s.global}
	} else if name != "" {
		r, err := s.find(name)
		if err != nil {
			return err
		}
		failing = []*Region{r}
	}
	for _, r := range failing {
		r.down = how
	}
	return nil
}
