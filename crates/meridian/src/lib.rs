//! The program: its command line and its subcommands. They parse and print; the work is done by
//! the crates below, which therefore need no new build when a subcommand changes.

mod allocator;
pub mod cli;
pub mod commands;
mod process;
pub mod serve;
pub mod serve_host;
pub mod signals;
mod summary;
