//! Notices the members that come, go and lead, so that the log tells each change once. No I/O.
//!
//! Every member sees the list of members and the leader in its state. Connections exist only
//! between the leader and each follower, so only their two ends know of them.
//!
//! Connections also close when nothing is wrong: a starting process joins over one and then opens
//! another, and a new epoch closes all. A member therefore counts as lost only when no new
//! connection has opened for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use state::{Cluster, Epoch, Member, MemberId, Start, State};

use super::changes::{Change, Linking, Listing, Named};
use super::options::ConnectError;
use super::protocol::Event;
use crate::status::Role;

/// A member gets this many election time-outs for its first connection in an epoch, because it may
/// be starting. For a later one it gets one.
const FIRST_CONNECTION_TIMEOUTS: u32 = 5;
/// A leader that was connected is lost after this many failed attempts. One may be an accident.
const FAILED_ATTEMPTS: u32 = 2;

/// What one member has logged about the others.
pub(super) struct Roster {
    local: MemberId,
    election_timeout: Duration,
    /// The members at the last review.
    members: BTreeMap<MemberId, Member>,
    /// The epoch at the last review; `None` before the first.
    epoch: Option<Epoch>,
    /// The leader of that epoch.
    leader: Option<Named>,
    /// This member's role at the last review.
    role: Role,
    /// The followers of a leader, or the leader of a follower.
    links: BTreeMap<MemberId, Link>,
    /// As the leader: the follower on each open connection.
    connections: BTreeMap<u64, MemberId>,
    /// As the leader: the followers that have announced their stop.
    leaving: BTreeSet<MemberId>,
    /// As the leader: the member that has handed this epoch over.
    predecessor: Option<MemberId>,
    /// When this member entered the epoch.
    epoch_began: Duration,
    /// As a follower: the attempts to connect that have failed since the last connection.
    failed_attempts: u32,
    last_error: Option<ConnectError>,
}

/// The member at the time of a review.
pub(super) struct Situation<'a> {
    pub(super) now: Duration,
    pub(super) cluster: &'a Cluster,
    pub(super) epoch: Epoch,
    pub(super) role: Role,
    pub(super) has_leader_connection: bool,
    /// It leads, and has sent its followers away because the journal does not answer.
    pub(super) is_cut_off: bool,
}

/// The connection to one member.
#[derive(Clone, Copy)]
enum Link {
    /// There has been none in this epoch.
    Awaited {
        since: Duration,
    },
    Open,
    /// It has closed, and the log does not say so yet.
    Closed {
        since: Duration,
    },
    /// The log says that the member is away.
    Away {
        since: Duration,
    },
}

impl Roster {
    /// The members of `cluster` are no news.
    pub(super) fn new(local: MemberId, cluster: &Cluster, election_timeout: Duration) -> Self {
        Self {
            local,
            election_timeout,
            members: cluster.members().clone(),
            epoch: None,
            leader: None,
            role: Role::default(),
            links: BTreeMap::new(),
            connections: BTreeMap::new(),
            leaving: BTreeSet::new(),
            predecessor: None,
            epoch_began: Duration::ZERO,
            failed_attempts: 0,
            last_error: None,
        }
    }

    pub(super) fn local(&self) -> MemberId {
        self.local
    }

    /// Notes an event. Returns true if [`Roster::review`] should follow it, which is never so for
    /// the events of a client's ordinary request.
    pub(super) fn observe(&mut self, event: &Event<'_>, state: &State) -> bool {
        match event {
            Event::FollowerConnected { connection, member } => {
                self.connections.insert(*connection, *member);
                self.leaving.remove(member);
            }
            Event::FollowerDisconnected { connection } => drop(self.connections.remove(connection)),
            // With a second connection the member has already restarted.
            Event::FollowerLeaving(member) if self.connections_of(*member) == 1 => {
                self.leaving.insert(*member);
            }
            Event::Connected => {
                self.failed_attempts = 0;
                self.last_error = None;
            }
            Event::Applied { .. } => {
                return self.epoch != Some(state.epoch())
                    || self.members != *state.cluster().members();
            }
            Event::Tick | Event::Disconnected | Event::ConnectFailed { .. } => {}
            _ => return false,
        }
        true
    }

    /// Notes why the leader cannot be reached.
    pub(super) fn connect_failed(&mut self, error: ConnectError) {
        self.failed_attempts = self.failed_attempts.saturating_add(1);
        self.last_error = Some(error);
    }

    /// Returns what has changed since the last review.
    pub(super) fn review(&mut self, situation: &Situation<'_>) -> Vec<Change> {
        let mut changes = Vec::new();
        if self.members != *situation.cluster.members() {
            changes = self.review_list(situation.cluster);
        }
        if self.epoch != Some(situation.epoch) {
            changes.extend(self.begin_epoch(situation));
        }
        self.role = situation.role;

        for (id, member) in situation.cluster.members() {
            if self.is_linked_to(*id, situation)
                && let Some(linking) = self.review_link(*id, situation)
            {
                changes.push(Change::Linked(Named { id: *id, name: member.name.clone() }, linking));
            }
        }
        changes
    }

