//! The memory of hosts and accounts, in the runs in which it is scarce.
//!
//! The stores of a run are tiny, so each account has a size that is only declared. A member that
//! starts reports it to its budget as a real one reports what it has loaded. From there on
//! everything is the hosts' own code: admission, footprints, placement and relief.

use std::collections::BTreeMap;
use std::sync::Arc;

use account::AccountId;
use basics::settings::PROGRAM_MEMORY;
use budget::MemoryBudget;
use parking_lot::Mutex;

use crate::runtime::capture;
use crate::runtime::rng::Rng;
use crate::runtime::time::{Nanos, SECOND};

const MIB: u64 = 1 << 20;
/// A host has room for two of the largest accounts, and not for three. So four accounts always fit
/// on three hosts, and may not fit on one.
const ROOM: u64 = 96 * MIB;
const RESERVE: u64 = (PROGRAM_MEMORY + ROOM) / 8;
const SIZES: [u64; 4] = [MIB, 30 * MIB, 40 * MIB, 40 * MIB];
/// An account that has ended two hosts must not end a third within this time.
const HOLD: Nanos = 40 * SECOND;

/// The sizes of the accounts, and which of them ends every host that loads it. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Memory(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Empty if hosts have no limit.
    sizes: BTreeMap<AccountId, u64>,
    fatal: Option<AccountId>,
    /// When it has ended hosts.
    endings: Vec<Nanos>,
}

impl Memory {
    /// In half of the runs, the hosts get a limit.
    pub(super) fn new(accounts: &[AccountId], rng: &mut Rng) -> Self {
        let memory = Self::default();
        if rng.chance(500) {
            memory.0.lock().sizes = accounts.iter().map(|id| (*id, *rng.pick(&SIZES))).collect();
        }
        memory
    }

    /// Makes an account so large that a host has room for it, and none to spare for a follower.
    pub(super) fn leave_none_spare(&self, id: AccountId) {
        self.0.lock().sizes.insert(id, ROOM / 2 + MIB);
    }

    /// The `--memory-limit` of each host.
    pub(super) fn limit(&self) -> Option<u64> {
        (!self.0.lock().sizes.is_empty()).then_some(PROGRAM_MEMORY + ROOM)
    }

    pub(super) fn size_of(&self, id: AccountId) -> Option<u64> {
        self.0.lock().sizes.get(&id).copied()
    }

    /// Gives an account another size from its next load on, which its footprint does not foresee.
    pub(super) fn resize(&self, id: AccountId, rng: &mut Rng) {
        self.0.lock().sizes.entry(id).and_modify(|size| *size = *rng.pick(&SIZES));
    }

    /// The most that a host may have loaded once it has added an account of `size` with `budget`.
    ///
    /// A store must load where it can be compacted. So one that is past its own limit may use the
    /// host's reserve, and one that the host had before its restart may use the part of the reserve
    /// that deletions can take.
    pub(super) fn allowance(size: u64, budget: &MemoryBudget) -> u64 {
        if size > budget.limit() {
            ROOM + RESERVE
        } else if budget.is_kept() {
            ROOM + RESERVE / 4 * 3
        } else {
            ROOM
        }
    }

    /// Fails the run if the members of one host take more than the `most` that they are allowed.
    pub(super) fn check(members: u64, most: u64) {
        if members > most {
            capture::fail(format!("a host with {most} bytes has loaded accounts of {members}"));
        }
    }

    /// Has an account end its host `now`, and later every host that loads it. False if one does so
    /// already.
    pub(super) fn make_fatal(&self, id: AccountId, now: Nanos) -> bool {
        let mut state = self.0.lock();
        let is_new = state.fatal.replace(id).is_none();
        if is_new {
            state.endings.push(now);
        }
        is_new
    }

    pub(super) fn heal(&self) {
        self.0.lock().fatal = None;
    }

    /// True if the host that has this account must crash now. Fails the run if it is the third.
    pub(super) fn ends_its_host(&self, id: AccountId, now: Nanos) -> bool {
        let mut state = self.0.lock();
        if state.fatal != Some(id) {
            return false;
        }

        state.endings.push(now);
        if let [.., _, before, _] = state.endings[..]
            && now - before < HOLD
        {
            capture::fail("an account has ended a further host without having waited".to_owned());
        }
        true
    }
}
