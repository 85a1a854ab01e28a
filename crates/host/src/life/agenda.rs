//! The table of what a host has to do for its accounts, and of what was left unfinished in them.
//!
//! `upkeep` fills it and works it off, and the diagnosis reads it. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use account::AccountId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

/// The first and the longest pause between two turns of one account.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
const LONGEST_PAUSE: Duration = Duration::from_hours(1);
/// The first and the longest limit on a turn.
const FIRST_LIMIT: Duration = Duration::from_mins(10);
const LONGEST_LIMIT: Duration = Duration::from_hours(12);

/// What the member of an account does by itself once it runs. The most urgent comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    /// Storing a checkpoint in the backend, which an earlier release has left in the archive.
    Checkpoint,
    /// Bringing the backup up to the end of the journal.
    Backup,
    /// Rewriting the data from before the service had a key.
    Encryption,
    /// Restoring the backup as a test.
    RestoreTest,
    /// Deleting the backups that have outlived their retention, and writing the checkpoint behind
    /// which the next ones expire.
    Expiry,
}

impl Task {
    /// Every task, the most urgent first.
    pub const ALL: [Self; 5] =
        [Self::Checkpoint, Self::Backup, Self::Encryption, Self::RestoreTest, Self::Expiry];

    /// The word for the label of a metric.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Checkpoint => "checkpoint",
            Self::Backup => "backup",
            Self::Encryption => "encryption",
            Self::RestoreTest => "restore_test",
            Self::Expiry => "expiry",
        }
    }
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

/// The time for which one account is kept loaded.
pub(crate) struct Turn {
    pub(crate) account: AccountId,
    pub(crate) tasks: Vec<Task>,
    /// After this long, the other accounts go first.
    pub(crate) limit: Duration,
}

/// How a [`Turn`] has ended.
pub(crate) enum Ending {
    Done,
    /// Nothing has failed, but the limit has passed.
    OutOfTime,
    Failed(String),
}

/// The table of one host.
#[derive(Default)]
pub struct Agenda {
    items: Mutex<BTreeMap<AccountId, Item>>,
    /// The accounts of which the survey's knowledge is out of date.
    changed: Mutex<BTreeSet<AccountId>>,
    /// Wakes the survey.
    pub(crate) wants_look: Notify,
    /// Wakes the task that gives turns.
    pub(crate) wants_turn: Notify,
}

struct Item {
    /// Each with the time since which it is known to be due.
    tasks: BTreeMap<Task, Instant>,
    interruption: Option<Interruption>,
    /// A turn has begun, and none has been done since.
    is_begun: bool,
    /// That of the last turn. It stays during the next, so that a finding does not come and go.
    failure: Option<String>,
    next_turn: Instant,
    pause: Duration,
    limit: Duration,
}

impl Default for Item {
    fn default() -> Self {
        Self {
            tasks: BTreeMap::new(),
            interruption: None,
            is_begun: false,
            failure: None,
            next_turn: Instant::now(),
            pause: FIRST_PAUSE,
            limit: FIRST_LIMIT,
        }
    }
}

impl Agenda {
    /// Notes whether a task is due.
    pub(crate) fn set(&self, id: AccountId, task: Task, is_due: bool) {
        let mut items = self.items.lock();
        if is_due {
            items.entry(id).or_default().tasks.entry(task).or_insert_with(Instant::now);
            self.wants_turn.notify_one();
        } else if let Some(item) = items.get_mut(&id) {
            item.tasks.remove(&task);
        }
    }

    /// Notes that an account has a member at work, which sees to its backup and reports failures.
    /// One that was loaded for a turn is not trusted with that, because it would be unloaded.
    pub(crate) fn leave_backup_to_member(&self, id: AccountId) {
        if let Some(item) = self.items.lock().get_mut(&id).filter(|item| !item.is_begun) {
            item.tasks.remove(&Task::Backup);
            item.tasks.remove(&Task::RestoreTest);
            item.tasks.remove(&Task::Expiry);
        }
    }

    pub(crate) fn set_interruption(&self, id: AccountId, interruption: Option<Interruption>) {
        self.items.lock().entry(id).or_default().interruption = interruption;
    }

    /// Has the survey look at an account soon.
    pub(crate) fn look_again(&self, id: AccountId) {
        self.changed.lock().insert(id);
        self.wants_look.notify_one();
    }

    /// The accounts for which that was asked since the last call.
    pub(crate) fn take_changed(&self) -> BTreeSet<AccountId> {
        std::mem::take(&mut self.changed.lock())
    }

