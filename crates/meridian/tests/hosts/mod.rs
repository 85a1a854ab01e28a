//! Tests of `meridian host` and its accounts, through the admin API and the client port.

mod api;
mod commands;
mod description;
mod diagnosis;
mod door;
mod history;
mod idle_backups;
mod isolation;
mod life;
mod links;
mod members;
mod memory;
mod mistakes;
mod regions;
mod safeguards;
mod sickness;
pub(crate) mod support;
