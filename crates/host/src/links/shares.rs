//! Shares the connections of a listener among accounts.
//!
//! No limit for each account would do, because enough accounts that leak connections reach any sum.
//! So a full listener makes room: the account that has the most loses its newest connection to one
//! that has fewer. An account that has less than an equal share thus always gets in.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use account::AccountId;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// This part of a listener's connections is not shared out. A newcomer needs one for its handshake,
/// before its account is known.
const HANDSHAKES_DIVISOR: usize = 8;

/// The open connections of one kind, by account.
pub(crate) struct Shares {
    capacity: usize,
    /// The most of one account. A single leak thus leaves room, and costs nobody a connection.
    per_account: usize,
    open: Arc<Mutex<Open>>,
}

#[derive(Default)]
struct Open {
    /// Includes the connections of no account.
    total: usize,
    next_number: u64,
    accounts: BTreeMap<AccountId, Holder>,
}

/// An account that has at least one connection.
#[derive(Default)]
struct Holder {
    /// By their numbers, so the newest is last. Dropping a sender evicts its connection.
    connections: BTreeMap<u64, oneshot::Sender<()>>,
    has_been_reported: bool,
}

/// Counts one connection of an account until it is dropped or evicted.
pub(crate) struct Place {
    open: Arc<Mutex<Open>>,
    account: AccountId,
    number: u64,
    eviction: oneshot::Receiver<()>,
}

/// Counts one connection of no account until it is dropped.
pub(crate) struct Reserved(Arc<Mutex<Open>>);

/// An account has its share.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Exceeded {
    connections: usize,
}

impl Shares {
    /// `limit` is the most connections that the listener has open at a time.
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            capacity: limit - limit / HANDSHAKES_DIVISOR,
            per_account: limit.div_ceil(2),
            open: Arc::default(),
        }
    }

    /// Counts a connection of `account`, for which one of another account may be evicted.
    pub(crate) fn take(&self, account: AccountId) -> Result<Place, Exceeded> {
        let mut open = self.open.lock();
        let connections = open.accounts.get(&account).map_or(0, |it| it.connections.len());

        // The loser must keep at least as many as the winner gets, or the two would take turns.
        let is_admitted = connections < self.per_account
            && (open.total < self.capacity || open.evict_above(connections + 1));
        if !is_admitted {
            open.report(account);
            return Err(Exceeded { connections });
        }

        let number = open.next_number;
        open.next_number += 1;
        open.total += 1;
        let (sender, eviction) = oneshot::channel();
        open.accounts.entry(account).or_default().connections.insert(number, sender);
        Ok(Place { open: Arc::clone(&self.open), account, number, eviction })
    }

    /// Counts a connection that the hosts need for themselves. It is never refused or evicted.
    pub(crate) fn reserve(&self) -> Reserved {
        let mut open = self.open.lock();
        if open.total >= self.capacity {
            open.evict_above(1);
        }
        open.total += 1;
        Reserved(Arc::clone(&self.open))
    }
}

impl Open {
    /// Evicts the newest connection of the account that has the most, if those are more than
    /// `least`. Returns true if it has.
    fn evict_above(&mut self, least: usize) -> bool {
        let largest = self.accounts.iter_mut().max_by_key(|(_, it)| it.connections.len());
        let Some((&account, holder)) = largest else { return false };
        if holder.connections.len() <= least {
            return false;
        }

        holder.connections.pop_last();
        self.total -= 1;
        self.report(account);
        true
    }

    /// Logs that an account has reached its share, once for as long as it has connections.
    fn report(&mut self, account: AccountId) {
        let Some(holder) = self.accounts.get_mut(&account) else { return };
        if !std::mem::replace(&mut holder.has_been_reported, true) {
            tracing::warn!(
                "account-id" = %account,
                connections = holder.connections.len(),
                "an account has too many connections; find the client that leaks them, or raise \
                 the limit on open files"
            );
        }
    }
}

impl Place {
    /// Completes when the connection must be closed, to make room for another.
    pub(crate) async fn evicted(mut self) {
        (&mut self.eviction).await.ok();
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let open = &mut *self.open.lock();
        let Some(holder) = open.accounts.get_mut(&self.account) else { return };
        if holder.connections.remove(&self.number).is_some() {
            open.total -= 1;
        }
        if holder.connections.is_empty() {
            open.accounts.remove(&self.account);
        }
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.0.lock().total -= 1;
    }
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "has {} connections at this host, which is its share; find the client that leaks \
             them, or raise the limit on open files",
            self.connections
        )
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    /// Opens connections until one is refused.
    fn leak(shares: &Shares, account: u64) -> Vec<Place> {
        std::iter::from_fn(|| shares.take(AccountId(account)).ok()).collect()
    }

    fn count_open(places: &mut [Place]) -> usize {
        let states = places.iter_mut().map(|place| place.eviction.try_recv());
        states.filter(|state| *state == Err(TryRecvError::Empty)).count()
    }

    #[test]
    fn one_account_gets_half_and_evicts_nobody() {
        let shares = Shares::new(64);
        let mut modest = [shares.take(AccountId(1)).unwrap()];
        let mut leaked = leak(&shares, 2);
        assert_eq!((count_open(&mut modest), count_open(&mut leaked)), (1, 32));

        leaked.pop();
        assert!(shares.take(AccountId(2)).is_ok());
    }

    #[test]
    fn every_account_gets_an_equal_share_however_many_leak() {
        let shares = Shares::new(64);
        let mut all = Vec::new();
        for accounts in 1..=56 {
            all.push(leak(&shares, accounts as u64));

            let counts: Vec<usize> = all.iter_mut().map(|places| count_open(places)).collect();
            let share = (56 / accounts).min(32);
            assert!(counts.iter().all(|count| *count >= share), "{counts:?}");
            assert!(counts.iter().sum::<usize>() <= 56, "{counts:?}");
        }

        drop(all);
        let open = shares.open.lock();
        assert!(open.total == 0 && open.accounts.is_empty());
    }

    #[test]
    fn the_hosts_own_connections_displace_leaked_ones() {
        let shares = Shares::new(64);
        let mut leaked = leak(&shares, 1);
        leaked.extend(leak(&shares, 2));

        let own: Vec<Reserved> = (0..20).map(|_| shares.reserve()).collect();
        assert_eq!(count_open(&mut leaked), 36);
        drop(own);
        assert_eq!(shares.open.lock().total, 36);
    }
}
