//! The subcommands.

pub mod backup;
mod changes;
pub mod check;
pub mod cosmos;
pub mod doctor;
mod progress;
mod remote;
pub mod repair;
pub mod restore;
pub mod rollback;
pub mod salvage;
mod selection;
pub mod status;
