//! The cluster: its members, its leader, its version and level, and a downgrade in progress.
//!
//! With a journal of its own, a member is alone and not listed here. Once a member is listed, at
//! least one voting member always is. Requests are rejected for the same reasons and in the same
//! order as in etcd; limits that etcd does not have are checked last.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::command::{Command, Presence, Start};
use crate::ids::MemberId;
use crate::outcome::{Refusal, Reply};
use crate::version::{ClusterVersion, Level};

/// The cluster's members and what they have agreed on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The peer URLs of a member that is not listed, if they were changed. Empty once members are
    /// listed.
    pub(crate) peer_urls: BTreeMap<MemberId, Vec<String>>,
    pub(crate) downgrade: Option<ClusterVersion>,
    pub(crate) members: BTreeMap<MemberId, Member>,
    /// The ids of removed members. Those that are not in `removals` are kept for ever.
    pub(crate) removed: BTreeSet<MemberId>,
    /// The members removed at [`Presence::LEVEL`] or above, oldest first.
    pub(crate) removals: VecDeque<MemberId>,
    /// The member that made the newest claim since members are listed; 0 is none.
    pub(crate) leader: MemberId,
    pub(crate) version: Option<ClusterVersion>,
    pub(crate) level: Level,
}

/// A listed member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Its name; empty until it has started.
    pub name: String,
    /// Its peer URLs.
    pub peer_urls: Vec<String>,
    /// Its client URLs; none until it has started.
    pub client_urls: Vec<String>,
    /// True if it is a learner, which cannot lead until it is promoted.
    pub learner: bool,
    /// The newest cluster version that it supports; `None` until it has started.
    pub version: Option<ClusterVersion>,
    /// The highest level that it supports; the first until it has started.
    pub level: Level,
    /// The newest of its processes that has registered.
    pub start: Start,
    /// True if it is known that an operator has listed it, and so will remove it.
    pub permanent: bool,
}

impl Member {
    /// The greatest number of its peer URLs, and of its client URLs.
    pub const MAX_URLS: usize = 16;
    /// The greatest length of its name and of each URL, in bytes.
    pub const MAX_TEXT: usize = 1024;
}

impl Cluster {
    /// The greatest number of members.
    pub const MAX_MEMBERS: usize = 100;
    /// The number of removals that are remembered. A member that was removed before these can join
    /// again.
    pub const MAX_REMOVALS: usize = 1_000;
    /// The greatest number of learners by default, as in etcd.
    pub const DEFAULT_MAX_LEARNERS: u64 = 1;

    /// The peer URLs of a member, in the order of the request. For one that is not listed, `None`
    /// unless they were changed.
    #[must_use]
    pub fn peer_urls(&self, member: MemberId) -> Option<&[String]> {
        let listed = self.members.get(&member).map(|member| &member.peer_urls);
        listed.or_else(|| self.peer_urls.get(&member)).map(Vec::as_slice)
    }

    /// The target version of the downgrade in progress.
    #[must_use]
    pub fn downgrade(&self) -> Option<ClusterVersion> {
        self.downgrade
    }

    /// The members by id. Empty if a single member owns the journal.
    #[must_use]
    pub fn members(&self) -> &BTreeMap<MemberId, Member> {
        &self.members
    }

    /// The ids of removed members, which cannot be used again.
    #[must_use]
    pub fn removed(&self) -> &BTreeSet<MemberId> {
        &self.removed
    }

    /// True if this is the id of a removed member.
    #[must_use]
    pub fn is_removed(&self, member: MemberId) -> bool {
        self.removed.contains(&member)
    }

    /// The member that claimed the current epoch. `None` if no members were listed at that time, or
    /// it was removed. So the first leader of a cluster adds the members before it claims an epoch.
    #[must_use]
    pub fn leader(&self) -> Option<MemberId> {
        self.members.contains_key(&self.leader).then_some(self.leader)
    }

    /// etcd's cluster version: the newest that all members support. `None` until each member has
    /// reported its own. It never decreases, because a member that supports only older versions is
    /// rejected, except by a downgrade: that sets it to the target at once and holds it there until
    /// it ends.
    #[must_use]
    pub fn version(&self) -> Option<ClusterVersion> {
        self.version
    }

    /// The highest level that entries and checkpoints may have. A command raises it once all
    /// members support more; it never decreases. Without listed members it stays the first, and the
    /// single member uses its own.
    #[must_use]
    pub fn level(&self) -> Level {
        self.level
    }

