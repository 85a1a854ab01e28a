//! What a process has seen of the standbys of one primary. No I/O and no clock.
//!
//! After a crash, nobody knows how the primary's log ended. But if its commits waited for a
//! standby, each acknowledged entry is on one of its standbys. That says nothing yet of the one
//! that was promoted, which may have been asynchronous or cut off. A standby that is ahead of the
//! promoted one cannot follow it, though. So if all others do, nothing is lost.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long a standby counts after it was last seen. A copy that stopped following before that
/// lacks too many heartbeats to be used.
const REMEMBERED_FOR: Duration = Duration::from_secs(30);

/// A standby that is ahead of its primary connects too, and is turned away within this time. So
/// one whose state the role may not see has to stay for that long.
const FOLLOWS_AFTER: Duration = Duration::from_secs(1);

/// A primary's replication at one instant.
#[derive(Clone, Debug, Default)]
pub(super) struct Replication {
    /// The names in `synchronous_standby_names`, in lower case. `*` stands for every standby.
    pub(super) synchronous: Vec<String>,
    /// The number of those that a commit waits for, if there are any.
    pub(super) needed: usize,
    /// The physical standbys that are connected.
    pub(super) connected: Vec<Sender>,
}

/// The process with which a primary sends its log to one standby.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    /// The standby's `application_name`, in lower case. Several may have the same.
    pub(super) name: String,
    pub(super) pid: i32,
    /// False if the role may not see that.
    pub(super) is_streaming: bool,
}

/// The last connection of one standby.
#[derive(Clone, Copy, Debug)]
struct Connection {
    pid: i32,
    first_seen: Duration,
    last_seen: Duration,
    is_following: bool,
}

/// The standbys that a primary has had lately, up to the last look.
#[derive(Debug, Default)]
pub(super) struct Standbys {
    synchronous: Vec<String>,
    needed: usize,
    /// By a standby's name, and its number among those with that name.
    seen: BTreeMap<(String, usize), Connection>,
}

impl Standbys {
    pub(super) fn observe(&mut self, replication: Replication, now: Duration) {
        let Replication { synchronous, needed, connected } = replication;
        self.synchronous = synchronous;
        self.needed = needed;
        self.seen.values_mut().for_each(|connection| connection.is_following = false);

        for (position, Sender { name, pid, is_streaming }) in connected.iter().enumerate() {
            let namesakes = connected[..position].iter().filter(|it| it.name == *name).count();
            let standby = (name.clone(), namesakes);
            let known = self.seen.get(&standby).filter(|known| known.pid == *pid);
            let first_seen = known.map_or(now, |known| known.first_seen);
            let is_following = *is_streaming || first_seen + FOLLOWS_AFTER <= now;
            self.seen.insert(
                standby,
                Connection { pid: *pid, first_seen, last_seen: now, is_following },
            );
        }
        self.seen.retain(|_, connection| connection.last_seen + REMEMBERED_FOR >= now);
    }

    /// True if there were standbys, and each commit waited for all of them.
    pub(super) fn were_all_awaited(&self) -> bool {
        let is_named = |name: &str| self.synchronous.iter().any(|it| it == name || it == "*");
        (1..=self.needed).contains(&self.seen.len())
            && self.seen.keys().all(|(name, _)| is_named(name))
    }

    /// True if commits waited for a standby, and there were several. With a single one, nothing
    /// would show that it was the one that was promoted, and not a standby of it.
    pub(super) fn could_go_over(&self) -> bool {
        !self.synchronous.is_empty() && self.seen.len() > 1
    }

    /// True if all standbys but one follow the primary that has the standbys `later`. The remaining
    /// one is taken for that primary.
    pub(super) fn have_gone_over_to(&self, later: &Self) -> bool {
        let follows = |standby| later.seen.get(standby).is_some_and(|it| it.is_following);
        let following = self.seen.keys().filter(|standby| follows(standby)).count();
        self.could_go_over() && following + 1 >= self.seen.len()
    }
}
