//! Rehearses the recovery of one store from its archive.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use backup::{Selection, Store};
use config::Identity;
use encryption::Encryption;
use engine::{Clock, SystemClock};
use observe::progress::Lines;
use offline::restore::{self, Destination, StoreError};
use state::{Revision, Timestamp, View};
use storage::values::Scratch;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::install::install;
use crate::plan::{Present, Revisions, Source, plan};
use crate::targets::Directory;

/// How the name of a drill's temporary folder begins.
const TEMPORARY: &str = ".meridian-drill-";

/// What the stores of one drill share.
pub struct Drill<'a> {
    /// Runs the reads and writes.
    pub runtime: &'a Runtime,
    /// The keys of `--encryption-config`, with which the results are encrypted.
    pub keys: &'a Encryption,
    /// Recognises the catalogue of a service, whose records this crate does not know.
    pub is_catalogue: fn(&View) -> bool,
}

/// A store that was restored, and has loaded.
pub struct Recovered {
    /// The revision of the archived state.
    pub revision: Revision,
    /// The time of its last entry.
    pub time: Timestamp,
    /// The timeline that it is on.
    pub timeline: u32,
    /// The number of its keys.
    pub keys: usize,
    /// Its size in use.
    pub bytes: u64,
    /// The random id that the copy has got.
    pub cluster_id: u64,
    /// The time to restore and load it.
    pub took: Duration,
    /// What is doubtful about the archive.
    pub warnings: Vec<String>,
}

impl Drill<'_> {
    /// Restores a state of `archive` into `folder`, or else into a temporary one, and loads it.
    pub fn recover(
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
                temporary =
                    temporary_folder(&parent).map_err(|error| StoreError::io(&parent, &error))?;
                temporary.0.path()
            }
        };
        let destination = Destination::claim(folder, self.keys)?;

        let restored = lines.phase("reading the archive", |step| {
            self.runtime.block_on(backup::restore(archive, selection, step))
        });
        let restored = restored.map_err(|error| StoreError(error.to_string()))?;
        if (self.is_catalogue)(&restored.state.view()) {
            return Err(StoreError(
                "this is the catalogue of a service, of which a drill makes no copy, because it \
                 has the keys of the CAs. Give the hosts' --archive, and their --service if they \
                 have one"
                    .to_owned(),
            ));
        }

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
        let plan = plan(Source::copy_of(restored.state), Present::Nothing, Revisions::Kept)?;
        let identity = Identity {
            member_id: rand::random_range(1..u64::MAX),
            cluster_id: recovered.cluster_id,
        };
        let directory = Directory { destination, identity };
        let written = lines.phase("writing", |step| {
            self.runtime.block_on(install(plan, directory, &clock, step))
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

/// A folder that is locked while its drill runs. Those that interrupted drills have left are
/// removed.
fn temporary_folder(parent: &Path) -> io::Result<(TempDir, File)> {
    for entry in fs::read_dir(parent)?.flatten() {
        let path = entry.path();
        // An empty one may be that of a drill which is about to lock it.
        if entry.file_name().to_string_lossy().starts_with(TEMPORARY)
            && fs::read_dir(&path).is_ok_and(|mut files| files.next().is_some())
            && let Ok(folder) = File::open(&path)
            && folder.try_lock().is_ok()
        {
            drop(fs::remove_dir_all(&path));
        }
    }

    let made = tempfile::Builder::new().prefix(TEMPORARY).tempdir_in(parent)?;
    let lock = File::open(made.path())?;
    lock.lock()?;
    Ok((made, lock))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drill_removes_what_an_interrupted_one_has_left_and_not_that_of_a_running_one() {
        let parent = tempfile::tempdir().unwrap();
        let [(running, _lock), (interrupted, lock)] =
            [(); 2].map(|()| temporary_folder(parent.path()).unwrap());
        let files = [running.path(), interrupted.path(), parent.path()].map(|it| it.join("data"));
        files.iter().for_each(|file| fs::write(file, "values").unwrap());
        lock.unlock().unwrap();

        temporary_folder(parent.path()).unwrap();
        assert_eq!(files.map(|file| file.exists()), [true, false, true]);
    }
}
