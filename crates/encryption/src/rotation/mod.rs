//! Key rotation on a running member.
//!
//! Each member proposes a data key from its first provider and publishes a *report* beside the
//! journal. It writes with its proposal once all members want the same key and have unwrapped all
//! proposals, so no member meets an entry that it cannot read, even while the KMS is down. Members
//! then write checkpoints and trim the journal until no stored header names another key.
//!
//! # Why a key that is called unused stays unused
//!
//! The operator destroys a key on the word of [`Status::keys`], and data that still needed it would
//! be lost for good. Such data is either stored already, or being written, or yet to be written.
//!
//! * **Stored.** Everything names its key in its header, and each place is examined: the journal,
//!   the shared checkpoints and the archive by this member, and each data directory by its own
//!   member, who reports the result. The report of a member that is down stays, and counts until
//!   that member is removed or retired.
//! * **Being written.** A writer holds its [`WriteKey`](crate::WriteKey) until the data is stored,
//!   and a report lists the keys that are held. Those are always noted *before* the headers are
//!   read. A write that ends in between is then seen twice; in the other order it would not be seen
//!   at all.
//! * **Yet to be written.** A member only changes to the key that is first in its configuration,
//!   which it reports and which counts as needed, or at its start to the key of stored data.
//!
//! If a member has no report or a place cannot be read, no key is called unused.
//!
//! Two kinds of files are not examined, because checkpoints make them unnecessary: the base of a
//! timeline, and the spare copies of values.

mod exchange;
mod report;
mod scan;
mod status;
mod store;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use boxed::boxed;
use journal::{Journal, Objects};

use self::exchange::Exchange;
use self::report::{Peer, Report};
use self::scan::JournalScan;
use self::status::Needs;
pub use self::status::{KeyState, Phase, Place, Status};
pub use self::store::{ArchiveKeys, KeyExpiries, Membership, StorageError, Store};
use crate::anchor::ANCHOR_REACH;
use crate::blocking::unblock;
use crate::data_key::Envelope;
use crate::handle::Encryption;
use crate::provider::Provider;

/// The rewrites that a rotation can take if nothing delays the trim: two checkpoints are shared.
const PROMPT_REWRITES: u32 = 3;
/// The pause before a further rewrite. It doubles each time, to about 20 minutes.
const REWRITE_PAUSE: Duration = Duration::from_secs(5);
/// The age up to which the archive's list of keys is used again.
const ARCHIVE_MAX_AGE: Duration = Duration::from_secs(60);

/// The places where a member stores data.
pub struct Storage {
    /// The member and its checkpoints.
    pub store: Box<dyn Store>,
    /// The journal below [`Encryption::journal`].
    pub journal: Arc<dyn Journal>,
    /// The objects beside the journal, if members share it.
    pub objects: Option<Arc<dyn Objects>>,
    /// The continuous archive, if there is one.
    pub archive: Option<Arc<dyn ArchiveKeys>>,
}

/// The rotation of one member. Its owner calls [`Rotation::step`] periodically. It keeps no state
/// of its own on disk: after a restart, the stored headers show what is left to do.
pub struct Rotation {
    encryption: Encryption,
    storage: Storage,
    exchange: Exchange,
    scan: JournalScan,
    archived: Option<ArchiveListing>,
    /// The checkpoints that this member has requested since the last rotation was complete.
    rewrites: u32,
    next_rewrite: Instant,
    accepts_anchors: bool,
    status: Status,
}

/// The keys that the archive needed at one time.
struct ArchiveListing {
    read_at: Instant,
    keys: KeyExpiries,
}

impl Rotation {
    /// Takes over the choice of the write key after recovery.
    #[must_use]
    pub fn new(encryption: Encryption, storage: Storage) -> Self {
        // From here on the key changes only by agreement, not with each entry that is read.
        encryption.keys.adopting.store(false, Relaxed);
        encryption.keys.serving.store(true, Relaxed);
        Self {
            exchange: Exchange::new(storage.objects.clone()),
            scan: JournalScan::new(Arc::clone(&storage.journal), storage.objects.clone()),
            archived: None,
            rewrites: 0,
            next_rewrite: Instant::now(),
            accepts_anchors: true,
            status: Status::default(),
            encryption,
            storage,
        }
    }

    /// Keeps all members from writing entries that the previous version cannot read, to allow a
    /// rollback. Call it before [`Rotation::announce`].
    pub const fn hold_format(&mut self) {
        self.accepts_anchors = false;
    }

