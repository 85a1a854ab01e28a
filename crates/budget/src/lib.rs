//! Divides the memory of a host among its accounts.
//!
//! The host has one [`MemoryPool`], and each account a [`MemoryBudget`] in it. An account uses
//! memory in two ways, which are counted apart so that one whose store is full can still be reached
//! and emptied:
//!
//! * Its *data* is what its member keeps: keys, leases, users and roles.
//! * Its *clients* take a [`Charge`] for each connection, call, watcher and buffer.
//!
//! For each it holds a *claim*, which is a little more than it uses. The claims add up to no more
//! than the pool has, and nobody can take a claim away. So an account that does not grow is never
//! refused because of a neighbour. One that grows needs a larger claim, which it gets only within
//! its own limit, and only if enough stays free for smaller accounts. Nor does a restart take a
//! claim away, if the new process [keeps](MemoryBudget::keep) it.
//!
//! An account can also have memory [guaranteed](MemoryBudget::guarantee), which counts as claimed
//! before it is used.
//!
//! What nobody has claimed is lent out for values, which can move to disk when it is needed.
//!
//! Charges are estimates, so the host also tells the pool what the process really uses
//! ([`MemoryPool::record_use`]).

mod budget;
mod charge;
mod pool;
mod spare;
#[cfg(test)]
mod tests;

pub use budget::{Deletion, Holding, KeptClaim, MEMBER_BYTES, MemoryBudget, Reservation, Seat};
pub use charge::{Charge, Purpose};
pub use pool::MemoryPool;
pub use spare::Spare;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
