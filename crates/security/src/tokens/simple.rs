//! Simple tokens: sixteen random letters, a dot, a number. The state machine has their users; this
//! module has the time of the last use of each. A token that is used often costs neither a digest
//! nor an exclusive lock.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use state::TokenDigest;
use tokio::time::Instant;
use wire::grpc::{Code, Limit, Status};

use super::digest;
use super::shards::Shards;

const LETTERS: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
const LENGTH: usize = 16;
/// Digits of `u64::MAX`.
const MAX_DIGITS: usize = 20;
/// Maximum number of live tokens.
const MAX_LIVE: usize = 100_000;
/// Maximum tokens returned by one call of [`Simple::expired`].
pub(super) const MAX_EXPIRED: usize = 1024;

/// The last use of a token.
#[derive(Debug)]
struct Usage {
    digest: TokenDigest,
    /// In milliseconds since [`Simple::started`].
    last: AtomicU64,
}

#[derive(Default)]
struct LiveTokens {
    /// Each with the last round of [`Simple::expired`] that saw it in the state machine.
    tokens: HashMap<TokenDigest, (Arc<Usage>, u64)>,
    round: u64,
}

pub(super) struct Simple {
    ttl: Duration,
    started: Instant,
    max_live: usize,
    /// All known tokens, by digest.
    live: Mutex<LiveTokens>,
    /// A cache by token text, which avoids computing the digest.
    shards: Shards<Arc<Usage>>,
}

impl Simple {
    pub(super) fn new(ttl: Duration) -> Self {
        Self {
            ttl,
            started: Instant::now(),
            max_live: MAX_LIVE,
            live: Mutex::default(),
            shards: Shards::new(),
        }
    }

    pub(super) fn issue(&self, index: u64) -> Result<String, Status> {
        if self.live.lock().tokens.len() >= self.max_live {
            return Err(Status::new(
                Code::ResourceExhausted,
                format!(
                    "etcdserver: too many requests: {} tokens are in use; authenticate once and \
                     keep the token, or lower --auth-token-ttl",
                    self.max_live
                ),
            )
            .at_limit(Limit::Logins));
        }
        Ok(format!("{}.{index}", letters()?))
    }

    pub(super) fn identify(
        &self,
        token: &str,
        user_of: impl Fn(&TokenDigest) -> Option<Arc<str>>,
    ) -> Option<Arc<str>> {
        let now = self.now();
        let shard = self.shards.of(token);
        if let Some(usage) = shard.read().get(token) {
            let user = user_of(&usage.digest)?;
            return self.touch(usage, now).then_some(user);
        }
        if !is_well_formed(token) {
            return None;
        }
        let digest = digest(token);
        let user = user_of(&digest)?;
        let usage = self.live.lock().usage(digest, now);
        if !self.touch(&usage, now) {
            return None;
        }
        shard.write().insert(token.into(), usage);
        Some(user)
    }

    pub(super) fn expired(
        &self,
        stored: impl IntoIterator<Item = TokenDigest>,
    ) -> Vec<TokenDigest> {
        let now = self.now();
        let mut expired = Vec::new();
        let mut live = self.live.lock();
        live.round += 1;
        let round = live.round;
        for digest in stored {
            let (usage, seen) =
                live.tokens.entry(digest).or_insert_with(|| (fresh(digest, now), round));
            *seen = round;
            if self.is_expired(usage, now) && expired.len() < MAX_EXPIRED {
                expired.push(digest);
            }
        }
        // Keep entries for one more round: a token being identified may be newer than the caller's
        // state.
        let before = live.tokens.len();
        live.tokens.retain(|_, (_, seen)| *seen + 1 >= round);
        let removed = before - live.tokens.len();
        drop(live);
        if removed > 0 {
            self.evict_removed();
        }
        expired
    }

    /// Evicts removed tokens from the cache, which holds the last reference to their usage.
    fn evict_removed(&self) {
        for shard in self.shards.all() {
            shard.write().retain(|_, usage| Arc::strong_count(usage) > 1);
        }
    }

