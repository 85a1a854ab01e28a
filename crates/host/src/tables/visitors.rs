//! The table of the accounts whose clients have lately shown this host a certificate that expires
//! soon. It outlasts the account's member, which is unloaded soon after a short visit.

use std::collections::BTreeMap;

use account::AccountId;
use diagnosis::Visitors;
use observe::connections::Presented;
use parking_lot::Mutex;

/// The table. Times are Unix seconds.
#[derive(Debug, Default)]
pub struct AccountVisitors(Mutex<BTreeMap<AccountId, Visitors>>);

impl AccountVisitors {
    /// Notes a connection that was admitted.
    pub(crate) fn note(&self, account: AccountId, certificate: &Presented, now: i64) {
        let mut rows = self.0.lock();
        let known = rows.remove(&account);
        let is_new = known.is_none();
        let visitors = known.unwrap_or_default();
        visitors.note(certificate, now);
        if visitors.recent(now).is_empty() {
            return;
        }

        if is_new {
            // Nobody may ever ask, and accounts come and go.
            rows.retain(|_, row| !row.recent(now).is_empty());
        }
        rows.insert(account, visitors);
    }

    /// The certificates that are remembered at `now`, each with its account.
    #[must_use]
    pub fn recent(&self, now: i64) -> Vec<(AccountId, Presented)> {
        let mut all = Vec::new();
        for (account, visitors) in &*self.0.lock() {
            all.extend(visitors.recent(now).into_iter().map(|it| (*account, it)));
        }
        all
    }
}
