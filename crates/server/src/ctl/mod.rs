//! The subcommands.

pub mod backup;
mod changes;
pub mod check;
pub mod cosmos;
pub mod doctor;
mod progress;
pub mod repair;
pub mod restore;
pub mod salvage;
mod selection;
pub mod status;
