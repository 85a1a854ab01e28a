//! Small types that crates on every floor share. None of them reads a clock or does I/O, so the
//! state machine may use them too.

mod backoff;
pub mod histogram;
mod size;
mod slot;
pub mod varint;

pub use backoff::Backoff;
pub use size::human_size;
pub use slot::Slot;
