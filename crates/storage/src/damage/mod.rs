//! Keeps a store running when a value on disk cannot be read. `docs/operate/recover.md` describes
//! it for operators, and `docs/internals/value-files.md` the design.
//!
//! A failed read fails only the request that made it, and is recorded by the file. `scrubber` runs
//! beside the commit loop: it reads such files at once and all others slowly, names the damaged
//! keys, and has `copies` rebuild the state from elsewhere to write the good values back. A repair
//! changes bytes of one member's files and never the state.
//!
//! Two commands need a value to decide the next state: a comparison with a value, and a put with
//! `ignore_value`. `admission` refuses them before they reach the journal if the value is damaged,
//! and otherwise leaves a copy with `spare` in case it is damaged before the next replay. If a
//! replay finds no copy at all, `halt` tells the operator.

mod admission;
mod copies;
mod halt;
mod scrubber;
pub mod spare;

pub use admission::Admission;
pub use copies::Copies;
pub use halt::report_at_start;
pub use scrubber::Scrubber;
