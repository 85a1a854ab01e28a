//! Proves that the archive can be restored: the leader rebuilds the newest backup and compares it
//! with its own state.
//!
//! Checksums show that objects are as they were written, but not that they add up to the store. The
//! state machine is deterministic, so a replay up to the same entry must give the same digest, and
//! that one comparison tests the objects, the keys and the code that reads them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use basics::Backoff;
use boxed::boxed;
use journal::file::{Disk, RealDisk};
use state::{Digest, Revision};
use storage::DiskPath;
use storage::values::{ValueFolder, ValueOptions};
use tokio::time::sleep;

use super::checkpoint::Pinned;
use super::context::{Context, Options};
use super::due;
use super::jobs::{Job, Jobs, Listed};
use crate::catalog::{Catalog, Checkpoint, Timeline};
use crate::contents::Contents;
use crate::error::Error;
use crate::name::{Link, Name, Point, TimelineId};
use crate::note::{Note, Proof};
use crate::read::{Goal, Replay};
use crate::store::Store;

const MIB: u64 = 1 << 20;
/// The memory that a proof needs beside its keys: one object of the archive, and the values that
/// are not in files yet.
const WORKING_MEMORY: u64 = 24 * MIB;
/// A backup of this size is restored without temporary files.
const FITS_IN_MEMORY: u64 = 4 * MIB;
/// The disk space that a proof leaves to the member's writes, at least.
const SPARED_DISK: u64 = 128 * MIB;
/// A new leader waits for so many copy intervals before its first proof, and leaves the machine to
/// the clients that return.
const SETTLE_INTERVALS: u32 = 10;
/// The pause after a failed proof, in copy intervals. It doubles with each further one, up to the
/// interval of proofs.
const RETRY_INTERVALS: u32 = 60;
/// After so many failures in a row to load the backup, it is replaced.
const UNLOADABLE_ATTEMPTS: u32 = 2;

/// Makes the proofs of one member. It blocks its thread for as long as a restore takes, so it needs
/// one of its own.
pub struct Prover {
    /// Weak, so that a proof that is under way does not keep the journal's files locked after the
    /// member has stopped.
    context: Weak<Context>,
    store: Store,
    options: Options,
    jobs: Jobs,
    interval: Duration,
    scratch: PathBuf,
}

/// What a restore must arrive at.
struct Expected {
    timeline: TimelineId,
    link: Link,
    revision: Revision,
    digest: Digest,
}

/// The reason why there is no proof.
enum Failure {
    /// The member no longer writes to the timeline, or the backup has expired. That says nothing
    /// about the archive.
    Interrupted,
    /// The member lacks the memory or the disk space for a second state.
    NoRoom(String),
    /// The member's own state or journal could not be read, as in an outage of its database. That
    /// says nothing about the archive either.
    NothingToCompare(Error),
    /// The archive could not be read.
    Unreadable(Error),
    /// The archive answers, but the backup could not be loaded from it.
    Unloadable(Error),
    /// The archive does not give the member's state.
    Disproved(String),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Damaged(text) => Self::Disproved(text),
            other => Self::Unreadable(other),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interrupted => f.write_str("the restore test was interrupted"),
            Self::NoRoom(text) => write!(
                f,
                "{text}, or set --archive-proof-interval=0 and run `meridian backup verify` on \
                 another machine"
            ),
            Self::NothingToCompare(error) | Self::Unreadable(error) | Self::Unloadable(error) => {
                error.fmt(f)
            }
            Self::Disproved(text) => f.write_str(text),
        }
    }
}

impl Prover {
    pub(super) fn new(context: &Arc<Context>, scratch: PathBuf) -> Option<Self> {
        Some(Self {
            context: Arc::downgrade(context),
            store: context.binding.store.clone().sparing_memory(),
            options: context.options.clone(),
            jobs: context.jobs.clone(),
            interval: context.options.proof_interval?,
            scratch,
        })
    }

    /// Makes a proof whenever one is due, until the future or the archiver is dropped.
    #[boxed(local)]
    pub async fn run(self) {
        let first_retry = self.interval.min(self.options.interval * RETRY_INTERVALS);
        let mut retry = Backoff::new(first_retry, self.interval);
        let mut unloadable = 0;

        while self.wait_until_due().await {
            let job = self.jobs.begin(Job::RestoreTest);
            let turn = self.options.proofs.take().await;
            let outcome = self.prove(&job).await;
            drop((turn, job));
            let Some(context) = self.context.upgrade() else { return };
            unloadable =
                if matches!(outcome, Err(Failure::Unloadable(_))) { unloadable + 1 } else { 0 };
            if matches!(outcome, Err(Failure::Unloadable(_) | Failure::Disproved(_))) {
                context.stats.lock().refuted_at = Some(context.now());
            }

            match outcome {
                Ok(proof) => {
                    context.stats.lock().set_proof(proof);
                    let Proof { timeline, revision, .. } = proof;
                    tracing::info!(
                        %timeline,
                        %revision,
                        "restored the newest backup and found it equal to the store"
                    );
                    retry.reset();
                    continue;
                }
                Err(Failure::Interrupted) => continue,
                Err(_) if context.leading_epoch().is_none() => continue,
                Err(error @ Failure::NothingToCompare(_)) => {
                    tracing::info!(%error, "postponing the restore test");
                    drop(context);
                    sleep(first_retry).await;
                    continue;
                }
                Err(error @ Failure::Disproved(_)) => {
                    tracing::error!(
                        %error,
                        "the newest backup does not restore the store; writing a new checkpoint"
                    );
                    context.set_broken(Point::default());
                }
                // Its objects may be in a cold storage class. If the cause is another, more
                // checkpoints would not help.
                Err(error) if unloadable == UNLOADABLE_ATTEMPTS => {
                    tracing::warn!(
                        %error,
                        "the newest backup cannot be loaded; writing a new checkpoint"
                    );
                    context.set_broken(Point::default());
                }
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot test whether the newest backup restores the store"
                    );
                }
            }