    /// Replaces the providers. A removed one still reads until no data needs it.
    pub fn set_providers(&self, providers: Vec<Provider>) {
        self.encryption.keys.keyring.set_providers(providers);
    }

    /// Exchanges data keys with the other members. Call it once before the member serves.
    #[boxed]
    pub async fn announce(&mut self) -> Status {
        if let Err(problem) = self.agree(&self.storage.store.membership()).await {
            self.status.problems.push(problem.to_string());
        }
        self.status.clone()
    }

    /// Advances the rotation. A failure is listed in the status and retried by the next step.
    #[boxed]
    pub async fn step(&mut self) -> Status {
        self.status.problems.clear();

        // Without the KMS the old proposal stands, and the rest of the step is still of use.
        let keyring = Arc::clone(&self.encryption.keys.keyring);
        match unblock(move || keyring.propose()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => self.status.problems.push(error.to_string()),
            Err(error) => self.status.problems.push(error.to_string()),
        }

        if let Err(problem) = self.advance().await {
            self.status.problems.push(problem.to_string());
            // The keys of the last step may be out of date, and this phase hides them.
            self.status.phase = Phase::Checking;
        }
        self.status.clone()
    }

    /// Finds out which places need which keys, and has the old ones rewritten.
    async fn advance(&mut self) -> Result<(), StorageError> {
        // The reports come before the stored headers, so that no write is missed that ends
        // meanwhile.
        let membership = self.storage.store.membership();
        let peers = self.agree(&membership).await?;
        let wanted = self.encryption.keys.keyring.proposal().name().to_owned();
        let mut needs = Needs::of(&peers);
        let writing = needs.writing();

        // A member without a report may be appending with any key.
        let is_any_silent = peers.iter().any(|peer| peer.report.is_none());
        let known_writing = if is_any_silent { None } else { Some(&writing) };
        let in_journal = self.scan.keys(known_writing).await?;
        let obstacle = report::obstacle(&wanted, &peers);
        let Some(in_journal) = in_journal else {
            self.status.phase = obstacle.map_or(Phase::Checking, Phase::Waiting);
            return Ok(());
        };
        needs.add(in_journal, &Place::Journal);
        needs.add(self.storage.store.shared_keys().await?, &Place::SharedCheckpoint);

        let others = needs.places_without(&wanted);
        self.status.phase = match obstacle {
            // While the members disagree on the key, a rewrite could not finish the rotation.
            Some(why) if writing.len() > 1 => Phase::Waiting(why),
            _ if !others.iter().any(|place| place.is_rewritten()) => Phase::Complete,
            _ => self.rewrite(&membership, &others).await?,
        };
        if self.status.phase == Phase::Complete {
            self.rewrites = 0;
            self.next_rewrite = Instant::now();
        }

        // The archive is not rewritten, so it does not hold up the phase. It does keep a key
        // needed.
        for (key, until) in self.archive_keys().await? {
            needs.add([key], &Place::Archive(until));
        }

        // A provider that has left the file is forgotten only here, on the whole evidence.
        let keyring = &self.encryption.keys.keyring;
        keyring.drop_removed(&needs.keys());
        self.status.update_keys(needs, &keyring.providers());
        Ok(())
    }

    /// Unwraps the others' data keys, switches the write key if all agree, and publishes this
    /// member's report. Returns all members, this one last.
    async fn agree(&mut self, membership: &Membership) -> Result<Vec<Peer>, StorageError> {
        let keyring = Arc::clone(&self.encryption.keys.keyring);
        let proposal = keyring.proposal();
        self.status.write_key = keyring.write_key().name().to_owned();
        let mut peers = self.exchange.read(membership).await?;
        let mut own = Report::new(&proposal, &keyring.write_key());
        own.accepts_anchors = self.accepts_anchors;

        // Unwrapping the others' keys now is what lets this member read their entries later without
        // the KMS.
        for encoded in peers.iter().flat_map(|peer| &peer.report).flat_map(|r| &r.data_keys) {
            let Ok((envelope, _)) = Envelope::split(encoded) else { continue };
            match keyring.load(envelope).await {
                Ok(_) => own.note_unwrapped(encoded),
                Err(error) => {
                    let problem = format!("cannot read another member's data key: {error}");
                    self.status.problems.push(problem);
                }
            }
        }

        let name = membership.name_of(membership.local);
        peers.push(Peer { name: name.clone(), report: Some(own.clone()) });

        // The same kind of agreement guards the entries that earlier versions cannot read.
        let accepts = |peer: &Peer| peer.report.as_ref().is_some_and(|it| it.accepts_anchors);
        let all_accept = !membership.has_unstarted && peers.iter().all(accepts);
        self.encryption.keys.anchors.lock().allowed = all_accept;

        if report::obstacle(proposal.name(), &peers).is_none() {
            proposal.name().clone_into(&mut self.status.write_key);
            keyring.set_write_key(proposal.0);
        }

        // In this order: the write key is set, then the keys that writers hold are noted, then the
        // files are examined. A checkpoint that is finished meanwhile is in one of the two lists.
        own.writing = keyring.writing();
        own.checkpoints = self.storage.store.local_keys()?;
        own.preserved = self.storage.store.preserved_keys()?;
        self.exchange.publish(membership.local, &own).await?;

        // The caller needs the completed report of this member.
        peers.pop();
        peers.push(Peer { name, report: Some(own) });
        Ok(peers)
    }

