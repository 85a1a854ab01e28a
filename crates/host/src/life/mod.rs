//! The life of an account: how it is made, branched, taken back, looked after, deleted and erased.
//!
//! Each of these is a change of the account's phase in the catalogue, which all hosts obey, around
//! some work on its store. `records` and `guests` say which record may be made. `history` rolls an
//! account back, branches it and restores it. `deletion` deletes it, and `erasure` removes it when
//! its retention has passed. `upkeep` and `missing` look after one that no client loads, and
//! `moves` takes it to another backend. They all leave the journal, the archive and the folders to
//! `store`.
//!
//! [`Life`] is what they share on one host. Its `schedule` says what is due and tells the admin API
//! what is under way, and `runner` does it.

mod context;
pub mod deletion;
mod erasure;
mod error;
pub mod guests;
pub mod history;
pub mod jobs;
pub mod missing;
pub mod moves;
pub mod records;
pub mod runner;
pub mod schedule;
mod store;
mod upkeep;

pub use self::context::{CATALOGUE_TIMEOUT, Hosts, Life};
pub use self::error::LifeError;
