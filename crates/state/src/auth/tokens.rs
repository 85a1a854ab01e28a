//! The tokens of authenticated clients.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::command::TokenDigest;

/// The number of shards: one for each value of a digest's first six bits.
const SHARDS: usize = 64;

type Shard = BTreeMap<TokenDigest, Arc<str>>;

/// A map from tokens to users. It is divided into shards because a change copies the shard that it
/// touches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tokens {
    shards: Box<[Arc<Shard>]>,
    count: usize,
}

impl Default for Tokens {
    fn default() -> Self {
        Self { shards: vec![Arc::default(); SHARDS].into(), count: 0 }
    }
}

impl Tokens {
    pub(super) fn len(&self) -> usize {
        self.count
    }

    pub(super) fn user(&self, digest: &TokenDigest) -> Option<&Arc<str>> {
        self.shards[shard(digest)].get(digest)
    }

    /// All tokens and their users, sorted by digest.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&TokenDigest, &Arc<str>)> {
        self.shards.iter().flat_map(|shard| shard.iter())
    }

    pub(crate) fn insert(&mut self, digest: TokenDigest, user: Arc<str>) {
        let shard = Arc::make_mut(&mut self.shards[shard(&digest)]);
        self.count += usize::from(shard.insert(digest, user).is_none());
    }

    pub(super) fn remove(&mut self, digest: &TokenDigest) {
        let shard = &mut self.shards[shard(digest)];
        if shard.contains_key(digest) {
            Arc::make_mut(shard).remove(digest);
            self.count -= 1;
        }
    }

    /// Removes all tokens of a user.
    pub(super) fn remove_user(&mut self, user: &str) {
        for shard in &mut self.shards {
            if shard.values().any(|of| **of == *user) {
                let kept = Arc::make_mut(shard);
                let before = kept.len();
                kept.retain(|_, of| **of != *user);
                self.count -= before - kept.len();
            }
        }
    }
}

fn shard(digest: &TokenDigest) -> usize {
    usize::from(digest.0[0]) * SHARDS / 256
}
