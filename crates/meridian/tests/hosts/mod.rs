//! Tests of `meridian host` and its accounts, through the admin API and the client port.

mod admins;
mod api;
mod backends;
mod commands;
mod description;
pub(crate) mod diagnosis;
mod door;
mod followers;
mod history;
mod idle_backups;
mod isolation;
mod life;
mod links;
mod members;
mod memory;
mod mistakes;
mod passwords;
mod record;
mod regions;
mod relocation;
mod safeguards;
mod second_week;
mod sickness;
pub(crate) mod support;
mod tenants;
mod upgrade;
mod writer;
