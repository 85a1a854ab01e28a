//! Remembers the calls that one of the member's limits has ended, for the diagnosis.
//!
//! A full queue is empty again a moment later, so looking at the queue would seldom find it full.
//! Instead the status of a failed call names its limit, which is noted on the way out. Calls that
//! succeed cost nothing here.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use wire::grpc::{Limit, Status};

/// A limit counts as reached for this long after the last call that it ended, which is the longest
/// usual interval between two scrapes.
pub const REMEMBERED: Duration = Duration::from_secs(60);

/// The calls that one limit has ended, with no pause of [`REMEMBERED`] between them.
#[derive(Clone, Debug)]
pub struct Reached {
    /// The limit.
    pub limit: Limit,
    /// The number of calls.
    pub calls: u64,
    /// The status of the last.
    pub status: Status,
    /// When the last ended.
    pub at: Instant,
}

/// The limits that a member has reached lately.
#[derive(Debug, Default)]
pub struct Limits(Mutex<BTreeMap<Limit, Reached>>);

impl Limits {
    /// Notes a failed call, if a limit is the reason.
    pub fn note(&self, status: &Status) {
        let Some(limit) = status.limit else { return };
        let mut all = self.0.lock();
        let earlier = all.get(&limit).filter(|earlier| earlier.at.elapsed() < REMEMBERED);
        let calls = earlier.map_or(0, |earlier| earlier.calls) + 1;
        let status = status.clone();
        all.insert(limit, Reached { limit, calls, status, at: Instant::now() });
    }

    /// The limits that have ended a call within [`REMEMBERED`].
    pub fn recent(&self) -> Vec<Reached> {
        self.0.lock().values().filter(|it| it.at.elapsed() < REMEMBERED).cloned().collect()
    }

    /// Forgets the calls that `limit` has ended, because their cause is known to be gone.
    pub fn forget(&self, limit: Limit) {
        self.0.lock().remove(&limit);
    }
}

#[cfg(test)]
mod tests {
    use engine::EngineError;
    use state::Refusal;
    use wire::grpc::Code;

    use super::*;

    #[test]
    fn only_limits_of_the_member_are_recognised() {
        for (status, limit) in [
            (Status::from(EngineError::TooManyRequests), Some(Limit::Queue)),
            (EngineError::Timeout.into(), None),
            (Refusal::TooManyTokens.into(), Some(Limit::Logins)),
            (Status::fixed(Code::ResourceExhausted, "a limit of tomorrow"), Some(Limit::Other)),
            (Status::too_large("grpc: received message larger than max".to_owned()), None),
            (EngineError::NoSpace.into(), None),
            (Refusal::Compacted.into(), None),
        ] {
            assert_eq!(status.limit, limit, "{status:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_limit_is_forgotten_a_minute_after_its_last_call() {
        let limits = Limits::default();
        let calls = || limits.recent().iter().map(|it| it.calls).collect::<Vec<_>>();
        for _ in 0..3 {
            limits.note(&EngineError::TooManyRequests.into());
            tokio::time::advance(REMEMBERED / 2).await;
        }
        assert_eq!(calls(), [3]);
        tokio::time::advance(REMEMBERED / 2).await;
        assert!(calls().is_empty());
        limits.note(&EngineError::TooManyRequests.into());
        assert_eq!(calls(), [1]);
    }
}
