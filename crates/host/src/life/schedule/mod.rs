//! What a host owes its stores, and how far it is with that. No I/O, and no clock.
//!
//! `next` is the one function that says what is due, from the catalogue and from the evidence in
//! `observed`. Nothing else remembers work: a job that has ended leaves new evidence or a new
//! record, and is due again for as long as those call for it. So a crash loses nothing, and a job
//! that was interrupted is found by whichever host is responsible then.
//!
//! `queue` adds what all jobs need: limits, retries and progress. `Schedule` keeps the two up to
//! date, and `life::runner` does what it hands out.

mod next;
mod observed;
mod queue;
mod status;
mod table;
mod task;
#[cfg(test)]
mod tests;

pub(crate) use self::next::{Settings, has_trace_of_move, is_to_be_erased, marks_seen, step_over};
pub use self::observed::Interruption;
pub(crate) use self::observed::{Backup, Checkpoint, Comparison, Observed, Role};
pub(crate) use self::queue::{Attempt, Ending};
pub use self::status::{JobProgress, JobStatus};
pub(crate) use self::table::{Refusal, Schedule};
pub(crate) use self::task::Lane;
pub use self::task::{Subject, Task};
