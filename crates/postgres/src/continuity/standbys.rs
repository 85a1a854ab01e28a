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

/// A standby that is ahead of its primary connects too, and is turned away within this time.
pub(super) const FOLLOWS_AFTER: Duration = Duration::from_secs(1);

/// A primary's replication at one instant.
#[derive(Clone, Debug, Default)]
pub(super) struct Replication {
    /// The names in `synchronous_standby_names`, in lower case. `*` stands for every standby.
    pub(super) synchronous: Vec<String>,
    /// The physical standbys that are connected.
    pub(super) connected: Vec<Sender>,
}

/// The process with which a primary sends its log to one standby.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    /// The standby's `application_name`, in lower case. Several may have the same.
    pub(super) name: String,
    pub(super) pid: i32,
}

/// The looks during which one standby has stayed connected.
#[derive(Clone, Copy, Debug)]
struct Connection {
    pid: i32,
    first_seen: Duration,
    last_seen: Duration,
}

/// The standbys that a primary has had lately, up to the last look.
#[derive(Debug, Default)]
pub(super) struct Standbys {
    synchronous: Vec<String>,
    /// By a standby's name, and its number among those with that name.
    seen: BTreeMap<(String, usize), Connection>,
    last_look: Duration,
}

impl Standbys {
    pub(super) fn observe(
        &mut self,
        Replication { synchronous, connected }: Replication,
        now: Duration,
    ) {
        self.synchronous = synchronous;
        self.last_look = now;

        for (position, Sender { name, pid }) in connected.iter().enumerate() {
            let namesakes = connected[..position].iter().filter(|it| it.name == *name).count();
            let new = Connection { pid: *pid, first_seen: now, last_seen: now };
            let known = self.seen.entry((name.clone(), namesakes)).or_insert(new);
            *known = if known.pid == *pid { Connection { last_seen: now, ..*known } } else { new };
        }
        self.seen.retain(|_, connection| connection.last_seen + REMEMBERED_FOR >= now);
    }

    /// True if there were standbys, and commits could wait for each of them.
    pub(super) fn were_all_synchronous(&self) -> bool {
        let is_named = |name: &str| self.synchronous.iter().any(|it| it == name || it == "*");
        !self.seen.is_empty() && self.seen.keys().all(|(name, _)| is_named(name))
    }

    /// True if commits waited for a standby, and there were several. With a single one, nothing
    /// would show that it was the one that was promoted, and not a standby of it.
    pub(super) fn could_go_over(&self) -> bool {
        !self.synchronous.is_empty() && self.seen.len() > 1
    }

    /// True if all standbys but one follow the primary that has the standbys `later`. The remaining
    /// one is taken for that primary.
    pub(super) fn have_gone_over_to(&self, later: &Self) -> bool {
        let follows = |standby| {
            later.seen.get(standby).is_some_and(|Connection { first_seen, last_seen, .. }| {
                *last_seen == later.last_look && *first_seen + FOLLOWS_AFTER <= *last_seen
            })
        };
        let following = self.seen.keys().filter(|standby| follows(standby)).count();
        self.could_go_over() && following + 1 >= self.seen.len()
    }
}
