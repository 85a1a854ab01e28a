//! `meridian restore`: creates a data directory or fills a shared journal. The source is an
//! archive, an etcd snapshot or data directory, or a checkpoint or data directory of Meridian.

mod arguments;
mod contents;
mod options;
mod outcome;
mod output;

use std::io;
use std::path::Path;

use backup::Store;
use encryption::Encryption;
use observe::progress::Lines;
use offline::restore::{Destination, Loaded, StoreError};
use recovery::sources::{LocalSource, archived, unpack};
use recovery::{Content, Revisions};
use server::{archive, etcd_log, keys};
use tokio::runtime::Runtime;

pub(crate) use self::arguments::RestoreFlags;
use self::contents::Contents;
use self::options::{Options, Source};
use self::outcome::{Document, Outcome};
use self::output::Output;
use super::contract::Job;
use super::output::Console;
use crate::commands::progress;

impl Job for Options {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        self.scratch.clone().choose();
        match restore_reporting(self, console.err) {
            Ok(json) => {
                console.result("", &json);
                0
            }
            Err(why) => {
                console.error(&why);
                1
            }
        }
    }
}

/// Restores, reports the progress to `err`, and returns the JSON document.
fn restore_reporting(options: &Options, err: &mut dyn io::Write) -> Result<Document, StoreError> {
    let mut lines = progress::open("restore", err, &options.dashboard).map_err(StoreError)?;
    let outcome = restore(options, &mut lines)?;
    Ok(outcome.into_document(lines.warnings().to_vec()))
}

/// After an error, only downloads that a second attempt can use are left behind.
fn restore(options: &Options, lines: &mut Lines<'_>) -> Result<Outcome, StoreError> {
    Destination::check(&options.data_dir)?;
    let encryption = &keys::load(options.encryption_config.as_deref())
        .map_err(|error| StoreError(error.to_string()))?;
    let runtime =
        &Runtime::new().map_err(|error| StoreError(format!("cannot start threads: {error}")))?;
    let output = Output::open(options, encryption, runtime, lines)?;
    match &options.source {
        Source::Archive(source) => {
            let failed = |error| StoreError(format!("{}: {error}", source.url));
            let store = Store::new(archive::find(&source.url).map_err(failed)?, encryption.clone());
            let destination = claim(options, encryption)?;
            let loaded =
                archived::load(runtime, store, source.selection, destination.as_ref(), lines);
            output.write(Contents::of_archive(loaded.map_err(failed)?, source), destination, lines)
        }
        Source::Path(path) => match unpack(path, &options.data_dir, lines)? {
            Some(unpacked) => restore_local(&unpacked.path(), encryption, output, lines)
                .map_err(|error| unpacked.explain(&error)),
            None => restore_local(path, encryption, output, lines),
        },
    }
}

fn restore_local(
    path: &Path,
    encryption: &Encryption,
    output: Output<'_>,
    lines: &mut Lines<'_>,
) -> Result<Outcome, StoreError> {
    let options = output.options;
    if options.wal_dir.is_some() && !path.is_dir() {
        lines.say("--wal-dir has no effect on a single file: the journal is in --data-dir");
    }
    let source = LocalSource {
        path,
        wal_dir: options.wal_dir.as_deref(),
        skip_hash_check: options.skip_hash_check,
        encryption,
    };

    let needs_state_in_memory =
        options.is_dry_run() || options.revisions != Revisions::Kept || options.journal.is_some();
    if !needs_state_in_memory
        && let Some((transcribed, destination)) = source.transcribe(&options.data_dir, lines)?
    {
        transcribed.notes.iter().for_each(|note| lines.say(note));
        let source = recovery::Source::of(Content::Written(transcribed));
        let contents = Contents { source, identity: None, archive: None };
        return output.write(contents, Some(destination), lines);
    }
    let (Loaded { state, notes }, identity) =
        source.load(output.runtime, &mut |request| Ok(etcd_log::command(request)?), lines)?;
    notes.iter().for_each(|note| lines.say(note));
    let source = recovery::Source::of(Content::Whole(state));
    output.write(Contents { source, identity, archive: None }, claim(options, encryption)?, lines)
}

/// The directory that the restore writes to; `None` for a dry run.
fn claim(options: &Options, encryption: &Encryption) -> Result<Option<Destination>, StoreError> {
    (!options.is_dry_run()).then(|| Destination::claim(&options.data_dir, encryption)).transpose()
}
