//! Says what the passing of time makes due in an archive. No I/O.
//!
//! Entries expire only behind a checkpoint that is old itself. A store that writes little would
//! wait for ever for a checkpoint that its size calls for, and keep every deleted value meanwhile.
//! So a retention by age calls for checkpoints too. A leader asks for its own timeline, and a host
//! for each account whose member rests or is not loaded.

use std::time::Duration;

use basics::Retention;
use state::Timestamp;

use super::expiry::Ages;
use crate::catalog::Catalog;
use crate::contents::MAX_PACK_AGE;
use crate::name::{Name, Point};
use crate::timestamp;

/// The longest time for which nothing expires in the archive of an account without clients. It is
/// longer than the default interval of restore tests, which load the account anyway.
const LONGEST_WITHOUT_LEADER: Duration = Duration::from_hours(48);

/// The time left until a leader has to run, so that what has outlived `retention` goes. `None` if
/// no time makes anything expire. The newest sighting is `unnoted` old.
#[must_use]
pub fn until_expiry(
    catalog: &Catalog,
    retention: Retention,
    unnoted: Duration,
) -> Option<Duration> {
    // After a fork, the names do not tell which timeline a leader would continue.
    let own = match Vec::from_iter(catalog.succession().current())[..] {
        [only] => catalog.timeline(only),
        _ => None,
    };
    let age = match retention {
        Retention::Age(age) => age,
        // The number may have been lowered since a leader has last run.
        Retention::Checkpoints(count) => {
            return (own?.checkpoints().len() > count.get()).then_some(Duration::ZERO);
        }
        Retention::Unlimited => return None,
    };

    // This goes by the running time that a leader has noted, so that any leader agrees.
    if let Some(own) = own
        && own.head().link.slot > own.newest_checkpoint().end.link.slot
        && has_old_checkpoint(&Ages::new(catalog, own, catalog.noted_running_time()), retention)
    {
        return Some(Duration::ZERO);
    }
    Some((age / 4).min(LONGEST_WITHOUT_LEADER).saturating_sub(unnoted))
}

/// The time left until the next restore test, if the interval has begun at `last`. A time that is
/// later than `now` came from a wrong clock, and puts nothing off.
#[must_use]
pub fn until_test(last: Timestamp, interval: Duration, now: Timestamp) -> Duration {
    if timestamp::goes_back(last, now) {
        return Duration::ZERO;
    }
    interval.saturating_sub(Duration::from_millis(now.0.saturating_sub(last.0)))
}

/// True if the newest checkpoint is so old that any further entry calls for another.
pub(super) fn has_old_checkpoint(ages: &Ages, retention: Retention) -> bool {
    let Retention::Age(age) = retention else { return false };
    if basics::planted("quiet-store-keeps-values") {
        return false;
    }
    ages.of_newest_checkpoint() >= age.min(MAX_PACK_AGE) / 2
}

/// True if the checkpoint at `end` names an earlier one's pack that a checkpoint would not name
/// `now`. That pack may hold values which had been deleted by `end`.
pub(super) fn names_old_pack(end: Point, packs: &[Name], now: Timestamp) -> bool {
    let is_old =
        |pack: &Name| Duration::from_millis(now.0.saturating_sub(pack.end.time.0)) >= MAX_PACK_AGE;
    // With an earlier time, the new checkpoint would not count as the newest.
    now > end.time && packs.iter().any(|pack| pack.end != end && is_old(pack))
}