            context.stats.lock().count_proof_failure();
            drop(context);
            sleep(retry.next_pause()).await;
        }
    }

    /// Returns false if the archiver is gone.
    async fn wait_until_due(&self) -> bool {
        let settle = self.interval.min(self.options.interval * SETTLE_INTERVALS);
        let mut leading_for = Duration::ZERO;
        loop {
            sleep(self.options.interval).await;
            let Some(context) = self.context.upgrade() else { return false };
            let Some(timeline) = current_timeline(&context) else {
                leading_for = Duration::ZERO;
                continue;
            };
            leading_for += self.options.interval;

            // The time of the last proof comes from the archive, so neither a restart nor a new
            // leader puts off the next.
            let last = context.stats.lock().proof.filter(|proof| proof.timeline == timeline);
            let left = last.map(|last| due::until_test(last.time, self.interval, context.now()));
            let is_due = left.is_none_or(|left| left.is_zero());
            if is_due && leading_for >= settle {
                return true;
            }

            let rest = context.rest(|| is_due);
            drop(context);
            if let Some(rest) = rest {
                rest.await;
            }
        }
    }

    /// Makes one proof, and notes it in the archive.
    async fn prove(&self, job: &Listed) -> Result<Proof, Failure> {
        // The cheapest reason to give up comes first.
        self.room_for_keys()?;

        // The digest is of the newest state, which the copier reaches a moment later.
        let expected = self.expect().await?;
        while self.context(expected.timeline)?.head().link.slot < expected.link.slot {
            sleep(self.options.interval).await;
        }

        let catalog = self.store.catalog().await?;
        let older_proofs = Vec::from_iter(catalog.proofs());
        let timeline = catalog.timeline(expected.timeline);
        let backup = timeline.and_then(|it| it.since_checkpoint_before(expected.link.slot));
        let backup = backup.ok_or(Failure::Interrupted)?;
        drop(catalog);

        let restored = self.restore(&backup, &expected, job).await;
        if restored.is_err() && has_expired(&backup, &self.store.catalog().await?) {
            return Err(Failure::Interrupted);
        }

        // A volume that was replaced meanwhile proves nothing about this archive, for better or
        // worse.
        let context = self.context(expected.timeline)?;
        context.confirm().await.map_err(Failure::Unreadable)?;

        let Expected { timeline, link, revision, digest } = expected;
        // The archive has just answered, so a failure to read is one of the backup's objects.
        let restored = restored.map_err(|failure| match failure {
            Failure::Unreadable(error) => Failure::Unloadable(error),
            other => other,
        })?;
        if restored != digest {
            return Err(Failure::Disproved(format!(
                "at slot {} the store has the digest {digest}, but the backup gives {restored}",
                link.slot
            )));
        }

        let proof = Proof { time: context.now(), timeline, revision };
        drop(context);
        self.store.write_note(Note::Proof(proof)).await?;
        // An archive that refuses this only keeps a few bytes more.
        let older = older_proofs.into_iter().filter(|older| *older != proof);
        drop(self.store.delete_all(older.map(Note::Proof).collect()).await);
        Ok(proof)
    }

    /// Takes the digest of the member's state. The state is released before the restore begins.
    async fn expect(&self) -> Result<Expected, Failure> {
        let context = self.context.upgrade().ok_or(Failure::Interrupted)?;
        let timeline = current_timeline(&context).ok_or(Failure::Interrupted)?;
        let pinned = Pinned::now(&context).await.map_err(Failure::NothingToCompare)?;
        let link = pinned.link(&context).await.map_err(Failure::NothingToCompare)?;
        drop(context);

        let digest = pinned.checkpoint.try_digest();
        let digest = digest.map_err(|damaged| Error::Unavailable(damaged.to_string()));
        let digest = digest.map_err(Failure::NothingToCompare)?;
        Ok(Expected { timeline, link, revision: pinned.checkpoint.view().revision(), digest })
    }

    /// Restores the entry of `expected` from the first checkpoint of `timeline`, and returns the
    /// digest. Unlike an operator's restore it does not fall back to an older checkpoint, which
    /// would hide damage.
    async fn restore(
        &self,
        timeline: &Timeline,
        expected: &Expected,
        job: &Listed,
    ) -> Result<Digest, Failure> {
        let checkpoint = &timeline.checkpoints()[0];

        // The names have only the compressed sizes.
        let contents = Contents::read(&self.store, checkpoint).await?;
        let segments = bytes_after(timeline, checkpoint, expected.link);
        job.set_total(contents.bytes(checkpoint) + segments);
        let segments = segments.max(self.context(expected.timeline)?.copied_since_checkpoint());
        let bytes = match &contents {
            Contents::Full { .. } => checkpoint.bytes + segments,
            Contents::Packed(manifest) => manifest.packed.size() + segments,
        };
        self.check_disk(bytes)?;
        let max_key_bytes = self.room_for_keys()?;
        // This limit leaves the values 8 MiB, and those of a large store enough to keep the number
        // of their files low.
        let keys = self.context(expected.timeline)?.engine.status().values.keys;
        let memory = ValueOptions::MIN_MEMORY_LIMIT - 16 * MIB + keys + bytes / 128;
        let values = ValueFolder::scratch(DiskPath::real(&self.scratch), Some(memory));

        let sizes = stored_sizes(timeline, &contents);
        let mut on_read = |name| job.add(sizes.get(&name).copied().unwrap_or_default());
        let mut replay =
            Replay::load(&self.store, checkpoint, contents, Goal::Last, values, &mut on_read)
                .await?;
        replay.max_key_bytes = max_key_bytes;
        replay.advance(&self.store, timeline, expected.link, &mut on_read).await?;

        let digest = replay.state.checkpoint().try_digest();
        Ok(digest.map_err(|damaged| Error::Unavailable(format!("a temporary file: {damaged}")))?)
    }

    /// The memory that the limit leaves for the keys of a second state. Fails unless the member's
    /// own would fit into it.
    fn room_for_keys(&self) -> Result<u64, Failure> {
        let context = self.context.upgrade().ok_or(Failure::Interrupted)?;
        let values = context.engine.status().values;
        let spare = context.engine.readers().shares.beyond(context.engine.memory_in_use());
        let Some(spare) = spare else { return Ok(u64::MAX) };

        let working = WORKING_MEMORY + values.on_disk / 256;
        let missing = (values.keys + working).saturating_sub(spare);
        if missing > 0 {
            return Err(Failure::NoRoom(format!(
                "a second copy of the keys does not fit into memory: raise --memory-limit by {} \
                 MiB",
                missing.div_ceil(MIB)
            )));
        }
        Ok(spare - working)
    }

    /// Fails if the temporary files for a backup of `bytes` could fill the member's disk.
    fn check_disk(&self, bytes: u64) -> Result<(), Failure> {
        let needed = bytes + SPARED_DISK.max(bytes / 2);
        match RealDisk.available(&self.scratch) {
            Some(available) if bytes > FITS_IN_MEMORY && available < needed => {
                Err(Failure::NoRoom(format!(
                    "the temporary files do not fit: free {} MiB in {}",
                    (needed - available).div_ceil(MIB),
                    self.scratch.display()
                )))
            }
            _ => Ok(()),
        }
    }

    /// The archiver's handles, if it still writes to `timeline`.
    fn context(&self, timeline: TimelineId) -> Result<Arc<Context>, Failure> {
        let context = self.context.upgrade();
        context.filter(|it| current_timeline(it) == Some(timeline)).ok_or(Failure::Interrupted)
    }
}

