//! A real engine and archiver on a journal and an archive in memory, in simulated time.

mod copying;
mod damage;
mod format;
mod keys;
mod retention;
mod shared_journal;
mod support;
mod timelines;
