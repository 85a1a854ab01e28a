//! The drill of one store.

use std::path::Path;
use std::time::{Duration, Instant};

use backup::{Selection, Store};
use config::Identity;
use encryption::Encryption;
use engine::values::Scratch;
use engine::{Clock, SystemClock};
use observe::progress::Lines;
use offline::restore::{self, Destination, StoreError};
use recovery::targets::Directory;
use recovery::{Present, Revisions, Source};
use state::{Revision, Timestamp};
use tokio::runtime::Runtime;

/// What the stores of one drill share.
pub(super) struct Drill<'a> {
    pub(super) runtime: &'a Runtime,
    /// The keys of `--encryption-config`, with which the results are encrypted.
    pub(super) keys: &'a Encryption,
}

/// A store that was restored, and has loaded.
pub(super) struct Recovered {
    /// The revision of the archived state.
    pub(super) revision: Revision,
    /// The time of its last entry.
    pub(super) time: Timestamp,
    pub(super) timeline: u32,
    pub(super) keys: usize,
    pub(super) bytes: u64,
    pub(super) cluster_id: u64,
    pub(super) took: Duration,
    pub(super) warnings: Vec<String>,
}

impl Drill<'_> {
    /// Restores a state of `archive` into `folder`, or else into a temporary one, and loads it.
    pub(super) fn recover(
        &self,
        archive: &Store,
        selection: Selection,
        folder: Option<&Path>,
        lines: &mut Lines<'_>,
    ) -> Result<Recovered, StoreError> {
        let began = Instant::now();
        let temporary;
        let folder = match folder {
            Some(folder) => folder,
            None => {
                let parent = Scratch::current().folder;
                let made = tempfile::Builder::new().prefix("meridian-drill-").tempdir_in(&parent);
                temporary = made.map_err(|error| StoreError::io(&parent, &error))?;
                temporary.path()
            }
        };
        let destination = Destination::claim(folder, self.keys)?;

        let restored = lines.phase("reading the archive", |step| {
            self.runtime.block_on(backup::restore(archive, selection, step))
        });
        let restored = restored.map_err(|error| StoreError(error.to_string()))?;
        let clock = SystemClock::new();
        let mut recovered = Recovered {
            revision: restored.state.revision(),
            time: restored.time,
            timeline: restored.timeline.0,
            keys: restored.state.view().len(),
            bytes: restored.state.sizes().in_use,
            cluster_id: rand::random_range(1..u64::MAX),
            took: Duration::ZERO,
            warnings: restored.warnings(clock.wall()),
        };

        // The copy has no client to keep in step with, so it keeps its history.
        let plan =
            recovery::plan(Source::copy_of(restored.state), Present::Nothing, Revisions::Kept)?;
        let identity = Identity {
            member_id: rand::random_range(1..u64::MAX),
            cluster_id: recovered.cluster_id,
        };
        let directory = Directory { destination, identity };
        let written = lines.phase("writing", |step| {
            self.runtime.block_on(recovery::install(plan, directory, &clock, step))
        })?;
        let expected = written.receipt.digest;
        drop(written);

        let opened =
            lines.phase("loading", |step| restore::Directory::open(folder, self.keys, step))?;
        let loaded = self.runtime.block_on(opened.replay(&mut |_, _| {}))?;
        recovered.took = began.elapsed();
        if loaded.digest().keys != expected.keys {
            return Err(StoreError(format!(
                "{} does not have the keys that were written there: check its disk",
                folder.display()
            )));
        }
        Ok(recovered)
    }
}
