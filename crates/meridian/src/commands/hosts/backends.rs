//! `meridian host backends`: a line for each backend, and for each move between them.

use admin::backends::model::{BackendList, BackendView};
use admin::{AdminClient, Request};
use basics::{human_size, without_controls};
use config::backends::{BackendsError, check_name};

use crate::commands::admin_task::{Task, warn};
use crate::commands::layout::{BAD, Cell, GOOD, HEADING, Medium, PLAIN, Sheet};
use crate::commands::moves::describe_move;
use crate::commands::output::Console;

const HEADINGS: [&str; 6] = ["NAME", "STATE", "ACCOUNTS", "USED", "CAPACITY", "JOURNAL"];

/// List the backends, and the moves between them
///
/// USED is the total size of a backend's accounts. Each account counts as at least 16 MiB. A new
/// account that names no backend goes to the one with the most of its CAPACITY left.
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  meridian host backends")]
pub(super) struct Backends {
    /// Accept the address or database that the hosts now have for this backend
    #[arg(long, value_name = "BACKEND", value_parser = backend_name)]
    adopt: Option<String>,
}

fn backend_name(text: &str) -> Result<String, BackendsError> {
    check_name(text).map(|()| text.to_owned())
}

impl Task for Backends {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let list: BackendList = admin.call(match &self.adopt {
            Some(backend) => Request::post(format!("/v1/backends/{backend}/adopt")),
            None => Request::get("/v1/backends"),
        })?;
        warn(console, &list.warnings);

        let mut rows = vec![HEADINGS.map(|heading| Cell::new(heading, HEADING))];
        rows.extend(list.backends.iter().map(row));
        let mut sheet = Sheet::new(Medium::of_stdout());
        sheet.table(&rows);

        let mut notes = Vec::new();
        for BackendView { name, outages, leftovers, .. } in &list.backends {
            if let Some(first) = leftovers.first() {
                let accounts = match leftovers.len() - 1 {
                    0 => first.clone(),
                    more => format!("{first} and {more} more"),
                };
                notes.push(format!(
                    "{name} still has old or unfinished journals of {accounts}. Old ones go by \
                     themselves, and an unfinished one when its account moves there or is erased"
                ));
            }
            notes.extend(outages.iter().map(|(host, why)| format!("{name}, from {host}: {why}")));
        }
        if let Some(it) = &list.relocation {
            let all = it.moved + it.remaining;
            notes.push(format!("default is moving to {}: {} of {all} accounts", it.to, it.moved));
        }
        notes.extend(list.moves.iter().map(describe_move));

        let mut text = sheet.finish();
        text.extend(notes.iter().map(|note| format!("\n{}", without_controls(note))));
        console.result(&text, &list);
        Ok(())
    }
}

fn row(backend: &BackendView) -> [Cell; 6] {
    let plain = |text: &str| Cell::new(text, PLAIN);
    let state = match (&backend.journal, backend.outages.is_empty()) {
        (None, _) => Cell::new("unknown", BAD),
        (Some(_), false) => Cell::new("unavailable", BAD),
        (Some(_), true) => Cell::new("up", GOOD),
    };
    [
        plain(&backend.name),
        state,
        plain(&backend.accounts.to_string()),
        plain(&human_size(backend.used_bytes)),
        plain(&backend.capacity_bytes.map_or("-".to_owned(), human_size)),
        plain(backend.journal.as_deref().unwrap_or("-")),
    ]
}
