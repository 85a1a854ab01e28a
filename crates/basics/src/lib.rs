//! Small types that crates on every floor share. None of them reads a clock or does I/O, so the
//! state machine may use them too.

mod backoff;
mod engine_error;
pub mod histogram;
pub mod pacing;
mod planted;
mod plural;
mod printable;
mod retention;
pub mod settings;
mod size;
mod slot;
pub mod varint;

pub use backoff::Backoff;
pub use engine_error::EngineError;
#[cfg(feature = "planted")]
pub use planted::plant;
pub use planted::planted;
pub use plural::counted;
pub use printable::{shell_word, without_controls, without_error_numbers};
pub use retention::Retention;
pub use size::human_size;
pub use slot::Slot;
