//! The read-only web page. `site.rs` serves the files of `dashboard/page` to a browser, and passes
//! calls to a member's API (`api.rs`) or a subcommand's (`command.rs`). `service.rs` offers a
//! member's files and calls by gRPC, to `meridian dashboard`. The JSON is private to the page;
//! `dashboard/page/types.d.ts` describes it.
//!
//! Begin with `api.rs`, which lists the calls; most have a file of their own.

mod api;
mod assets;
mod backups;
mod call;
mod caller;
mod command;
mod continuity;
mod guard;
mod health;
mod jobs;
mod keys;
mod leases;
mod overview;
mod sample;
mod series;
mod service;
mod site;
mod usage;

pub use api::{Dashboard, Parts};
pub use assets::find as page_file;
pub use command::{CommandPage, PageError, serve_listener};
pub use continuity::Continuity;
pub use site::{Api, Call, serve_connection};
