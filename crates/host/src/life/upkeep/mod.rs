//! Looks after the accounts that no client keeps at work.
//!
//! A member at work backs its store up, tests that backup, lets old ones expire and encrypts old
//! data by itself. An account that nobody uses has no member, or one that rests without timers. So
//! `survey.rs` gathers the evidence about each account of this host, without loading any. For those
//! that the schedule then finds due, `turn.rs` loads or wakes the member, and keeps it until it has
//! done the work.

pub(super) mod backups;
pub(super) mod survey;
pub(super) mod turn;
