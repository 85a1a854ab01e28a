//! The location of each key's newest record while a store is loaded. A hash table finds it with one
//! access to memory where the index needs several; the index is built from it at the end.

use std::collections::hash_map::Entry as Found;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasherDefault, Hasher};
use std::hint::black_box;

use super::index::{Index, IndexEntry, Keyed};
use super::prefetch::Prefetch;
use super::record::KvRef;
use super::segment::{Location, Segments};

/// The number of keys that are looked up at once. Their records are rarely in the processor's
/// cache, so their latencies overlap.
pub(super) const AHEAD: usize = 16;

/// A hash function for keys, used while a store is loaded.
pub type KeyHash = Box<dyn Fn(&[u8]) -> u64 + Send>;

/// The newest record of each key so far.
pub(super) struct Newest {
    hash: KeyHash,
    by_hash: HashMap<u64, Location, BuildHasherDefault<IdentityHasher>>,
    /// Keys with the hash of a key in `by_hash`.
    collisions: BTreeMap<Box<[u8]>, Location>,
}

impl Newest {
    pub(super) fn new(hash: KeyHash) -> Self {
        Self { hash, by_hash: HashMap::default(), collisions: BTreeMap::new() }
    }

    /// The hashes of the first [`AHEAD`] keys. Loads the records that [`Newest::get`] will read
    /// into the cache.
    pub(super) fn prefetch(&self, records: &[KvRef<'_>], history: &Segments) -> [u64; AHEAD] {
        let mut hashes = [0; AHEAD];
        for (hash, record) in hashes.iter_mut().zip(records) {
            *hash = (self.hash)(record.key);
        }
        let mut locations = [None; AHEAD];
        for (location, hash) in locations.iter_mut().zip(hashes).take(records.len()) {
            *location = self.by_hash.get(&hash).copied();
        }
        let found = locations.map(|location| location.map(|location| history.bytes(location)));
        // Touch one byte of each record, without anything in between that depends on it.
        black_box(found.iter().flatten().fold(0, |sum: u8, bytes| sum.wrapping_add(bytes[0])));
        hashes
    }

    /// The newest record of `key` so far, and its location, to be set to that of the next one.
    pub(super) fn get<'h>(
        &mut self,
        key: &[u8],
        hash: u64,
        history: &'h Segments,
    ) -> (Option<KvRef<'h>>, &mut Location) {
        match self.by_hash.entry(hash) {
            Found::Vacant(vacant) => (None, vacant.insert(Location::default())),
            Found::Occupied(first) => {
                let location = first.into_mut();
                let newest = history.record(*location);
                if newest.key == key {
                    return (Some(newest), location);
                }
                let newest = self.collisions.get(key).map(|location| history.record(*location));
                (newest, self.collisions.entry(Box::from(key)).or_default())
            }
        }
    }

    /// Builds the index.
    pub(super) fn into_index(self, history: &Segments) -> Index {
        let locations = self.by_hash.into_values().chain(self.collisions.into_values());
        let mut locations: Vec<Location> = locations.collect();
        // Read them in the order in which they are in memory.
        locations.sort_unstable();
        let keyed = Prefetch::new(history, &locations).map(|newest| {
            Keyed::new(newest.key, IndexEntry { at: newest.at(), tombstone: newest.tombstone })
        });
        super::index::build(keyed.collect())
    }
}

/// For keys that are hashes already.
#[derive(Default)]
pub(crate) struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("only u64 keys are hashed");
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
