//! Checkpoints: the state at a slot, written while the member serves.
//!
//! One job runs at a time, outside the commit loop. It writes a temporary file, syncs and renames
//! it, and only then trims the journal.

mod applied;
mod at_once;
mod file;
mod keys;
mod reader;
mod shared;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use encryption::{CheckpointSealer, Encryption};
use journal::remote::Mark;
use journal::{Journal, Objects, Slot};
use state::{Checkpoint, Position, State, Timestamp};
use tokio::sync::oneshot;

pub(crate) use applied::read as read_applied;
pub(crate) use at_once::{AtOnce, write_at_once};
pub(crate) use file::{list, newest, position_of};
pub use keys::CheckpointKeys;
pub(crate) use reader::{read, read_to_end, unforeseeable_hash};
pub(crate) use shared::{fetch, replace, unreachable};

use self::applied::AppliedFile;
use crate::options::Options;
use crate::spawner::Spawner;

/// The pause after a failed checkpoint.
const RETRY: Duration = Duration::from_secs(30);
/// The subfolder for the state of a member whose journal has lost entries.
pub(crate) const PRESERVED: &str = "lost";
/// The interval at which the last applied entry is recorded.
const APPLIED_INTERVAL: Duration = Duration::from_secs(5);

/// A checkpoint that is durable. The default is none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Written {
    pub(crate) position: Position,
    /// The size of the file.
    pub(crate) bytes: u64,
    /// The modification time, for a checkpoint found at startup.
    pub(crate) at: Option<Timestamp>,
    /// The time to write it; zero for a checkpoint found at startup.
    pub(crate) took: Duration,
    /// The part of `took` spent in the final sync.
    pub(crate) sync: Duration,
}

/// Decides when a checkpoint is due and runs the job. The commit loop owns it. It never trims the
/// journal past the newest durable checkpoint.
pub(crate) struct Checkpointer {
    folder: Option<PathBuf>,
    journal: Arc<dyn Journal>,
    /// The storage of shared checkpoints; `None` for a single member.
    objects: Option<Arc<dyn Objects>>,
    spawner: Arc<dyn Spawner>,
    encryption: Encryption,
    /// The minimum of journal bytes between two checkpoints.
    after: u64,
    /// Journal bytes since the newest checkpoint, or the one under way.
    since_last: u64,
    /// The value of `since_last` when the running job began.
    before_job: u64,
    job: Option<oneshot::Receiver<Result<Written, String>>>,
    last: Written,
    /// The earliest time for a retry after a failure.
    not_before: Option<Duration>,
    failed: bool,
    /// Present for a shared journal, whose database can lose entries.
    applied: Option<Arc<AppliedFile>>,
    /// The time of the last write to `applied`.
    kept: Duration,
}

impl Checkpointer {
    pub(crate) fn new(
        folder: Option<PathBuf>,
        journal: Arc<dyn Journal>,
        objects: Option<Arc<dyn Objects>>,
        spawner: Arc<dyn Spawner>,
        options: &Options,
        last: Written,
        since_last: u64,
    ) -> Self {
        let shared = folder.clone().filter(|_| objects.is_some());
        Self {
            applied: shared.map(|folder| Arc::new(AppliedFile::new(folder))),
            kept: Duration::ZERO,
            folder,
            journal,
            objects,
            spawner,
            encryption: options.encryption.clone(),
            after: options.checkpoint_after,
            since_last,
            before_job: 0,
            job: None,
            last,
            not_before: None,
            failed: false,
        }
    }

    /// Counts bytes that were appended to the journal.
    pub(crate) fn appended(&mut self, bytes: u64) {
        self.since_last = self.since_last.saturating_add(bytes);
    }

    /// Records the last applied entry, at most once per interval.
    pub(crate) fn follow(&mut self, last: Mark, now: Duration) {
        let Some(applied) = &self.applied else { return };
        if last.slot == Slot(0) || now.saturating_sub(self.kept) < APPLIED_INTERVAL {
            return;
        }
        self.kept = now;
        let applied = Arc::clone(applied);
        if let Err(error) = self.spawner.run("applied", Box::new(move || applied.write(last))) {
            tracing::warn!(%error, "cannot start the thread that records the applied slot");
        }
    }

    /// Records the last applied entry at shutdown.
    pub(crate) fn remember(&self, last: Mark) {
        if let Some(applied) = &self.applied {
            applied.write(last);
        }
    }

    /// Saves the state for `meridian repair` after the journal has lost entries. Recovery ignores
    /// this copy.
    pub(crate) fn preserve(&self, state: &State) {
        let Some(folder) = self.folder.as_ref().map(|folder| folder.join(PRESERVED)) else {
            return;
        };
        let (position, revision, folder_name) =
            (state.position(), state.revision(), folder.display());
        let mut sealer = self.encryption.seal_checkpoint(Slot(position.0));
        match file::write(&folder, &state.checkpoint(), &mut sealer) {
            Ok(_) => {
                tracing::warn!(folder = %folder_name, %position, %revision, "kept this member's state")
            }
            Err(error) => {
                tracing::error!(folder = %folder_name, %error, "cannot keep this member's state")
            }
        }
    }

