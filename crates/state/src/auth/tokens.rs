//! The tokens of authenticated clients.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::memory::of_token;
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
    /// The sum of [`of_token`].
    pub(super) memory: u64,
}

impl Default for Tokens {
    fn default() -> Self {
        Self { shards: vec![Arc::default(); SHARDS].into(), count: 0, memory: 0 }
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
        self.memory += of_token(&user);
        match shard.insert(digest, user) {
            Some(replaced) => self.memory -= of_token(&replaced),
            None => self.count += 1,
        }
    }

    pub(super) fn remove(&mut self, digest: &TokenDigest) {
        let shard = &mut self.shards[shard(digest)];
        if let Some(user) = shard.get(digest) {
            self.memory -= of_token(user);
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
                self.memory -= (before - kept.len()) as u64 * of_token(user);
            }
        }
    }
}

fn shard(digest: &TokenDigest) -> usize {
    usize::from(digest.0[0]) * SHARDS / 256
}
