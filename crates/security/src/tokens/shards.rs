//! A map keyed by token, sharded to reduce lock contention between connections.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use parking_lot::RwLock;

pub(super) const SHARDS: usize = 16;

pub(super) type Shard<V> = RwLock<HashMap<Box<str>, V>>;

pub(super) struct Shards<V> {
    hasher: RandomState,
    all: [Shard<V>; SHARDS],
}

impl<V> Shards<V> {
    pub(super) fn new() -> Self {
        Self { hasher: RandomState::new(), all: std::array::from_fn(|_| Shard::default()) }
    }

    /// The shard that holds `token`.
    pub(super) fn of(&self, token: &str) -> &Shard<V> {
        let hash = self.hasher.hash_one(token).to_ne_bytes();
        &self.all[usize::from(hash[0]) % SHARDS]
    }

    pub(super) fn all(&self) -> &[Shard<V>] {
        &self.all
    }
}