    fn review_list(&mut self, cluster: &Cluster) -> Vec<Change> {
        let mut before = std::mem::replace(&mut self.members, cluster.members().clone());
        let mut changes = Vec::new();
        for (id, member) in cluster.members() {
            let mut note = |listing| changes.push(Change::Listed(*id, member.clone(), listing));
            let Some(old) = before.remove(id) else {
                note(Listing::Added);
                continue;
            };
            if *id != self.local && has_started(&old, member) {
                note(Listing::Started);
            }
            if old.learner && !member.learner {
                note(Listing::Promoted);
            }
            if old.peer_urls != member.peer_urls {
                note(Listing::Updated);
            }
        }

        for (id, member) in before {
            self.links.remove(&id);
            self.leaving.remove(&id);
            let listing = if cluster.is_removed(id) { Listing::Removed } else { Listing::Retired };
            changes.push(Change::Listed(id, member, listing));
        }
        changes
    }

    /// Forgets the connections of the last epoch, which the driver has closed.
    fn begin_epoch(&mut self, situation: &Situation<'_>) -> Option<Change> {
        // At the first review the connections are this epoch's.
        if self.epoch.replace(situation.epoch).is_some() {
            self.connections.clear();
        }
        self.epoch_began = situation.now;
        self.leaving.clear();
        self.failed_attempts = 0;
        self.last_error = None;

        // A follower that replaces a lost leader must not report it again. Of a member that this
        // one no longer has a link to, it would not see the return.
        let mut links = std::mem::take(&mut self.links);
        links.retain(|id, link| {
            matches!(link, Link::Away { .. }) && self.is_linked_to(*id, situation)
        });
        self.links = links;

        // A member that leads without having been a candidate was chosen by the last leader.
        let previous = self.leader.take();
        let was_chosen = situation.role == Role::Leader && self.role == Role::Follower;
        self.predecessor = if was_chosen { previous.as_ref().map(|it| it.id) } else { None };

        let id = situation.cluster.leader()?;
        let leader = Named { id, name: situation.cluster.members()[&id].name.clone() };
        self.leader = Some(leader.clone());
        Some(Change::Leads { leader, previous, epoch: situation.epoch })
    }

    /// True if there should be a connection between this member and `id`.
    fn is_linked_to(&self, id: MemberId, situation: &Situation<'_>) -> bool {
        if situation.role != Role::Leader {
            return situation.cluster.leader() == Some(id);
        }
        // A member that has never started has no name yet, and nobody waits for it.
        let member = situation.cluster.members().get(&id);
        id != self.local && member.is_some_and(|member| member.version.is_some())
    }

    fn review_link(&mut self, id: MemberId, situation: &Situation<'_>) -> Option<Linking> {
        let now = situation.now;
        let is_open = match situation.role {
            Role::Leader => self.connections_of(id) > 0,
            _ => situation.has_leader_connection,
        };
        let has_given_up = matches!(situation.role, Role::Candidate | Role::Detached);
        let timeout = self.election_timeout;
        let is_over = |since: Duration, timeouts: u32| {
            has_given_up || now.saturating_sub(since) >= timeout.saturating_mul(timeouts)
        };
        let error = || self.last_error.as_ref().map(ConnectError::to_string);

        let mut link = self.links.get(&id).copied().unwrap_or(Link::Awaited { since: now });
        if matches!(link, Link::Open) && !is_open {
            link = Link::Closed { since: now };
        }

        let (link, linking) = match link {
            Link::Awaited { .. } if is_open => {
                (Link::Open, Some(Linking::Connected { absence: None }))
            }
            Link::Away { since } if is_open => {
                let absence = Some(now.saturating_sub(since));
                (Link::Open, Some(Linking::Connected { absence }))
            }
            Link::Closed { .. } if is_open => (Link::Open, None),
            Link::Closed { since } if self.leaving.contains(&id) => {
                (Link::Away { since }, Some(Linking::Left))
            }

            // The leader itself keeps its followers away, so their time does not run.
            Link::Closed { .. } if situation.is_cut_off => (Link::Closed { since: now }, None),
            Link::Awaited { .. } if situation.is_cut_off => (Link::Awaited { since: now }, None),

            Link::Closed { since }
                if is_over(since, 1) || self.failed_attempts >= FAILED_ATTEMPTS =>
            {
                // A leader that stops may get as far as connecting to its successor, but not as far
                // as saying that it leaves.
                let is_handover = self.predecessor == Some(id)
                    && since.saturating_sub(self.epoch_began) < timeout;
                let linking = if is_handover {
                    Linking::HandedOver
                } else {
                    Linking::Lost { error: error() }
                };
                (Link::Away { since }, Some(linking))
            }
            Link::Awaited { since } if is_over(since, FIRST_CONNECTION_TIMEOUTS) => {
                let linking = if self.predecessor == Some(id) {
                    Linking::HandedOver
                } else {
                    Linking::Missing { error: error() }
                };
                (Link::Away { since }, Some(linking))
            }
            link => (link, None),
        };
        self.links.insert(id, link);
        linking
    }

    fn connections_of(&self, member: MemberId) -> usize {
        self.connections.values().filter(|id| **id == member).count()
    }
}

/// True if the member has published itself for the first time, or a new process has replaced a
/// registered one. A first registration is no sign, because it follows a rise of the level too.
fn has_started(old: &Member, new: &Member) -> bool {
    let is_first = old.version.is_none() && new.version.is_some();
    is_first || (old.start != new.start && old.start != Start::default())
}

#[cfg(test)]
#[path = "roster_tests.rs"]
mod tests;
