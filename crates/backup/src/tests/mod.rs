//! A real engine and archiver on a journal and an archive in memory, in simulated time.

mod clocks;
mod copies;
mod copying;
mod damage;
mod drills;
mod format;
mod heap;
mod keys;
mod mounts;
mod packs;
mod proofs;
mod rest;
mod retention;
mod shared_journal;
mod support;
mod timelines;
pub(crate) mod years;
