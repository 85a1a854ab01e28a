//! Verifies the data directory of a stopped member: all checkpoints, all journal frames and the
//! resulting state. It writes nothing.
//!
//! It uses the readers of recovery, so its verdict is the one that a start would reach. But it goes
//! on where a start would stop, and also reads what a start would skip, because damage to bytes
//! that nobody needs still tells of a failing disk.

mod anomaly;
mod checkpoints;
mod history;
mod log;
mod values;

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use anomaly::{Anomaly, Severity};
use boxed::boxed;
use encryption::Encryption;
use journal::file::{Disk, Lock, ReadOnlyDisk, Survey};
use journal::stored::{CHECKPOINTS, IDENTITY, JOURNAL_LOCK};
use journal::{Journal, Slot, Successor};
use state::{Digest, Epoch, MemberId, Revision, State};
use storage::DiskPath;

use crate::data_dir::{DataDir, Etcd, Part, Record, Refusal};
use crate::restore::StoreError;

/// Receives the name of the current phase, the amount done and the total.
pub type Progress<'a> = &'a mut dyn FnMut(&'static str, u64, u64);

/// An intact checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The file.
    pub file: PathBuf,
    /// Its size.
    pub bytes: u64,
    /// The last slot that it includes.
    pub slot: Slot,
    /// The newest revision in it.
    pub revision: Revision,
}

/// One file of the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The file.
    pub file: PathBuf,
    /// Its size.
    pub bytes: u64,
    /// The offset after its last frame.
    pub end: u64,
    /// Its first slot.
    pub first: Slot,
    /// The slot after the last that could be read.
    pub next: Slot,
}

/// The state that recovery would reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reached {
    /// The checkpoint from which the replay began.
    pub from: Slot,
    /// The newest entry.
    pub slot: Slot,
    /// The newest revision.
    pub revision: Revision,
    /// The compacted revision.
    pub compacted: Revision,
    /// The last leader's epoch.
    pub epoch: Epoch,
    /// The last leader, if its claim comes after the checkpoint.
    pub member: Option<MemberId>,
    /// The state's digest; `None` if a value is damaged.
    pub digest: Option<Digest>,
    /// The number of keys.
    pub keys: u64,
    /// The number of leases.
    pub leases: usize,
    /// Digests in the journal that were computed again and compared.
    pub digests: u64,
    /// The entries of deposed leaders, which have no effect.
    pub void: u64,
}

/// The result of a check.
#[derive(Debug, Default)]
pub struct Report {
    /// The intact checkpoints, oldest first.
    pub checkpoints: Vec<Checkpoint>,
    /// The journal's files, oldest first.
    pub segments: Vec<Segment>,
    /// The journal's random id.
    pub log: Option<u128>,
    /// The successor, if the journal is sealed.
    pub sealed: Option<Successor>,
    /// The result of the replay; `None` if it failed or had no starting point.
    pub reached: Option<Reached>,
    /// Damage and notes.
    pub findings: Vec<Anomaly>,
}

impl Report {
    /// True if any file is damaged, even one that recovery does not need.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.findings.iter().any(|anomaly| anomaly.severity != Severity::Note)
    }
}

/// A data directory that has been checked. It stays locked for as long as this lives.
pub struct Checked {
    /// The result.
    pub report: Report,
    /// The state after the last entry that can be replayed. Some of its values may be damaged.
    pub state: Option<State>,
    /// The last run of entries that can be read, as they are stored.
    pub journal: Option<Arc<dyn Journal>>,
    _lock: Box<dyn Send + Sync>,
}

/// Checks `dir`, holding its lock meanwhile.
///
/// # Errors
/// [`StoreError`] if it is in use, is no data directory with a journal, or cannot be read.
#[boxed(local)]
pub async fn check(
    dir: &Path,
    encryption: &Encryption,
    progress: Progress<'_>,
) -> Result<Report, StoreError> {
    Ok(read(dir, encryption, progress).await?.report)
}

/// As [`check`], and keeps what can still be read.
///
/// # Errors
/// As [`check`].
#[boxed(local)]
pub async fn read(
    dir: &Path,
    encryption: &Encryption,
    progress: Progress<'_>,
) -> Result<Checked, StoreError> {
    let data_dir = DataDir::at(dir);
    let record = data_dir.of_file_store()?;
    let _lock = lock_directory(&data_dir)?;
    let dir = &data_dir.folder();
    let mut report = Report::default();

    // The checkpoints come first: how bad a damaged segment is depends on whether one covers it.
    let base = checkpoints::read(&checkpoints_in(dir), encryption, &mut report, progress)?;
    let survey = Survey::of(&ReadOnlyDisk, dir, &mut |done, of| {
        progress("reading the journal", done, of);
    });
    let survey = survey.map_err(|error| StoreError(error.to_string()))?;
    let covered = base.as_ref().map_or(Slot(0), |state| state.slot());
    log::verify(dir, &survey, covered, &mut report);
    let state = history::verify(dir, &survey, base, encryption, &mut report, progress).await?;

    checkpoints::excuse_replayed(&mut report);
    anomaly::unexpected_files(dir, &mut report)?;
    report.findings.extend(check_ids(dir, &record));

    let journal = survey.stretches().last().and_then(|last| survey.readable(last.start));
    let journal = journal.map(|journal| Arc::new(journal) as Arc<dyn Journal>);
    Ok(Checked { report, state, journal, _lock })
}

fn check_ids(dir: &Path, record: &Record) -> Option<Anomaly> {
    let (severity, what) = match (&record.role, record.damaged) {
        (Some(_), _) => return None,
        (None, Some(Part::Ids)) => (
            Severity::Damage,
            "not two lines 'member HEX' and 'cluster HEX', or not their checksum",
        ),
        (None, _) => (Severity::Note, "missing: the next start derives it from the flags"),
    };
    let anomaly = Anomaly::new(severity, &dir.join(IDENTITY), what)
        .means("the file holds the member and cluster ids, and no user data")
        .advice("take the ids from the log of an earlier start, or from a backup");
    Some(anomaly)
}

/// Locks the directory, and fails unless it is a complete data directory of Meridian.
fn lock_directory(data_dir: &DataDir) -> Result<Box<dyn Send + Sync>, StoreError> {
    let dir = data_dir.path();
    let failed = |error| StoreError::io(dir, &error);
    std::fs::read_dir(dir).map_err(failed)?;
    if data_dir.has_etcd_files() {
        return Err(data_dir.explain(&Refusal::Etcd(Etcd::Database)));
    }

    let lock = match ReadOnlyDisk.lock(&data_dir.folder().join(JOURNAL_LOCK)).map_err(failed)? {
        Lock::Ours(lock) => lock,
        Lock::Theirs(holder) => {
            return Err(StoreError(format!(
                "{} is in use by {holder}: stop the server first, or check a copy of the directory",
                dir.display()
            )));
        }
    };
    if !data_dir.has_segments() && !data_dir.checkpoints().exists() {
        return Err(StoreError(format!(
            "{} holds neither a journal (*.journal) nor checkpoints: it is no data directory of \
             Meridian",
            dir.display()
        )));
    }
    Ok(lock)
}

/// The folder of the checkpoints of `dir`, on a disk through which nothing can be changed.
fn checkpoints_in(dir: &Path) -> DiskPath {
    DiskPath::new(Arc::new(ReadOnlyDisk), dir.join(CHECKPOINTS))
}
