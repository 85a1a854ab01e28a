//! The quota: raises and clears the NOSPACE alarm.
//!
//! etcd's alarm stays until the operator compacts, defragments and disarms. Here it is cleared as
//! soon as there is room. A delete frees nothing while history keeps the value, so a compaction
//! follows it if the store is still at its quota. A store that is below its quota, because the
//! write that would have passed it was refused, is not compacted: its alarm just ends.

use std::time::Duration;

use basics::EngineError;
use budget::MemoryBudget;
use journal::file::Shortage;
use state::{
    Alarm, AlarmAction, AlarmType, Command, Identity, MemberId, OpReply, Outcome, Refusal, Reply,
    Revision, State, TxnReply,
};
use storage::values::Pressure;

use super::backlog::is_compaction;
use super::shared::Shared;

/// How often a write that waits for memory looks again.
const MEMORY_POLL: Duration = Duration::from_millis(5);

/// True if `bytes` more fit the quota. Otherwise raises the alarm, once for all concurrent
/// requests.
pub(crate) async fn check_quota(shared: &Shared, bytes: u64) -> Result<bool, EngineError> {
    if bytes > 0 {
        check_shortage(shared)?;
    }
    if bytes > 0
        && shared.has_memory_limit()
        && shared.status.lock().values.pressure != Pressure::None
    {
        Box::pin(wait_for_memory(shared)).await?;
    }

    if let Some(fits) = fits(shared, bytes) {
        return Ok(fits);
    }
    // Boxed, because this future is part of that of every write.
    Box::pin(raise_alarm(shared, bytes)).await
}

/// Fails while this member cannot create files. The shortage is its own, so it raises no alarm for
/// the cluster.
pub(super) fn check_shortage(shared: &Shared) -> Result<(), EngineError> {
    match shared.options.reserve.shortage() {
        None => Ok(()),
        Some(Shortage::Space) if basics::planted("puts-take-reserve") => Ok(()),
        Some(Shortage::Space) if expects_relief(shared) => Ok(()),
        Some(Shortage::Space) => Err(EngineError::NoSpace),
        Some(Shortage::Descriptors) => Err(EngineError::Unavailable(
            "no file descriptor is left for its next file; raise the limit of open files"
                .to_owned(),
        )),
    }
}

/// With a shared journal the disk is only a cache, which a write can do without for a moment.
fn expects_relief(shared: &Shared) -> bool {
    let is_shared = !shared.status.lock().cluster.members().is_empty();
    is_shared && shared.options.verdicts.as_ref().is_some_and(|it| it.borrow().expects_relief)
}

/// Commits the NOSPACE alarm, unless there is room or an alarm by now.
async fn raise_alarm(shared: &Shared, bytes: u64) -> Result<bool, EngineError> {
    // Many requests hit the quota at once. The first raises the alarm, and the others find it
    // raised when they get the lock.
    let _gate = shared.alarm_gate.lock().await;
    if let Some(fits) = fits(shared, bytes) {
        return Ok(fits);
    }

    tracing::warn!(bytes, "quota exceeded, raising NOSPACE");
    let member = shared.status.lock().member;
    let alarm = Command::Alarm { action: AlarmAction::Activate, member, alarm: AlarmType::NoSpace };

    // The sender tells the leader, which may be another member, that it may clear the alarm.
    shared.commit_internal(alarm.by(Identity::Server)).await.map(|_| false)
}

/// Holds a write back while values arrive faster than the disk takes them.
async fn wait_for_memory(shared: &Shared) -> Result<(), EngineError> {
    let has_room = |budget: &MemoryBudget| budget.may_grow(0);
    let deadline = shared.clock.monotonic() + shared.options.request_timeout;
    while shared.clock.monotonic() < deadline {
        let pressure = shared.status.lock().values.pressure;
        match pressure {
            Pressure::None => return Ok(()),
            Pressure::SlowDisk if basics::planted("writes-outrun-disk") => return Ok(()),
            Pressure::SlowDisk => tokio::time::sleep(MEMORY_POLL).await,
            // Other stores may have made room since this one last looked.
            Pressure::TooManyKeys if shared.options.budget.as_ref().is_some_and(has_room) => {
                return Ok(());
            }
            Pressure::FailingDisk | Pressure::TooManyKeys => return Err(EngineError::NoSpace),
        }
    }
    Err(EngineError::TooManyRequests)
}

