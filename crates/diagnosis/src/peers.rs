//! What members tell each other about themselves, and the survey that asks them all.

use std::collections::BTreeMap;
use std::time::Duration;

use backup::Archiver;
pub use backup::JobProgress;
use basics::without_error_numbers;
use engine::Status;
use engine::replication::{Place, Role, Standing};
use futures::future::{BoxFuture, join_all};
use state::{MemberId, Revision, Slot};

use crate::clock::now_ms;

/// The way to the other members.
pub trait Peers: Send + Sync {
    /// Asks whoever listens at these peer URLs. Ends within about two seconds.
    fn ask<'a>(&'a self, urls: &'a [String]) -> BoxFuture<'a, Answer>;
}

/// The result of asking a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It has described itself.
    Position(Position),
    /// It answers, but does not tell this caller.
    Withheld,
    /// It does not answer, for this reason.
    Unreachable(String),
}

/// A member as it describes itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Its id.
    pub member: MemberId,
    /// The name of its role. A later release may have further ones.
    pub role: String,
    /// The newest entry that it has applied.
    pub applied: Slot,
    /// Its revision.
    pub revision: Revision,
    /// Its release; empty if that does not tell.
    pub version: String,
    /// The default if its release has no regions.
    pub place: Place,
    /// Present on a leader with an archive.
    pub archive: Option<ArchiveProgress>,
}

/// How far the leader is with the archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ArchiveProgress {
    /// The age of the oldest write that the archive lacks.
    pub lag: Duration,
    /// An operation has failed since the last upload.
    pub is_failing: bool,
    /// The time of the last proof, in milliseconds since 1970; 0 if there was none.
    pub proven_ms: u64,
    /// The revision of that proof.
    pub proven_revision: Revision,
    /// The last proof has shown that the backup does not restore, or one is overdue and attempts at
    /// it have failed.
    pub is_proof_failing: bool,
    /// The leader's timeline and another that is current too, if the archive has forked.
    pub fork: Option<[u32; 2]>,
    /// The upload of a checkpoint that is under way.
    pub uploading: Option<JobProgress>,
    /// The restore test that is under way.
    pub testing: Option<JobProgress>,
}

impl Position {
    /// The position of the member with this status, overview and archiver.
    #[must_use]
    pub fn of(status: &Status, overview: &[Standing], archiver: Option<&Archiver>) -> Self {
        let role = match status.role {
            Role::Leader => "leader",
            Role::Follower => "follower",
            Role::Detached => "detached",
            Role::Candidate => "candidate",
        };
        let own = overview.iter().find(|standing| standing.member == status.member);
        Self {
            member: status.member,
            role: role.to_owned(),
            applied: status.applied,
            revision: status.revision,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            place: own.map(|own| own.place.clone()).unwrap_or_default(),
            archive: if status.leader == status.member {
                archiver.map(archive_progress)
            } else {
                None
            },
        }
    }
}

fn archive_progress(archiver: &Archiver) -> ArchiveProgress {
    let stats = archiver.stats();
    let proven_ms = stats.proof.map_or(0, |proof| proof.time.0);

    // A missing proof alone is no problem: a new leader may not have got to it yet.
    let age = Duration::from_millis(now_ms().unsigned_abs().saturating_sub(proven_ms));
    let is_overdue = archiver.options().proof_interval.is_some_and(|interval| age > interval * 2);
    ArchiveProgress {
        lag: archiver.lag(),
        is_failing: archiver.last_error().is_some(),
        proven_ms,
        proven_revision: stats.proof.map(|proof| proof.revision).unwrap_or_default(),
        is_proof_failing: stats.is_refuted() || (is_overdue && stats.has_last_proof_failed),
        fork: stats.rival.map(|rival| [stats.archived.timeline.0, rival.0]),
        uploading: archiver.uploading(),
        testing: archiver.testing(),
    }
}

/// The answers of the members at about one moment.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// Has no entry for a member that was not asked.
    pub(super) answers: BTreeMap<MemberId, Answer>,
    /// The member that has asked.
    asker: MemberId,
    /// What it had applied before it asked.
    applied_before: Slot,
}

impl Survey {
    /// Asks all other members that have started. The asking member calls itself too if it is not
    /// listed with its `own_urls`, to learn whether the listed ones lead to it.
    pub(super) async fn take(peers: &dyn Peers, status: &Status, own_urls: &[String]) -> Self {
        let is_asked = |id: MemberId, member: &state::Member| {
            if id == status.member {
                member.peer_urls.iter().all(|url| !own_urls.contains(url))
            } else {
                !member.name.is_empty()
            }
        };
        let mut asked = Vec::new();
        for (id, member) in status.cluster.members() {
            if is_asked(*id, member) {
                asked.push(async move { (*id, ask(peers, *id, &member.peer_urls).await) });
            }
        }
        let answers = join_all(asked).await.into_iter().collect();
        Self { answers, asker: status.member, applied_before: status.applied }
    }

    /// Asks only the leader, and only for a follower. Silence is left out, because the hosts of an
    /// account's members report that.
    pub(super) async fn of_leader(peers: &dyn Peers, status: &Status) -> Self {
        let mut answers = BTreeMap::new();
        if let Some(leader) = status.cluster.members().get(&status.leader)
            && status.leader != status.member
            && let answer @ Answer::Position(_) = ask(peers, status.leader, &leader.peer_urls).await
        {
            answers.insert(status.leader, answer);
        }
        Self { answers, asker: status.member, applied_before: status.applied }
    }

    pub(super) fn position(&self, member: MemberId) -> Option<&Position> {
        match self.answers.get(&member)? {
            Answer::Position(position) => Some(position),
            Answer::Withheld | Answer::Unreachable(_) => None,
        }
    }

    /// Why a member has not answered.
    pub(super) fn unreachable(&self, member: MemberId) -> Option<&str> {
        match self.answers.get(&member)? {
            Answer::Unreachable(why) => Some(why),
            Answer::Position(_) | Answer::Withheld => None,
        }
    }

    /// The entries that a member is known to lack. A position is compared only with figures from
    /// before it was taken, because in a busy cluster any later one is higher. That of the asking
    /// member must be newer than the survey.
    pub(super) fn lag(&self, position: &Position) -> u64 {
        let newest = if position.member == self.asker {
            let others = self.answers.keys().filter_map(|member| self.position(*member));
            others.map(|other| other.applied).max().unwrap_or_default()
        } else {
            self.applied_before
        };
        newest.0.saturating_sub(position.applied.0)
    }
}

async fn ask(peers: &dyn Peers, member: MemberId, urls: &[String]) -> Answer {
    match peers.ask(urls).await {
        Answer::Position(position) if position.member != member => {
            Answer::Unreachable("another member listens there".to_owned())
        }
        Answer::Unreachable(why) => Answer::Unreachable(without_error_numbers(&why)),
        answer => answer,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_not_behind_because_another_has_answered_later() {
        let at = |member, applied| Position {
            member: MemberId(member),
            applied: Slot(applied),
            ..Position::default()
        };
        let [quick, late, behind] = [at(2, 5010), at(3, 9000), at(4, 3000)];
        let answers = [&quick, &late, &behind].map(|it| (it.member, Answer::Position(it.clone())));
        let survey =
            Survey { answers: answers.into(), asker: MemberId(1), applied_before: Slot(5000) };

        assert_eq!([&quick, &late, &behind].map(|it| survey.lag(it)), [0, 0, 2000]);
        assert_eq!([at(1, 9005), at(1, 5000)].map(|own| survey.lag(&own)), [0, 4000]);
    }
}