/// The timeline that this member extends as the leader, if it has a checkpoint and no known damage.
fn current_timeline(context: &Context) -> Option<TimelineId> {
    let archived = context.stats.lock().archived;
    let is_ready = context.is_open() && !context.is_broken() && archived != Point::default();
    context.leading_epoch().and(is_ready.then_some(archived.timeline))
}

/// True if a short retention has deleted `backup` while it was read, in favour of a newer one.
fn has_expired(backup: &Timeline, later: &Catalog) -> bool {
    later.timeline(backup.id()).is_some_and(|timeline| timeline.start() > backup.start())
}

/// The sizes of the objects that a restore of `timeline` from these `contents` may read.
fn stored_sizes(timeline: &Timeline, contents: &Contents) -> BTreeMap<Name, u64> {
    let segments = timeline.segments().iter().map(|segment| (segment.name(), segment.bytes));
    let mut sizes = BTreeMap::from_iter(segments);
    let checkpoint = &timeline.checkpoints()[0];
    match contents {
        Contents::Packed(manifest) => {
            sizes.extend(manifest.objects.iter().map(|it| (it.name, it.bytes)))
        }
        // The parts are about equal.
        Contents::Full { .. } => {
            let each = checkpoint.bytes / u64::from(checkpoint.parts.max(1));
            sizes.extend(checkpoint.part_names().map(|name| (name, each)));
        }
    }
    sizes
}

/// The stored size of the segments that lead from `checkpoint` to the entry `last`.
fn bytes_after(timeline: &Timeline, checkpoint: &Checkpoint, last: Link) -> u64 {
    let steps = timeline.chain(checkpoint.end.link.slot, last).unwrap_or_default();
    steps.iter().map(|step| step.segment.bytes).sum()
}
