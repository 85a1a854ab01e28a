//! Records which reads of value files have failed, and describes a member's damage to its operator.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use journal::file::Access;
use journal::stored;
use parking_lot::Mutex;
use state::{DamagedValue, KvRef, Value};
use tokio::sync::Notify;

use super::format;
use crate::disk_path::DiskPath;

/// The file that lists the value files with failed reads, for the next start.
pub const DAMAGED: &str = stored::DAMAGED;

/// What a member knows about damage to its values. Counts cover the time since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DamageReport {
    /// The number of retained versions whose value cannot be read.
    pub damaged: u64,
    /// The oldest of them, at most [`DamageReport::MAX_NAMED`].
    pub named: Vec<DamagedValue>,
    /// Why the last attempt to fetch good copies has failed.
    pub no_copy: Option<String>,
    /// Set if the replay has ended at a command that needs a damaged value. The text has the
    /// remedy.
    pub halted: Option<String>,
    /// The values that were replaced by a good copy.
    pub healed: u64,
    /// The bytes of values that the background check has read.
    pub checked_bytes: u64,
    /// The times that the background check has got through all files.
    pub passes: u64,
}

impl DamageReport {
    /// The limit of keys in a report, and in the log for one file.
    pub const MAX_NAMED: usize = 100;
}

/// The failed reads of one store's value files. Every open file has a clone and reports to it, on
/// whichever thread the read ran. The background check takes the reports from here, so a reader has
/// nothing to do but fail.
#[derive(Clone, Default)]
pub struct FailedReads {
    /// Where [`DAMAGED`] is kept; `None` for a command that must not change the directory.
    folder: Option<Arc<DiskPath>>,
    files: Arc<Mutex<Files>>,
    reported: Arc<Notify>,
}

#[derive(Default)]
struct Files {
    /// The offsets of the blocks that have failed, by file.
    failed: BTreeMap<u64, BTreeSet<u32>>,
    /// The files with a failure that the background check has not looked into.
    suspect: BTreeSet<u64>,
    /// The files whose header or key table is damaged on disk, but intact in memory.
    frail: BTreeSet<u64>,
    /// The files whose keys had to be taken from their companion, each with its fault.
    broken: BTreeMap<u64, String>,
}

impl FailedReads {
    pub(super) fn in_folder(folder: Option<&DiskPath>) -> Self {
        Self { folder: folder.cloned().map(Arc::new), ..Self::default() }
    }

    /// Notes a failed read. Repeated failures of one block cause no further work.
    pub(super) fn record(&self, file: u64, offset: u32) {
        let mut files = self.files.lock();
        let is_first = !files.failed.contains_key(&file);
        if files.failed.entry(file).or_default().insert(offset) {
            files.suspect.insert(file);
            self.reported.notify_one();
        }
        if is_first {
            self.save(&files);
        }
    }

    /// Takes over the failures of the previous run among `ids`, so that their keys are named again
    /// right away.
    pub(super) fn resume(&self, ids: impl Iterator<Item = u64>) {
        let Some(folder) = &self.folder else { return };
        let Ok(listed) = folder.join(DAMAGED).read_to_string() else { return };

        let mut files = self.files.lock();
        for id in ids.filter(|id| listed.contains(&format!("{id:016x}"))) {
            files.failed.entry(id).or_default();
            files.suspect.insert(id);
        }
        self.save(&files);
    }

    /// Waits until a file has become a suspect since the last such wait.
    pub async fn reported(&self) {
        self.reported.notified().await;
    }

    /// The files that the background check should read before all others.
    pub(crate) fn suspects(&self) -> Vec<u64> {
        self.files.lock().suspect.iter().copied().collect()
    }

    /// Notes that all values of a file have been read.
    pub(crate) fn examined(&self, file: u64) {
        self.files.lock().suspect.remove(&file);
    }

    /// Forgets the failures of all examined files but those in `damaged`. A file that has become a
    /// suspect meanwhile keeps its failures, since `damaged` cannot know of them yet.
    pub(crate) fn keep_only(&self, damaged: &BTreeSet<u64>) {
        let mut files = self.files.lock();
        let Files { failed, suspect, .. } = &mut *files;
        let before = failed.len();
        failed.retain(|file, _| damaged.contains(file) || suspect.contains(file));
        if failed.len() < before {
            self.save(&files);
        }
    }

    /// True if the file has a value that cannot be read, so that it cannot be rewritten.
    pub(super) fn has_failed(&self, file: u64) -> bool {
        self.files.lock().failed.contains_key(&file)
    }

    /// Has a file rewritten while its keys are still known. Returns false if that was requested
    /// before.
    pub(crate) fn note_frail(&self, file: u64) -> bool {
        self.files.lock().frail.insert(file)
    }

    /// Notes that a file was loaded without any keys of its own. Its values are verified first, and
    /// then it is rewritten.
    pub(super) fn note_broken(&self, file: u64, fault: &str) {
        let mut files = self.files.lock();
        files.broken.insert(file, fault.to_owned());
        files.frail.insert(file);
        files.suspect.insert(file);
        self.reported.notify_one();
    }

    /// The files of `note_broken`, each with its fault.
    pub fn broken(&self) -> BTreeMap<u64, String> {
        self.files.lock().broken.clone()
    }

    /// True if the failed read of this value was the fault of its file, and not of a lack of
    /// descriptors.
    pub fn is_damage(&self, kv: &KvRef<'_>) -> bool {
        let Value::OnDisk { file, offset, .. } = kv.value else { return false };
        self.files.lock().failed.get(&file.id()).is_some_and(|offsets| offsets.contains(&offset))
    }

    /// True if the file's header or key table is damaged on disk, so that it is due to be
    /// rewritten.
    pub fn is_frail(&self, file: u64) -> bool {
        self.files.lock().frail.contains(&file)
    }

    /// Writes or removes [`DAMAGED`]. It is only a hint: without it, the background check finds the
    /// damage again.
    fn save(&self, files: &Files) {
        let Some(folder) = &self.folder else { return };
        let list = folder.join(DAMAGED);
        let paths: Vec<DiskPath> =
            files.failed.keys().map(|file| format::path_of(folder, *file)).collect();

        let saved = if paths.is_empty() {
            list.remove()
        } else {
            let line = |path: &DiskPath| format!("a read of {} has failed\n", path.display());
            list.write(Access::ReplacePublic, paths.iter().map(line).collect::<String>().as_bytes())
        };
        if let Err(error) = saved
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot record the damage for the next start");
        }
    }
}