    /// Requests a checkpoint if this member can replace data in one of the `stale` places.
    ///
    /// A checkpoint with the new key replaces the old one and lets the journal be trimmed. That is
    /// all the rewriting there is, besides that of value files, which the engine begins by itself.
    async fn rewrite(
        &mut self,
        member: &Membership,
        stale: &[Place],
    ) -> Result<Phase, StorageError> {
        let progress = &self.encryption.checkpoint;

        // The value files come first. Their old versions go only with a checkpoint that is taken
        // after them.
        if let left @ 1.. = progress.values_to_rewrite.load(Relaxed) {
            let estimate = member.state_bytes.max(left);
            return Ok(Phase::Rewriting { written: estimate - left, estimate });
        }
        if progress.running.load(Relaxed) {
            let written = progress.bytes.load(Relaxed);
            return Ok(Phase::Rewriting { written, estimate: member.state_bytes.max(written) });
        }

        // Only the leader shares checkpoints and trims. As long as anybody still writes with an old
        // key, more old data would follow the checkpoint.
        let is_own = |place: &Place| match place {
            Place::Journal | Place::SharedCheckpoint => member.is_leader,
            Place::Checkpoint(name) => *name == member.name_of(member.local),
            _ => false,
        };
        let still_written = stale.iter().any(|place| matches!(place, Place::Writer(_)));
        if still_written || !stale.iter().any(is_own) || Instant::now() < self.next_rewrite {
            return Ok(Phase::Draining);
        }

        // A file journal is trimmed by whole segments, so the entries with the old key must not
        // share one with those that stay.
        self.storage.journal.start_segment();
        self.encryption.keys.anchors.lock().start_anew();

        // A checkpoint is named after its slot, so an idle store needs a new one. And a trim keeps
        // the anchors of the last entries before it, so none of those may have the old key.
        let entries = if self.scan.has_seen_anchors { ANCHOR_REACH } else { 1 };
        for _ in 0..entries {
            self.storage.store.append_empty().await?;
        }

        progress.requested.store(true, Relaxed);
        self.rewrites += 1;

        // If something holds the trim back, such as an archive that is away, more checkpoints do
        // not help. Each writes the whole store, so they become rarer.
        if let Some(late) = self.rewrites.checked_sub(PROMPT_REWRITES) {
            self.next_rewrite = Instant::now() + REWRITE_PAUSE * (1 << late.min(8));
        }
        Ok(Phase::Rewriting { written: 0, estimate: member.state_bytes })
    }

    /// The archive's keys. Listing it is slow, so a list is used again, but only if it was made
    /// after the last rotation: no object with an old key can have been added to that.
    async fn archive_keys(&mut self) -> Result<KeyExpiries, StorageError> {
        let Some(archive) = &self.storage.archive else { return Ok(KeyExpiries::new()) };
        let complete = self.status.phase == Phase::Complete;
        let cached = self.archived.take();
        let listing = match cached {
            Some(cached) if complete && cached.read_at.elapsed() < ARCHIVE_MAX_AGE => cached,
            _ => {
                let read_at = Instant::now();
                ArchiveListing { read_at, keys: archive.keys().await.map_err(archive_failed)? }
            }
        };

        // An old key may still be waiting for the checkpoint that dates its end. That should show
        // as soon as it is there.
        let ArchiveListing { read_at, keys } = listing;
        let has_end = |key: &String| *key == self.status.write_key || keys[key].is_some();
        if complete && keys.keys().all(has_end) {
            self.archived = Some(ArchiveListing { read_at, keys: keys.clone() });
        }
        Ok(keys)
    }
}

fn archive_failed(why: StorageError) -> StorageError {
    StorageError::new(format!("cannot list the keys that the archive needs: {why}"))
}

#[cfg(test)]
mod tests;