    /// The member with the lowest level, which prevents a higher one. A member that has not started
    /// counts as one of the first level. `None` without listed members.
    #[must_use]
    pub fn lowest(&self) -> Option<(MemberId, &Member)> {
        let lowest =
            self.members.iter().min_by_key(|(_, member)| (member.level, member.version.is_some()));
        lowest.map(|(id, member)| (*id, member))
    }

    /// True if this member may claim an epoch.
    #[must_use]
    pub fn may_lead(&self, member: MemberId) -> bool {
        self.members.is_empty() || self.members.get(&member).is_some_and(|member| !member.learner)
    }

    fn voters(&self) -> usize {
        self.members.values().filter(|member| !member.learner).count()
    }

    /// True if nothing was ever changed. Then checkpoints and digests leave out the cluster.
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Applies a command about the cluster.
    pub(crate) fn change(&mut self, command: &Command) -> Result<Reply, Refusal> {
        let reply = match command {
            Command::MemberAdd { member, peer_urls, learner } => {
                self.add(*member, peer_urls, learner.then_some(Self::DEFAULT_MAX_LEARNERS))?;
                Reply::MemberAdd
            }
            Command::LearnerAdd { member, peer_urls, max_learners } => {
                self.add(*member, peer_urls, Some(*max_learners))?;
                Reply::MemberAdd
            }
            Command::MemberRemove { member } => {
                self.unlist(*member)?;
                self.remember_removal(*member);
                Reply::MemberRemove
            }
            Command::MemberPromote { member } => {
                self.promote(*member)?;
                Reply::MemberPromote
            }
            Command::MemberPublish { member, name, client_urls, version, level } => {
                self.publish(*member, name, client_urls, *version, *level)?;
                Reply::MemberPublish
            }
            Command::MemberUpdate { member, peer_urls } => {
                self.update(*member, peer_urls)?;
                Reply::MemberUpdate
            }
            Command::Presence(command) => {
                self.change_presence(*command)?;
                Reply::Presence
            }
            Command::MembersClear => {
                self.clear_members();
                Reply::MemberRemove
            }
            Command::LevelRaise { level } => {
                self.raise_level(*level)?;
                Reply::LevelRaise
            }
            Command::Downgrade { to } => {
                self.downgrade_to(*to)?;
                Reply::Downgrade
            }
            _ => unreachable!("not about the cluster"),
        };
        assert!(self.members.is_empty() || self.voters() > 0, "a cluster has a voting member");
        Ok(reply)
    }

    /// Records the new leader.
    pub(crate) fn set_leader(&mut self, member: MemberId) {
        if !self.members.is_empty() {
            self.leader = member;
        }
    }

    /// Removes the listed members, the leader, version and level: another journal has its own.
    pub(crate) fn clear_members(&mut self) {
        let peer_urls = std::mem::take(&mut self.peer_urls);
        let downgrade = self.downgrade;
        *self = Self { peer_urls, downgrade, ..Self::default() };
    }

    /// `max_learners` is `None` for a voting member.
    fn add(
        &mut self,
        member: MemberId,
        peer_urls: &[String],
        max_learners: Option<u64>,
    ) -> Result<(), Refusal> {
        let known = self.members.contains_key(&member) || self.is_removed(member);
        if known || member == MemberId(0) {
            return Err(Refusal::MemberExists);
        }
        if self.is_taken(peer_urls, member) {
            return Err(Refusal::PeerUrlExists);
        }
        let learners = (self.members.len() - self.voters()) as u64;
        if max_learners.is_some_and(|max| learners >= max || self.members.is_empty()) {
            return Err(Refusal::TooManyLearners);
        }
        if self.members.len() >= Self::MAX_MEMBERS {
            return Err(Refusal::TooManyMembers);
        }

        check_urls(peer_urls)?;

        let peer_urls = peer_urls.to_vec();
        let learner = max_learners.is_some();
        self.members.insert(member, Member { peer_urls, learner, ..Member::default() });
        self.peer_urls.clear();
        Ok(())
    }

    /// Takes a member off the list.
    fn unlist(&mut self, member: MemberId) -> Result<(), Refusal> {
        let found = self.members.get(&member).ok_or(Refusal::MemberNotFound)?;
        if !found.learner && self.voters() == 1 {
            return Err(Refusal::LastVoter);
        }
        self.members.remove(&member);
        self.raise_version();
        Ok(())
    }

    /// Keeps the id of a removed member from being used again.
    fn remember_removal(&mut self, member: MemberId) {
        self.removed.insert(member);

        // Programs of a lower level forget no id, and all members must have the same state.
        if self.level < Presence::LEVEL {
            return;
        }
        self.removals.push_back(member);
        if self.removals.len() > Self::MAX_REMOVALS
            && let Some(oldest) = self.removals.pop_front()
        {
            self.removed.remove(&oldest);
        }
    }

