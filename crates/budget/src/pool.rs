//! The memory of one host, and the rule by which it grants claims.

use std::sync::Arc;

use basics::settings::PROGRAM_MEMORY;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::MIB;
use crate::spare::Spare;

/// The room of a host that has no limit. It is small enough for any sum, and for JSON's numbers.
const UNLIMITED: u64 = 1 << 52;
/// On a small host, an account may have this much although it is more than its usual part.
pub(crate) const MIN_LIMIT: u64 = 16 * MIB;
/// A claim for clients of up to this part of the room does not depend on what is measured.
const SMALL_CLAIM_DIVISOR: u64 = 32;

/// The memory that the stores of one process share. Clones are the same pool.
#[derive(Clone, Debug)]
pub struct MemoryPool(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limit: Option<u64>,
    ledger: Mutex<Ledger>,
    /// See [`MemoryPool::value_share`].
    value_share: watch::Sender<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The sum of all claims.
    pub(crate) claimed: u64,
    /// The number of stores that are loaded.
    pub(crate) stores: u64,
    /// What the stores that are still small lack of their [equal shares](MemoryPool::equal_share).
    pub(crate) unused_shares: u64,
    /// What the process used beyond the program and all claims when it was last measured: lent
    /// values, buffers that nobody is charged for, and what the allocator has not returned yet.
    uncharged: u64,
    /// False until the first measurement, which a simulated process never has.
    is_measured: bool,
    /// Stands in for the room of a pool without a limit, where followers are concerned.
    machine: Option<Spare>,
}

impl Ledger {
    /// The part of the room that is claimed or in use.
    const fn taken(&self) -> u64 {
        self.claimed + self.uncharged
    }

    /// Counts `bytes` as in use until the next measurement.
    pub(crate) const fn assume_use(&mut self, bytes: u64) {
        if self.is_measured {
            self.uncharged += bytes;
        }
    }
}

impl MemoryPool {
    /// The pool of a process with this memory limit. Without one it only counts.
    #[must_use]
    pub fn new(limit: Option<u64>) -> Self {
        let value_share = watch::Sender::new(UNLIMITED);
        Self(Arc::new(Shared { limit, ledger: Mutex::default(), value_share }))
    }

    /// The memory for all accounts together: the limit, less that of the program itself.
    #[must_use]
    pub fn room(&self) -> u64 {
        self.0.limit.map_or(UNLIMITED, |limit| limit.saturating_sub(PROGRAM_MEMORY))
    }

    /// False if the pool only counts.
    #[must_use]
    pub fn has_limit(&self) -> bool {
        self.0.limit.is_some()
    }

    /// The sum of all claims.
    #[must_use]
    pub fn claimed(&self) -> u64 {
        self.ledger().claimed
    }

    /// Notes that the whole process uses `bytes`. Until the next call, what the claims do not
    /// explain is neither lent for values nor granted to clients that need much.
    ///
    /// The claims for data do not depend on it, because a peak that passes must not make an account
    /// answer that its database is full.
    pub fn record_use(&self, bytes: u64) {
        let mut ledger = self.ledger();
        ledger.uncharged = bytes.saturating_sub(PROGRAM_MEMORY + ledger.claimed);
        ledger.is_measured = true;
        self.exchange(&mut ledger, 0, 0);
    }

    /// Notes the memory of the machine, for a pool without a limit.
    pub fn record_machine(&self, total: u64, available: u64) {
        self.ledger().machine =
            Some(Spare { room: total, unclaimed: available, unused: available });
    }

    /// What is left for members that no account is owed.
    #[must_use]
    pub fn spare(&self) -> Spare {
        let ledger = self.ledger();
        let room = self.room();
        let unclaimed = room.saturating_sub(ledger.claimed);
        ledger.machine.unwrap_or(Spare {
            room,
            unclaimed,
            unused: room.saturating_sub(ledger.taken()),
        })
    }