    /// Starts a checkpoint if a key rotation needs one, or the journal has grown by the size of the
    /// last one. That bounds both the write amplification and the time to replay. In a cluster,
    /// only the leader shares it and trims the journal.
    pub(crate) fn consider(&mut self, state: &State, now: Duration, is_leader: bool) {
        if self.job.is_some() || self.folder.is_none() {
            return;
        }
        if std::mem::take(&mut self.failed) {
            self.not_before = Some(now.saturating_add(RETRY));
        }
        let due = self.since_last >= self.after.max(self.last.bytes)
            || self.encryption.wants_checkpoint();
        let may_retry = self.not_before.is_none_or(|moment| now >= moment);
        if due && may_retry && state.position() > self.last.position {
            self.begin(state, is_leader);
        }
    }

    fn begin(&mut self, state: &State, is_leader: bool) {
        let Some(folder) = self.folder.clone() else { return };
        let (done, job) = oneshot::channel();
        let checkpoint = state.checkpoint();
        let journal = Arc::clone(&self.journal);
        self.before_job = std::mem::take(&mut self.since_last);
        self.job = Some(job);
        let scope = Scope::of(self.objects.clone(), is_leader);
        let sealer = self.encryption.seal_checkpoint(Slot(checkpoint.position().0));
        let work = move || {
            drop(done.send(checkpoint_and_trim(&folder, &checkpoint, sealer, &*journal, scope)))
        };
        // A failed spawn drops `done`, which fails the job.
        if let Err(error) = self.spawner.run("checkpoint", Box::new(work)) {
            tracing::error!(%error, "cannot start the checkpoint thread");
        }
    }

    /// Waits for the running job. Never completes if there is none.
    pub(crate) async fn finished(&mut self) -> Result<Written, String> {
        let Some(job) = &mut self.job else { return std::future::pending().await };
        let done = job.await.unwrap_or_else(|_| Err("the checkpoint thread panicked".to_owned()));
        self.job = None;
        let began_with = std::mem::take(&mut self.before_job);
        match &done {
            Ok(written) => {
                assert!(written.position >= self.last.position, "checkpoints go forward");
                self.last = *written;
                self.not_before = None;
            }
            // These bytes still need a checkpoint.
            Err(_) => {
                self.appended(began_with);
                self.failed = true;
            }
        }
        done
    }

    /// Waits for the running job, so that no thread writes to the folder after shutdown.
    pub(crate) async fn abandon(&mut self) {
        if self.job.is_some()
            && let Err(error) = self.finished().await
        {
            tracing::warn!(%error, "checkpoint was not finished");
        }
    }
}

/// The users of a checkpoint.
enum Scope {
    /// A single member, which trims its journal.
    Alone,
    /// All members: the leader uploads it and trims the journal.
    Shared(Arc<dyn Objects>),
    /// A follower's own restart.
    Local,
}

impl Scope {
    fn of(objects: Option<Arc<dyn Objects>>, is_leader: bool) -> Self {
        match objects {
            None => Self::Alone,
            Some(objects) if is_leader => Self::Shared(objects),
            Some(_) => Self::Local,
        }
    }
}

fn checkpoint_and_trim(
    folder: &Path,
    checkpoint: &Checkpoint,
    mut sealer: CheckpointSealer,
    journal: &dyn Journal,
    scope: Scope,
) -> Result<Written, String> {
    let position = checkpoint.position();
    let begun = Instant::now();
    let (bytes, sync) =
        file::write(folder, checkpoint, &mut sealer).map_err(|error| error.to_string())?;
    let took = begun.elapsed();
    // A failed removal is repeated after the next checkpoint.
    match scope {
        Scope::Alone => trim_behind(folder, position, journal)?,
        Scope::Shared(objects) => {
            let path = newest(folder).map_err(|error| error.to_string())?;
            let path = path.filter(|path| position_of(path) == Some(position));
            let path = path.ok_or("the new checkpoint file has disappeared")?;
            if let Err(error) = shared::share(&path, position, journal, &*objects) {
                tracing::warn!(error, "cannot share the checkpoint");
            }
        }
        Scope::Local => {}
    }
    if let Err(error) = file::remove_before(folder, position) {
        tracing::warn!(%error, "cannot remove older checkpoints");
    }
    Ok(Written { position, bytes, took, sync, at: None })
}

/// Trims the slots up to and including `position`.
fn trim_behind(folder: &Path, position: Position, journal: &dyn Journal) -> Result<(), String> {
    let newest = newest(folder).map_err(|error| error.to_string())?;
    // Check the folder itself, because recovery relies on nothing else.
    let durable = newest.and_then(|path| position_of(&path)).unwrap_or_default();
    assert!(position <= durable, "trim never passes the newest durable checkpoint");
    if let Err(error) = futures::executor::block_on(journal.trim(Slot(position.0).next())) {
        tracing::warn!(%error, "cannot trim the journal behind the checkpoint");
    }
    Ok(())
}