    /// Registers a member's process or retires the member. A command that comes late has no effect.
    fn change_presence(&mut self, command: Presence) -> Result<(), Refusal> {
        // A checkpoint of a lower level has no place for what these commands change.
        if self.level < Presence::LEVEL {
            return Err(Refusal::LevelHeldBack);
        }
        let Some(found) = self.members.get_mut(&command.member()) else {
            return Ok(());
        };

        match command {
            Presence::Register { start, permanent, .. } if start.number > found.start.number => {
                found.start = start;
                found.permanent |= permanent;
            }
            Presence::Retire { member, start } if start == found.start => self.unlist(member)?,
            Presence::Register { .. } | Presence::Call { .. } | Presence::Retire { .. } => {}
        }
        Ok(())
    }

    fn promote(&mut self, member: MemberId) -> Result<(), Refusal> {
        let found = self.members.get_mut(&member).ok_or(Refusal::MemberNotFound)?;
        if !std::mem::take(&mut found.learner) {
            return Err(Refusal::NotALearner);
        }
        Ok(())
    }

    fn publish(
        &mut self,
        member: MemberId,
        name: &str,
        client_urls: &[String],
        version: ClusterVersion,
        level: Level,
    ) -> Result<(), Refusal> {
        let oldest = self.version;
        let lowest = self.level;
        let found = self.members.get_mut(&member).ok_or(Refusal::MemberNotFound)?;
        if Some(version) < oldest {
            return Err(Refusal::VersionTooOld);
        }
        if level < lowest {
            return Err(Refusal::LevelTooLow);
        }
        check_urls(client_urls)?;
        if name.len() > Member::MAX_TEXT {
            return Err(Refusal::MemberTooLarge);
        }

        found.name = name.to_owned();
        found.client_urls = client_urls.to_vec();
        found.version = Some(version);
        found.level = level;
        self.raise_version();
        Ok(())
    }

    fn update(&mut self, member: MemberId, peer_urls: &[String]) -> Result<(), Refusal> {
        if self.members.is_empty() {
            self.peer_urls.insert(member, peer_urls.to_vec());
            return Ok(());
        }

        if !self.members.contains_key(&member) {
            return Err(Refusal::MemberNotFound);
        }
        if self.is_taken(peer_urls, member) {
            return Err(Refusal::PeerUrlExists);
        }
        check_urls(peer_urls)?;
        let found = self.members.get_mut(&member).ok_or(Refusal::MemberNotFound)?;
        found.peer_urls = peer_urls.to_vec();
        Ok(())
    }

    /// Raises the level if all members support it. A lower one has no effect.
    fn raise_level(&mut self, level: Level) -> Result<(), Refusal> {
        let common = self.lowest().map(|(_, member)| member.level);
        if common.is_none_or(|common| level > common) {
            return Err(Refusal::LevelHeldBack);
        }
        self.level = self.level.max(level);
        Ok(())
    }

    /// Starts a downgrade, or cancels the one in progress.
    fn downgrade_to(&mut self, to: Option<ClusterVersion>) -> Result<(), Refusal> {
        match (to, self.downgrade) {
            (Some(_), Some(_)) => return Err(Refusal::DowngradeInProgress),
            (None, None) => return Err(Refusal::NoDowngrade),
            (Some(to), None) => self.version = self.version.map(|version| version.min(to)),
            (None, Some(_)) => {}
        }

        self.downgrade = to;
        self.raise_version();
        Ok(())
    }

    /// Raises the version to the oldest that a member reported. As long as one has not reported, it
    /// stays the same.
    fn raise_version(&mut self) {
        // `None` is less than every version, so one member that has not reported makes this `None`.
        let oldest = self.members.values().map(|member| member.version).min().flatten();
        if self.downgrade.is_none() {
            self.version = self.version.max(oldest);
        }
    }

    /// True if another member has one of these peer URLs.
    fn is_taken(&self, peer_urls: &[String], member: MemberId) -> bool {
        let others = self.members.iter().filter(|(id, _)| **id != member);
        others.flat_map(|(_, other)| &other.peer_urls).any(|url| peer_urls.contains(url))
    }
}

fn check_urls(urls: &[String]) -> Result<(), Refusal> {
    let long = urls.iter().any(|url| url.len() > Member::MAX_TEXT);
    if long || urls.len() > Member::MAX_URLS { Err(Refusal::MemberTooLarge) } else { Ok(()) }
}
