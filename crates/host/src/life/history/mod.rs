//! Rolls an account back, branches it, restores it, and takes it in or out as a snapshot.
//!
//! Each of these is a job that runs to its end on a thread of its own, even if its caller
//! leaves. It belongs on the account's first host, which has its member and its folder. `claim`
//! keeps two of them away from one account, and tells their progress. `restorable` only
//! lists the states that they can go to.

pub mod branch;
mod claim;
mod common;
pub mod restorable;
pub mod restore;
pub mod rollback;
pub mod snapshot;

pub use self::claim::{jobs_of_all_hosts, keeps_lost_entries};
pub use self::common::wall_clock;