    /// Records a use. Returns false if the token has expired.
    fn touch(&self, usage: &Usage, now: u64) -> bool {
        if self.is_expired(usage, now) {
            return false;
        }
        if usage.last.load(Relaxed) != now {
            usage.last.store(now, Relaxed);
        }
        true
    }

    fn is_expired(&self, usage: &Usage, now: u64) -> bool {
        let idle = Duration::from_millis(now.saturating_sub(usage.last.load(Relaxed)));
        idle > self.ttl
    }

    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl LiveTokens {
    fn usage(&mut self, digest: TokenDigest, now: u64) -> Arc<Usage> {
        let round = self.round;
        let (usage, _) = self.tokens.entry(digest).or_insert_with(|| (fresh(digest, now), round));
        Arc::clone(usage)
    }
}

fn fresh(digest: TokenDigest, now: u64) -> Arc<Usage> {
    Arc::new(Usage { digest, last: AtomicU64::new(now) })
}

/// Sixteen uniformly random letters.
fn letters() -> Result<String, Status> {
    let mut generated = String::with_capacity(LENGTH);
    let mut bytes = [0; LENGTH * 2];
    while generated.len() < LENGTH {
        aws_lc_rs::rand::fill(&mut bytes)
            .map_err(|_| Status::fixed(Code::Internal, "the random number generator failed"))?;
        let letters = bytes.iter().filter_map(|byte| LETTERS.get(usize::from(byte % 64)));
        generated.extend(letters.take(LENGTH - generated.len()).map(|letter| char::from(*letter)));
    }
    Ok(generated)
}

/// A syntax check that avoids hashing arbitrary input.
fn is_well_formed(token: &str) -> bool {
    let Some((letters, number)) = token.split_once('.') else { return false };
    letters.len() == LENGTH
        && letters.bytes().all(|byte| byte.is_ascii_alphabetic())
        && (1..=MAX_DIGITS).contains(&number.len())
        && number.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;
    use std::time::Duration;

    use parking_lot::Mutex;
    use proptest::prelude::*;
    use state::TokenDigest;
    use tokio::time::advance;

    use super::super::digest;
    use super::{MAX_EXPIRED, Simple, is_well_formed};

    /// The tokens of a state machine.
    #[derive(Default)]
    struct Machine(Mutex<BTreeMap<TokenDigest, Arc<str>>>);

    impl Machine {
        fn issue(&self, tokens: &Simple, user: &str) -> String {
            let token = tokens.issue(9).unwrap();
            self.0.lock().insert(digest(&token), user.into());
            token
        }

        fn user_of(&self, tokens: &Simple, token: &str) -> Option<String> {
            let user = tokens.identify(token, |digest| self.0.lock().get(digest).cloned());
            user.map(|user| user.to_string())
        }

        /// Removes expired tokens and returns their number.
        fn sweep(&self, tokens: &Simple) -> usize {
            let stored: Vec<_> = self.0.lock().keys().copied().collect();
            let expired = tokens.expired(stored);
            for digest in &expired {
                self.0.lock().remove(digest);
            }
            expired.len()
        }
    }

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_token_lives_as_long_as_it_is_used() {
        let tokens = Simple::new(3 * SECOND);
        let machine = Machine::default();
        let used = machine.issue(&tokens, "alice");
        let idle = machine.issue(&tokens, "bob");
        for _ in 0..5 {
            assert_eq!(machine.user_of(&tokens, &used).as_deref(), Some("alice"));
            machine.sweep(&tokens);
            advance(SECOND).await;
        }
        assert_eq!(machine.user_of(&tokens, &idle), None);
        assert_eq!(machine.0.lock().len(), 1);
        advance(2 * SECOND).await;
        assert_eq!(machine.user_of(&tokens, &used).as_deref(), Some("alice"), "at its last moment");
        advance(3 * SECOND + Duration::from_millis(1)).await;
        assert_eq!(machine.user_of(&tokens, &used), None, "even before it was swept");
        assert_eq!(machine.sweep(&tokens), 1);
        assert_eq!(machine.sweep(&tokens), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn restart_resets_the_ttl() {
        let tokens = Simple::new(3 * SECOND);
        let machine = Machine::default();
        let token = machine.issue(&tokens, "alice");
        machine.sweep(&tokens);
        advance(2 * SECOND).await;
        let after = Simple::new(3 * SECOND);
        assert_eq!(machine.sweep(&after), 0);
        advance(2 * SECOND).await;
        assert_eq!(machine.user_of(&after, &token).as_deref(), Some("alice"));
        let unswept = Simple::new(3 * SECOND);
        advance(9 * SECOND).await;
        assert_eq!(machine.user_of(&unswept, &token).as_deref(), Some("alice"));
    }

    #[tokio::test(start_paused = true)]
    async fn removed_token_is_invalid_at_once() {
        let tokens = Simple::new(3 * SECOND);
        let machine = Machine::default();
        let token = machine.issue(&tokens, "alice");
        assert!(machine.user_of(&tokens, &token).is_some());
        let dropped = machine.0.lock().pop_first().unwrap();
        assert_eq!(machine.user_of(&tokens, &token), None);
        machine.sweep(&tokens);
        machine.sweep(&tokens);
        let texts = || tokens.shards.all().iter().map(|shard| shard.read().len()).sum::<usize>();
        assert_eq!((tokens.live.lock().tokens.len(), texts()), (0, 0));
        machine.0.lock().insert(dropped.0, "carol".into());
        assert_eq!(machine.user_of(&tokens, &token).as_deref(), Some("carol"));
    }

    #[tokio::test(start_paused = true)]
    async fn token_tables_are_bounded() {
        let mut tokens = Simple::new(SECOND);
        let machine = Machine::default();
        for _ in 0..MAX_EXPIRED + 5 {
            machine.issue(&tokens, "alice");
        }
        for other in 0..100 {
            assert_eq!(machine.user_of(&tokens, &format!("aaaaaaaaaaaaaaaa.{other}")), None);
        }
        assert_eq!(tokens.live.lock().tokens.len(), 0, "unknown tokens are not stored");
        machine.sweep(&tokens);
        tokens.max_live = MAX_EXPIRED + 5;
        let refused = tokens.issue(1).unwrap_err();
        assert!(refused.message.contains("--auth-token-ttl"), "{refused}");
        advance(2 * SECOND).await;
        assert_eq!(machine.sweep(&tokens), MAX_EXPIRED);
        assert_eq!(machine.sweep(&tokens), 5);
        assert_eq!(machine.sweep(&tokens), 0);
        assert!(tokens.issue(1).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn sweep_of_an_older_state_keeps_a_new_token() {
        let tokens = Simple::new(3 * SECOND);
        let machine = Machine::default();
        let token = machine.issue(&tokens, "alice");
        for _ in 0..9 {
            assert!(machine.user_of(&tokens, &token).is_some());
            assert!(tokens.expired([]).is_empty());
            assert_eq!(tokens.live.lock().tokens.len(), 1, "its last use is remembered");
            advance(SECOND).await;
            assert_eq!(machine.sweep(&tokens), 0);
        }
    }

    #[test]
    fn tokens_have_etcd_format_and_are_unique() {
        let tokens = Simple::new(SECOND);
        let generated: Vec<_> = (0..2000).map(|_| tokens.issue(u64::MAX).unwrap()).collect();
        assert!(generated.iter().all(|token| is_well_formed(token)));
        let letters: BTreeSet<_> = generated.iter().flat_map(|t| t[..16].chars()).collect();
        assert_eq!(letters.len(), 52);
        assert_eq!(generated.iter().collect::<BTreeSet<_>>().len(), 2000);
    }

    proptest! {
        #[test]
        fn arbitrary_text_is_rejected(text in "[a-zA-Z]{15,17}[.]?[0-9a.+-]{0,22}|\\PC*") {
            let tokens = Simple::new(SECOND);
            prop_assert_eq!(tokens.identify(&text, |_| None), None);
        }
    }
}
