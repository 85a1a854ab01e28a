//! Keeps a running process registered as its member, and ends it when it no longer is that member.

use std::time::Duration;

use state::{Cluster, Command, Entry, MemberId, Outcome, Presence, Reply};

use super::options::LocalMember;
use super::process::{Registration, displaced};
use crate::status::StopReason;

/// The pause before a registration is sent again that has not appeared in the journal.
const REPEAT_AFTER: Duration = Duration::from_secs(2);

/// One process's hold on its member.
pub(super) struct Tenure {
    registration: Registration,
    local: LocalMember,
    /// The leader before the entry that is being looked at.
    leader: Option<MemberId>,
    /// When the registration was last sent.
    sent_at: Option<Duration>,
}

impl Tenure {
    pub(super) fn new(registration: Registration, local: LocalMember, cluster: &Cluster) -> Self {
        Self { registration, local, leader: cluster.leader(), sent_at: None }
    }

    pub(super) fn member(&self) -> MemberId {
        self.registration.member
    }

    /// The reason why the process must stop, if there is one.
    pub(super) fn ended(&self, cluster: &Cluster) -> Option<(StopReason, String)> {
        let id = self.member();
        let Some(member) = cluster.members().get(&id) else {
            let why =
                "this member was retired while it was cut off from the others: it joins again";
            return (!cluster.is_removed(id)).then(|| (StopReason::Overtaken, why.to_owned()));
        };

        // Only a starting process changes name and client URLs, so this shows most of them at any
        // level.
        let is_displaced =
            self.registration.is_displaced(member) || !self.local.is_published_as(member);
        is_displaced.then(|| (StopReason::Displaced, displaced(id, member)))
    }

    /// Looks at an applied entry for what the state does not show. `foreign` is true if this
    /// process did not append it.
    ///
    /// Below the level at which processes register, a second process of the leader shows itself by
    /// its claim: nobody else claims an epoch for the member that leads already.
    pub(super) fn applied(
        &mut self,
        cluster: &Cluster,
        outcomes: &[Outcome],
        foreign: bool,
    ) -> Option<(StopReason, String)> {
        let id = self.member();
        let led = std::mem::replace(&mut self.leader, cluster.leader()) == Some(id);
        let is_granted =
            |outcome: &Outcome| matches!(outcome.result, Ok(Reply::Claim { granted: true }));

        let has_twin = foreign
            && led
            && self.leader == Some(id)
            && cluster.level() < Presence::LEVEL
            && outcomes.iter().any(is_granted);
        if has_twin {
            return Some((StopReason::Displaced, displaced(id, &cluster.members()[&id])));
        }
        self.ended(cluster)
    }

    /// The answer to a call in `entry`.
    pub(super) fn answer(&self, entry: &Entry) -> Option<Command> {
        let call = Presence::Call { member: self.member() };
        let is_call = |command: &Command| matches!(command.bare(), Command::Presence(found) if *found == call);
        entry.commands.iter().any(is_call).then(|| self.registration.command())
    }

    /// The registration, if the cluster lacks it: its level was too low at the start, or the
    /// journal was too busy.
    pub(super) fn registration_due(&mut self, cluster: &Cluster, now: Duration) -> Option<Command> {
        let member = cluster.members().get(&self.member())?;
        if cluster.level() < Presence::LEVEL || member.start == self.registration.start {
            return None;
        }
        if self.sent_at.is_some_and(|sent| now < sent + REPEAT_AFTER) {
            return None;
        }

        self.sent_at = Some(now);
        Some(self.registration.command())
    }
}
