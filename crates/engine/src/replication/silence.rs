//! The leader's watch over members that it does not hear from. It retires those that nobody else
//! will remove.
//!
//! Silence counts only while this member leads and reaches the journal. So neither an outage of the
//! database nor a stopped cluster costs a member its place, and a new leader counts from zero.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use state::{Cluster, Command, Entry, Level, Member, MemberId, Presence};

use super::options::{ClusterOptions, Joining};
use super::seat::may_retire;

/// The leader reads or appends at least once a second. A longer gap than this is an outage, or a
/// suspended process.
const OUTAGE: Duration = Duration::from_secs(5);
/// The time between two looks at the members.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// With more members than this, the list is about to fill up.
const CROWDED: usize = Cluster::MAX_MEMBERS * 4 / 5;
/// The election time-outs of silence that are enough for a member that is in the way.
const SHORT_TIMEOUTS: u32 = 10;

/// What the leader of one epoch has heard of the other members.
#[derive(Default)]
pub(super) struct Silence {
    /// The follower on each open connection.
    connections: BTreeMap<u64, MemberId>,
    /// Since when each member without a connection has been silent.
    since: BTreeMap<MemberId, Duration>,
    /// The members that have said that they stop, and whose silence need not be waited out.
    leaving: BTreeSet<MemberId>,
    /// When the journal last answered.
    last_contact: Duration,
    next_check: Duration,
}

impl Silence {
    pub(super) fn connected(&mut self, connection: u64, member: MemberId) {
        self.connections.insert(connection, member);
        self.since.remove(&member);
        self.leaving.remove(&member);
    }

    /// Has a member retired as soon as its connection has closed.
    pub(super) fn leaving(&mut self, member: MemberId) {
        // With a second connection the member has already restarted.
        if self.connections.values().filter(|id| **id == member).count() == 1 {
            self.leaving.insert(member);
        }
    }

    pub(super) fn disconnected(&mut self, connection: u64) {
        let member = self.connections.remove(&connection);
        if member.is_some_and(|member| self.leaving.contains(&member)) {
            self.next_check = Duration::ZERO;
        }
    }

    /// Notes an answer of the journal. After an outage all silences count from zero.
    pub(super) fn journal_answered(&mut self, now: Duration) {
        if now.saturating_sub(self.last_contact) > OUTAGE {
            self.since.clear();
        }
        self.last_contact = now;
    }

    /// Takes an entry that another member has appended as a sign of life.
    pub(super) fn foreign_entry(&mut self, entry: &Entry) {
        let mut is_anonymous = entry.commands.is_empty();
        for command in &entry.commands {
            match command.bare() {
                Command::MemberPublish { member, .. }
                | Command::Presence(Presence::Register { member, .. }) => {
                    self.since.remove(member);
                    self.leaving.remove(member);
                }
                // A joining process appends these. They are no sign of the listed members.
                Command::MemberAdd { .. } | Command::MemberUpdate { .. } => {}
                Command::Presence(_) => {}
                _ => is_anonymous = true,
            }
        }

        // A detached follower is at work, and its entries do not say which one.
        if is_anonymous {
            self.since.clear();
        }
    }

