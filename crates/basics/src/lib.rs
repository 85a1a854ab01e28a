//! Small types that crates on every floor share. None of them reads a clock or does I/O, so the
//! state machine may use them too.

mod slot;

pub use slot::Slot;