/// Whether `bytes` more may be written; `None` if they do not fit and the alarm is still off.
fn fits(shared: &Shared, bytes: u64) -> Option<bool> {
    if bytes == 0 {
        return Some(true);
    }
    let status = shared.status.lock();
    if status.alarms.iter().any(|alarm| alarm.alarm == AlarmType::NoSpace) {
        return Some(false);
    }
    status
        .quota
        .is_none_or(|quota| status.in_use_bytes.saturating_add(bytes) < quota)
        .then_some(true)
}

/// Decides when the leader clears the alarm. The commit loop owns it.
pub(super) struct Quota {
    limit: Option<u64>,
    /// There may be room again. Set at the start, because the quota may have been raised.
    recheck: bool,
    /// Keys were deleted since the alarm was raised, so a compaction may make room.
    deleted: bool,
    /// A client raised the alarm, so only a client clears it.
    manual: bool,
    /// The proposal in flight.
    proposed: Option<Command>,
}

impl Quota {
    pub(super) fn new(limit: Option<u64>) -> Self {
        Self { limit, recheck: true, deleted: false, manual: false, proposed: None }
    }

    /// Follows a change of the quota. As after a start, a higher one ends the alarm whoever has
    /// raised it.
    pub(super) fn set_limit(&mut self, limit: Option<u64>) {
        if limit.unwrap_or(u64::MAX) > self.limit.unwrap_or(u64::MAX) {
            self.recheck = true;
            self.manual = false;
        }
        self.limit = limit;
    }

    /// Notes what the commands of a batch mean for the alarm.
    pub(super) fn applied(&mut self, commands: &[Command], outcomes: &[Outcome]) {
        for (sent, outcome) in commands.iter().zip(outcomes) {
            let command = sent.bare();
            if self.proposed.as_ref() == Some(command) {
                self.proposed = None;
                // A retry would be refused too, unless authentication was enabled after the
                // proposal was made.
                self.recheck &= matches!(outcome.result, Ok(_) | Err(Refusal::UserEmpty));
            }
            match (command, &outcome.result) {
                (Command::Alarm { action: AlarmAction::Activate, alarm, .. }, Ok(_))
                    if *alarm == AlarmType::NoSpace =>
                {
                    self.recheck = false;
                    self.deleted = false;
                    self.manual = sent.identity() != Some(&Identity::Server);
                }
                (Command::Compact { .. }, Ok(_)) => self.recheck = true,
                (Command::Import(_), Ok(_)) if is_compaction(command) => self.recheck = true,
                (_, Ok(reply)) if deletes(reply) => {
                    self.recheck = true;
                    self.deleted = true;
                }
                _ => {}
            }
        }
    }

    /// A command will not take effect.
    pub(super) fn cancel(&mut self, command: &Command) {
        if self.proposed.as_ref() == Some(command) {
            self.proposed = None;
        }
    }

    /// The command to propose now, if any.
    pub(super) fn relief(&mut self, state: &State) -> Option<Command> {
        if !self.recheck || self.manual || self.proposed.is_some() {
            return None;
        }
        let member = alarmed(state)?;

        let fits = |bytes: u64| self.limit.is_none_or(|limit| bytes < limit);
        let sizes = state.sizes();
        let command = if fits(sizes.in_use) {
            tracing::info!(in_use = sizes.in_use, "there is room again, NOSPACE ends");
            let action = AlarmAction::Deactivate;
            Command::Alarm { action, member, alarm: AlarmType::NoSpace }
        } else if self.deleted && fits(sizes.live) && state.compact_revision() < state.revision() {
            let revision: Revision = state.revision();
            tracing::info!(%revision, "compacting, since keys were deleted to make room");
            Command::Compact { revision }
        } else {
            // Nothing changes until something is deleted or compacted.
            self.recheck = false;
            return None;
        };
        self.proposed = Some(command.clone());
        Some(command)
    }
}

/// The member in whose name the NOSPACE alarm is raised, if it is.
fn alarmed(state: &State) -> Option<MemberId> {
    state
        .alarms()
        .find(|Alarm { alarm, .. }| *alarm == AlarmType::NoSpace)
        .map(|alarm| alarm.member)
}

/// True if the command with this reply may have deleted keys.
fn deletes(reply: &Reply) -> bool {
    match reply {
        Reply::DeleteRange { deleted, .. } => *deleted > 0,
        Reply::LeaseRevoke => true,
        Reply::Txn(txn) => txn_deletes(txn),
        _ => false,
    }
}

fn txn_deletes(txn: &TxnReply) -> bool {
    txn.responses.iter().any(|(_, reply)| match reply {
        OpReply::DeleteRange { deleted, .. } => *deleted > 0,
        OpReply::Txn(txn) => txn_deletes(txn),
        _ => false,
    })
}
