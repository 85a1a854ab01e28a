//! The connections that have shown no certificate, and have not logged in yet.
//!
//! Anybody can open those, so an account has only a few. A newcomer gets the place of one that has
//! had its time, or of a caller who has many. So a client that leaks them keeps no other out.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use account::AccountId;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The most of one account on one host.
const MAX_PENDING: usize = 32;
/// No newcomer from the same address displaces a connection sooner. Otherwise many clients that
/// connect at once could keep each other from logging in.
const LEAST_TIME: Duration = Duration::from_secs(2);

type Table = Mutex<BTreeMap<AccountId, Vec<Pending>>>;

/// The table. The connections of an account are in the order of their age.
#[derive(Default)]
pub(crate) struct Logins(Arc<Table>);

struct Pending {
    address: Option<IpAddr>,
    since: Instant,
    /// Dropping it evicts the connection.
    eviction: oneshot::Sender<()>,
}

/// Counts one such connection until it is dropped or evicted.
pub(crate) struct Place {
    table: Arc<Table>,
    account: AccountId,
    eviction: oneshot::Receiver<()>,
}

impl Logins {
    /// `None` if the account has all that it may, and none has to give way.
    pub(crate) fn take(&self, account: AccountId, address: Option<IpAddr>) -> Option<Place> {
        let mut table = self.0.lock();
        let all = table.entry(account).or_default();
        if all.len() >= MAX_PENDING {
            let count = |address| all.iter().filter(|it| it.address == address).count();
            let (at, loser) =
                all.iter().enumerate().rev().max_by_key(|(_, it)| count(it.address))?;
            if count(loser.address) <= count(address) + 1 && loser.since.elapsed() < LEAST_TIME {
                return None;
            }
            all.remove(at);
        }

        let (sender, eviction) = oneshot::channel();
        all.push(Pending { address, since: Instant::now(), eviction: sender });
        Some(Place { table: Arc::clone(&self.0), account, eviction })
    }
}

impl Place {
    /// Completes when the connection has to give way.
    pub(crate) async fn evicted(&mut self) {
        drop((&mut self.eviction).await);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.eviction.close();
        let mut table = self.table.lock();
        let Some(all) = table.get_mut(&self.account) else { return };
        all.retain(|pending| !pending.eviction.is_closed());
        if all.is_empty() {
            table.remove(&self.account);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_leak_displaces_only_its_own_connections() {
        let logins = Logins::default();
        let take = |last: u8| logins.take(AccountId(1), Some([10, 0, 0, last].into()));
        let mut modest = take(1).unwrap();
        let mut leaked = Vec::from_iter(std::iter::from_fn(|| take(2)));
        assert_eq!(leaked.len(), MAX_PENDING - 1);

        let newcomer = take(3);
        assert!(newcomer.is_some() && leaked[0].evicted().now_or_never().is_some());
        tokio::time::advance(LEAST_TIME).await;
        leaked.extend(std::iter::from_fn(|| take(2)));
        assert_eq!(leaked.len(), 2 * MAX_PENDING - 3);
        assert!(modest.evicted().now_or_never().is_none());

        drop((modest, leaked, newcomer));
        assert!(logins.0.lock().is_empty());
    }
}
