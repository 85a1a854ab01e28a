//! `meridian backup list`, `verify`, `export` and `abandon`.

mod arguments;
mod json;
mod report;

use std::path::Path;

use backup::{Restored, Selection, Store, TimelineId};
use engine::{Clock, SystemClock};
use observe::progress::Lines;
use recovery::sources::archived;
use server::archive;
use server::keys;
use tokio::runtime::Runtime;

pub(crate) use self::arguments::BackupFlags;
use self::arguments::{Action, Arguments};
use self::json::{Document, Listing, Moment, Verification};
use super::contract::Job;
use super::output::Console;
use super::snapshot_file::SnapshotFile;
use crate::commands::progress;
use host::drill;
use recovery::drill::Drill;
use recovery::snapshot::Snapshot;

/// The result of a command, in both formats.
struct Outcome {
    text: String,
    json: Document,
}

const ABANDONS_ACCESS: &str = "\
    warning: a store that lacks the writes of these timelines goes on without them, even if they \
    deleted users or turned authentication on. `meridian recover --keep=journal` names such users, \
    and keeps authentication on.";

enum BackupError {
    /// The archive cannot be read, or has no such state.
    Archive(backup::Error),
    /// The archive was read to its end, and `report` lists its damage.
    Damaged { error: backup::Error, report: Box<Verification> },
    /// Something on this machine has failed: the keys, the file to write, the progress page.
    Local(String),
}

impl From<backup::Error> for BackupError {
    fn from(error: backup::Error) -> Self {
        Self::Archive(error)
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        self.scratch.clone().choose();
        let url = &self.url;
        match self.carry_out(console) {
            Ok(Outcome { text, json }) => {
                console.result(&text, &json);
                return 0;
            }
            Err(BackupError::Archive(error)) => console.error(&format!("{url}: {error}")),
            Err(BackupError::Damaged { error, report }) => {
                console.error_with(&format!("{url}: {error}"), &report);
            }
            Err(BackupError::Local(why)) => console.error(&why),
        }
        1
    }
}

impl Arguments {
    fn carry_out(&self, console: &mut Console<'_>) -> Result<Outcome, BackupError> {
        let runtime = Runtime::new()
            .map_err(|error| BackupError::Local(format!("cannot start threads: {error}")))?;
        let encryption = keys::load(self.encryption_config.as_deref())
            .map_err(|error| BackupError::Local(error.to_string()))?;
        if let Action::Abandon(_, consent) = self.action {
            drop(writeln!(console.err, "{ABANDONS_ACCESS}"));
            let answer = consent.confirm(console.err, "Abandon?");
            answer.map_err(|why| BackupError::Local(why.unchanged()))?;
        }
        let mut lines =
            progress::open("backup", console.err, &self.dashboard).map_err(BackupError::Local)?;
        let store = match &self.account {
            Some(account) => {
                let drill = Drill {
                    runtime: &runtime,
                    keys: &encryption,
                    is_catalogue: host::is_catalogue,
                };
                let service = self.service.as_deref().unwrap_or(drill::DEFAULT_NAME);
                drill::archive_of_account(&drill, &self.url, service, account, &mut lines)?
            }
            None => Store::new(archive::find(&self.url)?, encryption),
        };

        match &self.action {
            Action::List => list(&runtime, &store),
            Action::Verify => verify(&runtime, &store, &mut lines),
            Action::Abandon(timelines, _) => abandon(&runtime, &store, timelines),
            Action::Export { file, selection } => {
                export(&runtime, &store, *selection, file, &mut lines)
            }
        }
    }
}

fn list(runtime: &Runtime, store: &Store) -> Result<Outcome, BackupError> {
    let catalog = runtime.block_on(store.catalog())?;
    catalog.require_backup()?;

    let now = SystemClock::new().wall();
    let json = Document::Listed(Listing::of(&catalog, now));
    Ok(Outcome { text: report::list(&catalog, now), json })
}

fn abandon(
    runtime: &Runtime,
    store: &Store,
    timelines: &[TimelineId],
) -> Result<Outcome, BackupError> {
    let interval = backup::Options::default().interval;
    let catalog = runtime.block_on(backup::abandon(store, timelines, interval))?;
    let json = Document::Listed(Listing::of(&catalog, SystemClock::new().wall()));
    Ok(Outcome { text: report::timelines(&catalog), json })
}

fn verify(runtime: &Runtime, store: &Store, lines: &mut Lines<'_>) -> Result<Outcome, BackupError> {
    let found = lines.phase("verifying", |step| runtime.block_on(backup::verify(store, step)))?;

    let verdict = report::verdict(&found);
    let json = Verification::of(found, SystemClock::new().wall());
    match verdict {
        Ok(text) => Ok(Outcome { text, json: Document::Verified(json) }),
        Err(error) => Err(BackupError::Damaged { error, report: Box::new(json) }),
    }
}

fn export(
    runtime: &Runtime,
    store: &Store,
    selection: Selection,
    file: &Path,
    lines: &mut Lines<'_>,
) -> Result<Outcome, BackupError> {
    let name = file.to_string_lossy();
    let unwritable = |error| BackupError::Local(format!("cannot write {name}: {error}"));
    let snapshot = SnapshotFile::create(file).map_err(unwritable)?;
    let Restored { state, timeline, time, .. } =
        archived::rebuild(runtime, store, selection, lines)?;
    let written = lines.phase("writing", |step| {
        Snapshot::of(state.checkpoint())?.write(&mut snapshot.file(), step)?;
        snapshot.finish()
    });
    written.map_err(unwritable)?;

    let revision = state.revision();
    let json = Document::Exported {
        file: name.to_string(),
        at: Moment::new(revision, time),
        timeline: timeline.0,
        warnings: lines.warnings().to_vec(),
    };
    Ok(Outcome { text: format!("exported revision {revision} to {name}"), json })
}
