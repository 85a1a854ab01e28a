//! Runs the members of accounts on this host.
//!
//! `residence` is the task of one account, which loads, moves and unloads it, with the settings of
//! `tenant`. It begins with the first of its `visits`. `admission` and `trials` decide whether it
//! may be loaded, and note their findings in its `footprints`. `copies` has the account's other
//! hosts load it too. `followers` runs a further member where clients enter, if `spare` has the
//! memory and the account's first host has one of its `seats` free. `changes` wakes the tasks when
//! the catalogue changes, and `usage` publishes what they carry. Their `claims` on memory outlast a
//! restart, and `guarantees` keeps memory for their growth.

pub(crate) mod admission;
pub(crate) mod changes;
pub(crate) mod claims;
pub(crate) mod copies;
pub(crate) mod followers;
mod footprints;
pub(crate) mod guarantees;
pub(crate) mod residence;
pub(crate) mod seats;
pub(crate) mod spare;
pub(crate) mod tenant;
mod trials;
pub(crate) mod usage;
pub(crate) mod visits;
