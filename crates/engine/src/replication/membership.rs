//! The engine's operations that concern other members.

use std::time::Duration;

use basics::EngineError;
use boxed::boxed;
use state::{Level, MemberId};
use tokio::sync::{mpsc, oneshot, watch};

use super::handle::{DriverSlot, Input};
use super::message::{FollowerMessage, Hello, LeaderMessage};
use super::place::Standing;
use super::{admission, followers};
use crate::commit::Shared;
use crate::status::Role;

/// This member's part in its cluster, from [`Engine::cluster`](crate::Engine::cluster). A
/// standalone member is a leader without followers.
#[derive(Clone, Copy)]
pub struct Membership<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) driver: &'a DriverSlot,
}

impl Membership<'_> {
    /// The current role.
    #[must_use]
    pub fn role(self) -> Role {
        self.shared.status.lock().role
    }

    /// True for a learner. Cheap enough to call for every request.
    #[must_use]
    pub fn is_learner(self) -> bool {
        let status = self.shared.status.lock();
        status.cluster.members().get(&status.member).is_some_and(|member| member.learner)
    }

    /// True if this member knows a leader. Cheaper than a copy of the status.
    #[must_use]
    pub fn has_leader(self) -> bool {
        self.shared.status.lock().leader.0 != 0
    }

    /// True if this member knows no leader, and so is not ready. A full journal is no such case:
    /// nobody can claim the lead there, and yet it answers reads, and refuses writes at once.
    #[must_use]
    pub fn awaits_leader(self) -> bool {
        let applied = self.shared.status.lock().applied;
        let is_full = self.shared.journal_room.is_full(applied, self.shared.clock.monotonic());
        !self.has_leader() && !is_full
    }

    /// True if every caller has to show that it uses this very journal.
    fn requires_introductions(self) -> bool {
        self.shared.status.lock().cluster.level() >= Level::INTRODUCTIONS
    }

    /// True if the member of this name checks by itself that a caller uses its journal, or has been
    /// connected to this member or its leader.
    #[must_use]
    pub fn is_safe_to_call(self, name: &str) -> bool {
        if self.requires_introductions() {
            return true;
        }
        let heard = self.overview();
        let status = self.shared.status.lock();
        let mut named = status.cluster.members().iter().filter(|(_, member)| member.name == name);
        named.any(|(id, member)| {
            member.level >= Level::INTRODUCTIONS || heard.iter().any(|it| it.member == *id)
        })
    }

    /// Waits until this member has been without a working leader for about four election time-outs.
    /// A standalone member never is.
    pub async fn leader_gone(self) {
        let mut drivers = self.driver.subscribe();
        loop {
            let driver = drivers.borrow_and_update().clone();
            let gone = async {
                let Some(driver) = driver else { return std::future::pending().await };
                drop(driver.leader_gone.subscribe().wait_for(|is_gone| *is_gone).await);
            };
            tokio::select! {
                biased;
                Ok(()) = drivers.changed() => {}
                () = gone => return,
            }
        }
    }

    /// The places and distances of this member and, as the leader has last told them, of the
    /// others. Members of earlier versions are missing, and a standalone member has none.
    #[must_use]
    pub fn overview(self) -> Vec<Standing> {
        let Some(driver) = self.driver.get() else { return Vec::new() };
        let mut overview = driver.overview.lock().clone();
        let status = self.shared.status.lock();
        overview.retain(|standing| status.cluster.members().contains_key(&standing.member));
        overview
    }

    /// The highest level that this member declares it can apply.
    #[must_use]
    pub fn level(self) -> Level {
        self.shared.options.level
    }

    /// The highest level that the store's entries may have: the cluster's, or a standalone
    /// member's own.
    #[must_use]
    pub fn level_in_force(self) -> Level {
        let cluster = &self.shared.status.lock().cluster;
        if cluster.members().is_empty() { self.level() } else { cluster.level() }
    }

    /// Notifies of each change of the cluster's level.
    #[must_use]
    pub fn level_changes(self) -> watch::Receiver<Level> {
        self.shared.level.subscribe()
    }

    /// Makes `to`, or the connected follower that is nearest to the journal, the leader and returns
    /// it. Clients see a pause of one append.
    ///
    /// # Errors
    /// [`EngineError::Unavailable`] if this member does not lead, no such follower is connected, or
    /// it is an observer.
    pub async fn transfer_leadership(self, to: Option<MemberId>) -> Result<MemberId, EngineError> {
        let standalone = || EngineError::Unavailable("the journal has no other member".to_owned());
        let (reply, result) = oneshot::channel();
        self.driver.get().ok_or_else(standalone)?.send(Input::Transfer(to, reply)).await?;
        result.await.unwrap_or(Err(EngineError::Stopped))
    }

    /// True if the sender of `hello` is a member, or proves that it may become one. This may read
    /// the journal.
    pub async fn admits(self, hello: Hello) -> bool {
        let Some(driver) = self.driver.get() else { return false };
        admission::admits(&driver, hello).await
    }

    /// Serves the leader's end of a peer connection until a channel closes, the epoch ends or the
    /// follower is removed. An idle connection gets a message every `heartbeat`. Ask
    /// [`Membership::admits`] first.
    ///
    /// # Errors
    /// [`EngineError::Unavailable`] at the first poll if this member does not lead, or is asked as
    /// a relay and is none.
    #[boxed]
    pub async fn serve_follower(
        self,
        hello: Hello,
        heartbeat: Duration,
        from_follower: mpsc::Receiver<FollowerMessage>,
        to_follower: mpsc::Sender<LeaderMessage>,
    ) -> Result<(), EngineError> {
        let driver = self.driver.get().ok_or_else(EngineError::not_leader)?;
        followers::serve(&driver, hello, heartbeat, from_follower, to_follower).await
    }
}
