//! The table of what holds up the erasures that a host is doing.

use std::collections::BTreeMap;
use std::time::Duration;

use account::AccountId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A step that takes this long is reported, although it has not failed.
const SLOW_STEP: Duration = Duration::from_secs(15);

/// The erasures that this host has begun and not finished.
#[derive(Default)]
pub struct Obstacles(Mutex<BTreeMap<AccountId, Erasure>>);

struct Erasure {
    waits_for: &'static str,
    since: Instant,
    /// That of the last attempt. It stays during the next, so that a finding does not come and go.
    failure: Option<String>,
}

impl Obstacles {
    /// Notes that an erasure begins a step.
    pub(crate) fn wait_for(&self, id: AccountId, waits_for: &'static str) {
        let mut all = self.0.lock();
        let failure = all.remove(&id).and_then(|erasure| erasure.failure);
        all.insert(id, Erasure { waits_for, since: Instant::now(), failure });
    }

    /// Notes that its step has failed.
    pub(crate) fn fail(&self, id: AccountId, why: String) {
        if let Some(erasure) = self.0.lock().get_mut(&id) {
            erasure.failure = Some(why);
        }
    }

    /// Forgets the erasures that are no longer this host's to do.
    pub(crate) fn retain(&self, is_ours: impl Fn(AccountId) -> bool) {
        self.0.lock().retain(|id, _| is_ours(*id));
    }

    /// The cause for each erasure that has failed or is slow.
    pub fn all(&self) -> BTreeMap<AccountId, String> {
        let cause = |erasure: &Erasure| {
            let is_slow = erasure.since.elapsed() >= SLOW_STEP;
            let wait = is_slow.then(|| format!("it waits for {}", erasure.waits_for));
            erasure.failure.clone().or(wait)
        };
        self.0.lock().iter().filter_map(|(id, erasure)| Some((*id, cause(erasure)?))).collect()
    }
}