    /// The commands that deal with the members that have been silent for too long. `own_level` is
    /// this member's level, and `expected` is [`Options::expected`](crate::Options).
    pub(super) fn check(
        &mut self,
        cluster: &Cluster,
        options: &ClusterOptions,
        own_level: Level,
        expected: Option<&BTreeSet<String>>,
        now: Duration,
    ) -> Vec<Command> {
        let Some(mut limit) = options.joining.retire_after else { return Vec::new() };
        if now < self.next_check || now.saturating_sub(self.last_contact) > OUTAGE {
            return Vec::new();
        }
        self.next_check = now + CHECK_INTERVAL;

        self.since.retain(|id, _| cluster.members().contains_key(id));
        self.leaving.retain(|id| cluster.members().contains_key(id));
        for (id, member) in cluster.members() {
            let is_heard =
                cluster.leader() == Some(*id) || self.connections.values().any(|other| other == id);
            if is_heard || !may_retire(options, member) {
                self.since.remove(id);
            } else {
                self.since.entry(*id).or_insert(now);
            }
        }

        let short_limit = limit.min(options.election_timeout * SHORT_TIMEOUTS);
        if cluster.members().len() > CROWDED {
            limit = short_limit;
        }
        // A retired member can join again, unless the level has risen without it.
        let limit_of = |member: &Member| match expected {
            Some(names) if member.level < Level::NEWEST => {
                if self.is_expected(cluster, member, names) { Duration::MAX } else { short_limit }
            }
            _ => limit,
        };

        // The silence must have lasted until the journal last answered: an outage may have begun
        // since.
        let overdue = self.since.iter().filter(|(id, since)| {
            let silence = self.last_contact.saturating_sub(**since);
            self.leaving.contains(*id) || silence >= limit_of(&cluster.members()[*id])
        });
        let mut overdue: Vec<_> = overdue.map(|(id, _)| *id).collect();
        overdue.sort_by_key(|id| self.since[id]);
        dismiss(cluster, &overdue, own_level, &options.joining)
    }

    /// True if a silent member is among the `names`, and no running member has taken its name.
    fn is_expected(&self, cluster: &Cluster, member: &Member, names: &BTreeSet<String>) -> bool {
        let mut running = cluster.members().iter().filter(|(id, _)| !self.since.contains_key(id));
        let is_replaced = running.any(|(_, other)| other.name == member.name);
        !is_replaced && (names.is_empty() || names.contains(&member.name))
    }
}

/// The commands that take the `overdue` members off the list, or lead to that. The longest silence
/// comes first.
fn dismiss(
    cluster: &Cluster,
    overdue: &[MemberId],
    own_level: Level,
    joining: &Joining,
) -> Vec<Command> {
    let members = overdue.iter().map(|id| (*id, &cluster.members()[id]));
    if cluster.level() >= Presence::LEVEL {
        return members.map(|(id, member)| retire(id, member, joining)).collect();
    }

    // Retiring takes a level that silent members may hold back themselves. If no other member does,
    // the leader publishes it in their place. One that returns with an older program is then
    // refused like any such program.
    let mut others = cluster.members().iter().filter(|(id, _)| !overdue.contains(id));
    if others.all(|(_, member)| member.level >= Presence::LEVEL) {
        let holders = members.filter(|(_, member)| member.level < Presence::LEVEL);
        return holders.filter_map(|(id, member)| release_level(id, member, own_level)).collect();
    }

    // Otherwise there is only the removal for good, which is used when nothing else keeps the list
    // from filling up.
    let excess = cluster.members().len().saturating_sub(CROWDED);
    members.take(excess).map(|(id, member)| remove(id, member)).collect()
}

fn retire(id: MemberId, member: &Member, joining: &Joining) -> Command {
    if joining.takes_over {
        tracing::debug!(member = %id, name = member.name, "retiring a member that has moved away");
    } else {
        tracing::warn!(
            member = %id,
            name = member.name,
            "retiring a silent member; it joins again if it starts"
        );
    }

    // The command names the start that was silent, so it misses a member that has restarted since.
    Command::Presence(Presence::Retire { member: id, start: member.start })
}

fn release_level(id: MemberId, member: &Member, level: Level) -> Option<Command> {
    tracing::warn!(
        member = %id,
        name = member.name,
        "a silent member no longer holds the level back"
    );
    let Member { name, client_urls, version, .. } = member.clone();
    Some(Command::MemberPublish { member: id, name, client_urls, version: version?, level })
}

fn remove(id: MemberId, member: &Member) -> Command {
    tracing::warn!(
        member = %id,
        name = member.name,
        "removing a silent member, because the list is nearly full"
    );
    Command::MemberRemove { member: id }
}