    /// Forgets the accounts that are no longer this host's, and those that need nothing.
    pub(crate) fn retain(&self, is_ours: impl Fn(AccountId) -> bool) {
        let now = Instant::now();
        self.items.lock().retain(|id, item| {
            let is_open = !item.tasks.is_empty() || item.interruption.is_some();
            is_ours(*id) && (is_open || item.next_turn > now)
        });
    }

    /// Begins the turn of the account that has the most urgent task and has waited longest.
    ///
    /// # Errors
    /// If none may have a turn at `now`: the time at which one may, if any waits.
    pub(crate) fn begin(
        &self,
        now: Instant,
        can_load: impl Fn(AccountId) -> bool,
    ) -> Result<Turn, Option<Instant>> {
        let mut items = self.items.lock();
        let waiting = items.iter_mut().filter(|(id, it)| !it.tasks.is_empty() && can_load(**id));

        // An account whose turn has come to nothing goes last, or it could starve the others.
        let first = waiting.min_by_key(|(_, item)| {
            let task = item.tasks.keys().next().copied();
            (item.next_turn.max(now), item.is_begun, task, item.next_turn)
        });
        let (id, item) = first.ok_or(None)?;
        if item.next_turn > now {
            return Err(Some(item.next_turn));
        }

        item.is_begun = true;
        Ok(Turn { account: *id, tasks: item.tasks.keys().copied().collect(), limit: item.limit })
    }

    pub(crate) fn end(&self, turn: &Turn, ending: Ending, now: Instant) {
        let mut items = self.items.lock();
        let item = items.entry(turn.account).or_default();
        item.failure = None;
        match ending {
            Ending::Done => {
                item.tasks.retain(|task, _| !turn.tasks.contains(task));
                item.is_begun = false;
                item.pause = FIRST_PAUSE;
            }
            // A large account must get the time that it needs in the end.
            Ending::OutOfTime => item.limit = (2 * item.limit).min(LONGEST_LIMIT),
            Ending::Failed(why) => {
                item.failure = Some(why);
                item.pause = (2 * item.pause).min(LONGEST_PAUSE);
            }
        }
        item.next_turn = now + item.pause;
    }

    /// The accounts for which a task has been due for `least` or longer.
    pub fn due(&self, task: Task, least: Duration) -> Vec<AccountId> {
        self.collect(|id, item| (item.tasks.get(&task)?.elapsed() >= least).then_some(id))
    }

    /// The cause for each account whose last turn has failed.
    pub fn failures(&self) -> BTreeMap<AccountId, String> {
        self.collect(|id, it| Some((id, it.failure.clone().filter(|_| !it.tasks.is_empty())?)))
    }

    /// What was left unfinished, for each account that has such an operation.
    pub fn interruptions(&self) -> BTreeMap<AccountId, Interruption> {
        self.collect(|id, item| Some((id, item.interruption.clone()?)))
    }

    fn collect<T, C: FromIterator<T>>(&self, pick: impl Fn(AccountId, &Item) -> Option<T>) -> C {
        self.items.lock().iter().filter_map(|(id, item)| pick(*id, item)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: AccountId = AccountId(1);
    const BANK: AccountId = AccountId(2);

    #[test]
    fn the_urgent_task_goes_first_but_an_account_that_fails_starves_no_other() {
        let agenda = Agenda::default();
        agenda.set(SHOP, Task::RestoreTest, true);
        agenda.set(BANK, Task::Backup, true);
        let now = Instant::now();
        let later = now + LONGEST_PAUSE;

        let turn = agenda.begin(now, |_| true).unwrap();
        assert_eq!(turn.account, BANK);
        agenda.end(&turn, Ending::Failed("no room".to_owned()), now);
        assert_eq!(agenda.failures()[&BANK], "no room");
        assert_eq!(agenda.begin(now, |id| id == BANK).err(), Some(Some(now + 2 * FIRST_PAUSE)));

        for expected in [SHOP, BANK] {
            let turn = agenda.begin(later, |_| true).unwrap();
            assert_eq!(turn.account, expected);
            agenda.end(&turn, Ending::Done, later);
        }
        assert_eq!(agenda.begin(later, |_| true).err(), Some(None));
        assert!(agenda.failures().is_empty());
    }

    #[test]
    fn a_turn_that_runs_out_of_time_is_followed_by_a_longer_one() {
        let agenda = Agenda::default();
        agenda.set(SHOP, Task::Backup, true);
        let now = Instant::now();
        let first = agenda.begin(now, |_| true).unwrap();
        agenda.end(&first, Ending::OutOfTime, now);

        agenda.leave_backup_to_member(SHOP);
        let second = agenda.begin(now + FIRST_PAUSE, |_| true).unwrap();
        assert_eq!((second.tasks, second.limit), (vec![Task::Backup], 2 * first.limit));
    }
}
