//! The subcommands.
//!
//! To add one, write a module with a struct of flags that is a `Subcommand` and a job that is a
//! [`contract::Job`], as `version.rs` does. Then add a line to the table in `cli/definition.rs`,
//! from which it gets its help, suggestions, completion and man page.

pub(crate) mod account;
pub(crate) mod admin_flags;
mod admin_task;
pub(crate) mod backup;
mod changes;
pub(crate) mod check;
pub(crate) mod completion;
mod consent;
pub mod contract;
pub(crate) mod cosmos;
pub(crate) mod dashboard;
mod directory;
pub(crate) mod doctor;
pub(crate) mod drill;
mod findings;
pub(crate) mod first_start;
pub(crate) mod hosts;
pub(crate) mod import;
mod jobs;
mod layout;
pub(crate) mod man;
pub(crate) mod memory;
pub(crate) mod moves;
pub mod output;
pub(crate) mod probe;
mod progress;
pub(crate) mod recover;
pub(crate) mod remote_flags;
pub(crate) mod repair;
pub(crate) mod restore;
pub(crate) mod revert;
pub(crate) mod rollback;
pub(crate) mod salvage;
mod selection;
mod server_flags;
mod snapshot_file;
pub(crate) mod status;
pub(crate) mod test_backend;
pub(crate) mod version;
