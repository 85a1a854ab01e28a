//! Measures how long accounts have been deleted. No I/O.
//!
//! A wall clock can be wrong at the deletion, at a later start or all the time, so none is read.
//! A host lets a step of the retention pass on its monotonic clock, and then adds that step to the
//! account's record, if the record still is as it was when the step began. So no time counts twice,
//! whichever hosts measure it. A restart loses the step that was under way, and so only delays.

use std::collections::BTreeMap;
use std::time::Duration;

use account::{Account, AccountId, Contents, Phase};
use tokio::time::Instant;

/// A retention is counted in this many steps, unless they would be longer than [`LONGEST_STEP`].
const STEPS: u64 = 8;
/// In seconds. Each step is a write to the catalogue.
const LONGEST_STEP: u64 = 60 * 60;

/// The steps that one host is measuring.
#[derive(Default)]
pub(crate) struct Countdown(BTreeMap<AccountId, Step>);

/// A part of one account's retention.
pub(crate) struct Step {
    /// The account's phase since the step began.
    pub(crate) before: Phase,
    /// Its phase once the step is over.
    pub(crate) after: Phase,
    pub(crate) end: Instant,
}

impl Countdown {
    /// Begins a step for each deleted account whose phase has changed.
    pub(crate) fn follow(&mut self, contents: &Contents, now: Instant) {
        let mut earlier = std::mem::take(&mut self.0);
        for account in contents.accounts() {
            let running = earlier.remove(&account.id).filter(|step| step.before == account.phase);
            let step = running.or_else(|| Step::begin(account, now));
            self.0.extend(step.map(|step| (account.id, step)));
        }
    }

    /// `None` unless the account is deleted and has retention left.
    pub(crate) fn step(&self, id: AccountId) -> Option<&Step> {
        self.0.get(&id)
    }
}

impl Step {
    fn begin(account: &Account, now: Instant) -> Option<Self> {
        let Phase::Deleted { at, erase_at, waited } = account.phase else { return None };
        let retention = erase_at.saturating_sub(at);
        let left = retention.saturating_sub(waited);
        if left == 0 {
            return None;
        }

        let seconds = retention.div_ceil(STEPS).min(LONGEST_STEP).min(left);
        Some(Self {
            before: account.phase.clone(),
            after: Phase::Deleted { at, erase_at, waited: waited + seconds },
            end: now + Duration::from_secs(seconds),
        })
    }
}

/// True if the account's data is to be removed now.
pub(crate) fn is_due(account: &Account) -> bool {
    match account.phase {
        Phase::Filling | Phase::Active => false,
        // A host of an earlier release deletes a protected account when it is asked to.
        Phase::Deleted { .. } if account.document.is_protected => false,
        Phase::Deleted { at, erase_at, waited } => waited >= erase_at.saturating_sub(at),
        Phase::Erasing => true,
    }
}

#[cfg(test)]
mod tests {
    use account::{Change, Document};

    use super::*;

    const HOUR: Duration = Duration::from_hours(1);
    const WEEK: u64 = 7 * 24 * 60 * 60;

    fn deleted_at(at: u64) -> Account {
        let phase = Phase::Deleted { at, erase_at: at + WEEK, waited: 0 };
        Account { phase, ..Account::new(Document::new("shop".parse().unwrap()), 0) }
    }

    fn catalogue(account: &Account) -> Contents {
        let mut contents = Contents::default();
        contents.apply(&Change::account(account.clone()));
        contents
    }

    #[test]
    fn an_account_is_due_after_its_retention_whatever_the_clock_said_at_its_deletion() {
        for at in [0, 1 << 40] {
            let mut account = deleted_at(at);
            let start = Instant::now();
            let mut now = start;
            while !is_due(&account) {
                // Each step is measured by a host that has just started.
                let mut countdown = Countdown::default();
                countdown.follow(&catalogue(&account), now);
                let step = countdown.step(account.id).unwrap();
                now = step.end;
                account.phase = step.after.clone();
            }
            assert_eq!((now - start).as_secs(), WEEK);

            account.document.is_protected = true;
            assert!(!is_due(&account));
        }
    }

    #[test]
    fn a_step_goes_on_until_the_phase_changes() {
        let mut account = deleted_at(0);
        let mut countdown = Countdown::default();
        let start = Instant::now();
        countdown.follow(&catalogue(&account), start);
        countdown.follow(&catalogue(&account), start + HOUR / 2);
        assert_eq!(countdown.step(account.id).unwrap().end, start + HOUR);

        account.phase = deleted_at(5).phase;
        countdown.follow(&catalogue(&account), start + HOUR);
        assert_eq!(countdown.step(account.id).unwrap().end, start + 2 * HOUR);

        account.phase = Phase::Active;
        countdown.follow(&catalogue(&account), start + HOUR);
        assert!(countdown.step(account.id).is_none());
    }
}
