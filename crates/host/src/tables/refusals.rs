//! The table of the accounts whose own clients this host has lately refused.
//!
//! A refused client loads no account, so no member knows of it. Only a client that is known to be
//! an account's is noted. So the table has at most one row for each account and reason, whatever
//! strangers send.

use std::collections::BTreeMap;
use std::time::Duration;

use account::AccountId;
use account::trust::Lapse;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// A row lasts this long after its last refusal. gRPC's clients try again within two minutes.
const MEMORY: Duration = Duration::from_mins(10);

/// Why a client of an account was refused. Hosts send this to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalReason {
    /// Its certificate has expired, or is not valid yet.
    Expired,
    /// Its certificate was revoked.
    Revoked,
    /// The account has all the connections that it may have.
    Connections,
    /// A later release has named a reason.
    #[serde(other)]
    Other,
}

impl RefusalReason {
    /// The word for the label of a metric.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Revoked => "revoked",
            Self::Connections => "connections",
            Self::Other => "other",
        }
    }
}

impl From<Lapse> for RefusalReason {
    fn from(lapse: Lapse) -> Self {
        match lapse {
            Lapse::OutOfDate => Self::Expired,
            Lapse::Revoked => Self::Revoked,
        }
    }
}

/// The refusals of one account's clients for one reason.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Refused {
    /// The account.
    pub account: AccountId,
    /// The reason.
    pub reason: RefusalReason,
    /// The connections since the row was made.
    pub count: u64,
    /// The time since the last of them.
    pub age_seconds: u64,
}

/// The table.
#[derive(Debug, Default)]
pub struct Refusals(Mutex<BTreeMap<(AccountId, RefusalReason), Row>>);

#[derive(Debug)]
struct Row {
    count: u64,
    last: Instant,
}

impl Refusals {
    /// Counts a refused connection.
    pub(crate) fn note(&self, account: AccountId, reason: RefusalReason) {
        let now = Instant::now();
        let mut rows = self.0.lock();
        if !rows.contains_key(&(account, reason)) {
            // Nobody may ever ask, and accounts come and go.
            rows.retain(|_, row| now - row.last < MEMORY);
        }
        let row = rows.entry((account, reason)).or_insert(Row { count: 0, last: now });
        row.count += 1;
        row.last = now;
    }

    /// The rows that have not run out at `now`.
    #[must_use]
    pub fn recent(&self, now: Instant) -> Vec<Refused> {
        let mut rows = self.0.lock();
        rows.retain(|_, row| now - row.last < MEMORY);
        let describe = |(&(account, reason), row): (_, &Row)| Refused {
            account,
            reason,
            count: row.count,
            age_seconds: (now - row.last).as_secs(),
        };
        rows.iter().map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusals_of_an_account_share_a_row_until_they_have_stopped() {
        let refusals = Refusals::default();
        let before = Instant::now();
        for _ in 0..1000 {
            refusals.note(AccountId(1), RefusalReason::Expired);
        }

        let counts = Vec::from_iter(refusals.recent(before).iter().map(|row| row.count));
        assert_eq!(counts, [1000]);
        assert!(refusals.recent(Instant::now() + MEMORY).is_empty());
    }
}