    /// True if memory that nobody has claimed takes the process past its limit.
    pub(crate) fn is_overrun(&self) -> bool {
        let ledger = self.ledger();
        ledger.uncharged > 0 && ledger.taken() > self.room()
    }

    /// The limit on the data of an account that declares none.
    #[must_use]
    pub fn default_limit(&self) -> u64 {
        (self.room() / 4).max(MIN_LIMIT)
    }

    /// The reserve is half of the quarter by which a process may exceed its limit. No store can
    /// grow into it, so the accounts of a full host can still be reached, emptied and rolled back.
    pub(crate) fn room_with_reserve(&self) -> u64 {
        self.room() + self.reserve_bytes()
    }

    /// The most that the data of all stores can come to. Small deletions use half of the reserve,
    /// and those of the last resort a quarter.
    pub(crate) fn room_with_deletions(&self) -> u64 {
        self.room() + self.reserve_bytes() / 4 * 3
    }

    fn reserve_bytes(&self) -> u64 {
        self.0.limit.unwrap_or(0) / 8
    }

    /// The largest claim that is granted when the others leave `available` bytes. As much as the
    /// claim itself must stay free, up to an eighth of the room. So the largest accounts are the
    /// first to be refused, and each leaves room for smaller ones.
    pub(crate) fn largest_claim(&self, available: u64) -> u64 {
        (available / 2).max(available.saturating_sub(self.room() / 8))
    }

    /// The last eighth of the room is divided equally among the stores that are loaded. As much as
    /// a claim must stay free, so each of them can count on half of that.
    pub(crate) fn equal_share(&self, ledger: &Ledger) -> u64 {
        self.room() / 8 / ledger.stores.max(1)
    }

    /// The most that the tombstones of a large range may take: what the process, as it was last
    /// measured, has to spare below its limit.
    pub(crate) fn largest_range(&self, ledger: &Ledger) -> u64 {
        self.largest_claim(self.room().saturating_sub(ledger.taken()))
    }

    /// The same for a small deletion, which may use half of the reserve. The other half is for the
    /// clients that come to compact.
    pub(crate) fn largest_part(&self, ledger: &Ledger) -> u64 {
        (self.room() + self.reserve_bytes() / 2).saturating_sub(ledger.taken())
    }

    /// The largest claim for the clients of an account, which have claimed `own` bytes so far.
    pub(crate) fn largest_clients_claim(&self, ledger: &Ledger, own: u64) -> u64 {
        // A peak that others have caused must not shut out the accounts that need little.
        let unclaimed = self.room_with_reserve().saturating_sub(ledger.claimed - own);
        let small = self.largest_claim(unclaimed).min(self.room() / SMALL_CLAIM_DIVISOR);

        // Uncharged memory most likely grows with the large claims. So they lose as much of the
        // reserve, and stop about where the process reaches its limit.
        let withheld = ledger.uncharged + ledger.uncharged.min(self.reserve_bytes());
        self.largest_claim(unclaimed.saturating_sub(withheld)).max(small)
    }

    pub(crate) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.0.ledger.lock()
    }

    /// Replaces a claim of `old` bytes by one of `new`.
    pub(crate) fn exchange(&self, ledger: &mut Ledger, old: u64, new: u64) {
        ledger.claimed = ledger.claimed - old + new;

        // A quarter is lent, because values may take twice their share while they move.
        let share = self.room().saturating_sub(ledger.taken()) / 4 / ledger.stores.max(1);
        self.0.value_share.send_if_modified(|known| {
            // Every store that rests is woken for a smaller share, so small losses are collected.
            let has_shrunk = share < *known - *known / 8;
            if has_shrunk || share > *known {
                *known = share;
            }
            has_shrunk
        });
    }

    /// The bytes that each store may borrow for values.
    pub(crate) fn value_share(&self) -> &watch::Sender<u64> {
        &self.0.value_share
    }
}
