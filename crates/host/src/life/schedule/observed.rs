//! The evidence that a host has about its service and about each account, with its age.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::sync::Arc;

use account::{Account, AccountId, Contents, Phase, Presence, placement};
use backup::{Catalog, Link, Point};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::task::Task;

/// What concerns all accounts.
pub(crate) struct Service {
    /// When this host began to look after them.
    pub(super) since: Instant,
    pub(crate) surveyed_at: Option<Instant>,
    /// The catalogue's archive. `None` while this host may not write there, or cannot.
    pub(crate) archive: Option<Arc<Catalog>>,
    /// The start of the catalogue's newest timeline. Another one may mean another archive.
    pub(crate) timeline: Option<Point>,
    /// The accounts that may lack a checkpoint in the backend are known.
    pub(crate) knows_stranded: bool,
    /// While the catalogue is written in clear text, a new key in it would be too.
    pub(crate) encrypts: bool,
    /// Marks of erased accounts, and since when all hosts have been up to see them.
    pub(crate) marks: Option<(BTreeSet<AccountId>, Instant)>,
}

/// What concerns one account.
pub(crate) struct Observed {
    pub(crate) record: Arc<Account>,
    pub(crate) role: Role,
    /// Since when this host has seen the phase as it is.
    pub(crate) phase_since: Instant,
    /// The same for the place; `None` once the journals that it has left are removed.
    pub(crate) place_since: Option<Instant>,
    /// Counts the events that outdate a survey.
    pub(super) changes: u64,
    pub(crate) checkpoint: Checkpoint,
    pub(crate) backup: Option<Backup>,
    /// The last survey of whether it is still being filled.
    pub(crate) filling: Option<Stamp>,
    pub(crate) interruption: Option<Interruption>,
}

/// Who is an account's first host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    ThisHost,
    Another,
    /// No host of its regions runs.
    Nobody,
}

/// When a survey began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) at: Instant,
    changes: u64,
}

/// Whether the backend alone could load an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Checkpoint {
    Whole,
    /// An earlier release may have put its checkpoints into the archive's folder.
    Doubted,
    LackingAt(Instant),
}

/// What a survey has found in an account's archive.
#[derive(Clone, Debug)]
pub(crate) struct Backup {
    pub(crate) stamp: Stamp,
    pub(crate) is_listed: bool,
    /// A member was at work, which sees to its archive and reports failures.
    pub(crate) is_attended: bool,
    /// The archive alone restores every write.
    pub(crate) is_complete: bool,
    pub(crate) test_at: Option<Instant>,
    pub(crate) expiry_at: Option<Instant>,
    pub(crate) comparison: Option<Comparison>,
}

/// Whether the journal ends where a backup does. It stands until the account has been loaded, or
/// its backup has changed.
#[derive(Clone, Debug)]
pub(crate) struct Comparison {
    pub(crate) at: Instant,
    pub(crate) ends_of_backup: Vec<Link>,
    pub(crate) is_equal: bool,
}

/// An operation that no host is doing any more. Only the operator knows whether to go on with it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "of", rename_all = "snake_case")]
pub enum Interruption {
    /// The restore or branch that the account's record names.
    Filling {
        /// The mark of that job in the record.
        filler: Option<u64>,
    },
    /// A rollback of some keys.
    Rollback {
        /// The command that completes it.
        finish: String,
        /// The command that takes it back.
        undo: String,
    },
    /// A later release has named an operation.
    #[serde(other)]
    Other,
}

impl Service {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            since: now,
            surveyed_at: None,
            archive: None,
            timeline: None,
            knows_stranded: false,
            encrypts: false,
            marks: None,
        }
    }

    /// A mark makes each host remove the account's folder, so it counts as seen only for the time
    /// in which the same processes of all listed hosts are up.
    pub(super) fn follow(&mut self, before: &Contents, after: &Contents, now: Instant) {
        let processes = |contents: &Contents| {
            let up = |host: &Arc<account::Host>| {
                (host.presence == Presence::Up && host.ailment.is_none()).then_some(host.process)
            };
            contents.hosts.values().map(up).collect::<Option<Vec<_>>>()
        };
        let present = processes(after);
        if let Some((marks, _)) = &mut self.marks {
            marks.retain(|id| after.erased().contains(id));
        }
        self.marks.take_if(|(marks, _)| marks.is_empty() || present != processes(before));

        if self.marks.is_none() && present.is_some() && !after.erased().is_empty() {
            self.marks = Some((after.erased().clone(), now));
        }
    }
}

impl Role {
    pub(super) fn of(contents: &Contents, account: &Account, host: &str) -> Self {
        match placement::hosts(contents, account).first() {
            Some(first) if first.name == host => Self::ThisHost,
            Some(_) => Self::Another,
            None => Self::Nobody,
        }
    }
}

impl Observed {
    pub(super) const fn new(record: Arc<Account>, role: Role, now: Instant) -> Self {
        Self {
            record,
            role,
            phase_since: now,
            place_since: Some(now),
            changes: 0,
            checkpoint: Checkpoint::Whole,
            backup: None,
            filling: None,
            interruption: None,
        }
    }

    /// Takes in the present record and role, and gives up the evidence that they overturn.
    pub(super) fn follow(&mut self, record: &Arc<Account>, role: Role, now: Instant) {
        let old = std::mem::replace(&mut self.record, Arc::clone(record));
        self.role = role;
        if old.phase != record.phase {
            self.phase_since = now;
        }
        if old.place != record.place {
            self.place_since = Some(now);
        }

        // The host that was filling it may be the one that has gone.
        let is_filling = record.phase == Phase::Filling;
        let has_new_phase = discriminant(&old.phase) != discriminant(&record.phase);
        if is_filling || has_new_phase || old.document != record.document {
            self.outdate();
        }
        if is_filling || role != Role::ThisHost {
            self.backup = None;
        }
        if role != Role::ThisHost || record.phase == Phase::Erasing {
            self.interruption = None;
        }
    }

    /// Makes its surveys due. What they have found stands until then, so that a finding does not
    /// come and go.
    pub(crate) const fn outdate(&mut self) {
        self.changes += 1;
    }

    /// Notes that a member was seen to have done `task`.
    pub(crate) const fn note_done(&mut self, task: Task) {
        match (task, &mut self.backup) {
            (Task::Checkpoint, _) => self.checkpoint = Checkpoint::Whole,
            (Task::Backup, Some(backup)) => backup.is_complete = true,
            (Task::RestoreTest, Some(backup)) => backup.test_at = None,
            (Task::Expiry, Some(backup)) => backup.expiry_at = None,
            _ => {}
        }
    }

    /// The stamp of a survey that begins `now`. A change during the survey outdates it.
    pub(crate) const fn stamp(&self, now: Instant) -> Stamp {
        Stamp { at: now, changes: self.changes }
    }

    pub(crate) const fn is_current(&self, stamp: Stamp) -> bool {
        stamp.changes == self.changes
    }
}
