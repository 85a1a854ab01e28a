//! Key rotation on a running member.
//!
//! Each member proposes a data key from its first provider and publishes a report beside the
//! journal. It writes with its proposal once all members want the same key and have unwrapped all
//! proposals, so no member meets an entry that it cannot read, even while the KMS is down. Members
//! then write checkpoints and trim the journal until no stored header names another key.

mod exchange;
mod report;
mod scan;
mod status;
mod store;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant, SystemTime};

use journal::{Journal, Objects};

use self::exchange::Exchange;
use self::report::{Peer, Report};
use self::scan::JournalScan;
use self::status::Needs;
pub use self::status::{KeyState, Phase, Place, Status};
pub use self::store::{ArchiveKeys, Membership, Store};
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
    archived: Option<(Instant, BTreeMap<String, Option<SystemTime>>)>,
    rewrites: u32,
    next_rewrite: Instant,
    accepts_anchors: bool,
    status: Status,
}

impl Rotation {
    /// Takes over the choice of the write key after recovery.
    #[must_use]
    pub fn new(encryption: Encryption, storage: Storage) -> Self {
        encryption.keys.adopting.store(false, Relaxed);
        encryption.keys.serving.store(true, Relaxed);
        Self {
            exchange: Exchange::new(storage.objects.clone()),
            scan: JournalScan::new(Arc::clone(&storage.journal), storage.objects.is_some()),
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
    pub async fn announce(&mut self) -> Status {
        if let Err(problem) = self.agree(&self.storage.store.membership()).await {
            self.status.problems.push(problem);
        }
        self.status.clone()
    }

    /// Advances the rotation. A failure is listed in the status and retried by the next step.
    pub async fn step(&mut self) -> Status {
        self.status.problems.clear();
        let keyring = Arc::clone(&self.encryption.keys.keyring);
        let proposed = unblock(move || keyring.propose().map_err(|error| error.to_string()));
        self.status.problems.extend(proposed.await.flatten().err());
        if let Err(problem) = self.advance().await {
            self.status.problems.push(problem);
            self.status.phase = Phase::Checking;
        }
        self.status.clone()
    }

    /// Reads the reports before the stored headers, so that it misses no write that ends meanwhile.
    async fn advance(&mut self) -> Result<(), String> {
        let membership = self.storage.store.membership();
        let peers = self.agree(&membership).await?;
        let wanted = self.encryption.keys.keyring.proposal().name().to_owned();
        let mut needs = Needs::of(&peers);
        let writing = needs.writing();
        let silent = peers.iter().any(|peer| peer.report.is_none());
        let in_journal = self.scan.keys(Some(&writing).filter(|_| !silent)).await?;
        let obstacle = report::obstacle(&wanted, &peers);
        let Some(in_journal) = in_journal else {
            self.status.phase = obstacle.map_or(Phase::Checking, Phase::Waiting);
            return Ok(());
        };
        needs.add(in_journal, &Place::Journal);
        needs.add(self.storage.store.shared_keys().await?, &Place::SharedCheckpoint);
        let others = needs.places_without(&wanted);
        self.status.phase = match obstacle {
            Some(why) if writing.len() > 1 => Phase::Waiting(why),
            _ if !others.iter().any(|place| place.is_rewritten()) => Phase::Complete,
            _ => self.rewrite(&membership, &others).await?,
        };
        if self.status.phase == Phase::Complete {
            (self.rewrites, self.next_rewrite) = (0, Instant::now());
        }
        for (key, until) in self.archive_keys().await? {
            needs.add([key], &Place::Archive(until));
        }
        let keyring = &self.encryption.keys.keyring;
        keyring.drop_removed(&needs.keys());
        self.status.update_keys(needs, &keyring.providers());
        Ok(())
    }

    /// Unwraps the others' data keys, switches the write key if all agree, and publishes this
    /// member's report. Returns all members, this one last.
    async fn agree(&mut self, membership: &Membership) -> Result<Vec<Peer>, String> {
        let keyring = Arc::clone(&self.encryption.keys.keyring);
        let (proposal, write_key) = (keyring.proposal(), keyring.write_key().name().to_owned());
        self.status.write_key = write_key;
        let mut peers = self.exchange.read(membership).await?;
        let mut own = Report::new(&proposal, &keyring.write_key());
        own.accepts_anchors = self.accepts_anchors;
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
        let accepts = |peer: &Peer| peer.report.as_ref().is_some_and(|it| it.accepts_anchors);
        let all_accept = !membership.has_unstarted && peers.iter().all(accepts);
        self.encryption.keys.anchors.lock().allowed = all_accept;
        if report::obstacle(proposal.name(), &peers).is_none() {
            proposal.name().clone_into(&mut self.status.write_key);
            keyring.set_write_key(proposal.0);
        }
        own.writing = keyring.writing();
        own.checkpoints = self.storage.store.local_keys()?;
        own.preserved = self.storage.store.preserved_keys()?;
        self.exchange.publish(membership.local, &own).await?;
        peers.pop();
        peers.push(Peer { name, report: Some(own) });
        Ok(peers)
    }

    /// Requests a checkpoint if this member can replace data in one of the `stale` places.
    async fn rewrite(&mut self, member: &Membership, stale: &[Place]) -> Result<Phase, String> {
        let progress = &self.encryption.checkpoint;
        if let left @ 1.. = progress.values_to_rewrite.load(Relaxed) {
            let estimate = member.state_bytes.max(left);
            return Ok(Phase::Rewriting { written: estimate - left, estimate });
        }
        if progress.running.load(Relaxed) {
            let written = progress.bytes.load(Relaxed);
            return Ok(Phase::Rewriting { written, estimate: member.state_bytes.max(written) });
        }
        let is_own = |place: &Place| match place {
            Place::Journal | Place::SharedCheckpoint => member.is_leader,
            Place::Checkpoint(name) => *name == member.name_of(member.local),
            _ => false,
        };
        let still_written = stale.iter().any(|place| matches!(place, Place::Writer(_)));
        if still_written || !stale.iter().any(is_own) || Instant::now() < self.next_rewrite {
            return Ok(Phase::Draining);
        }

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
        if let Some(late) = self.rewrites.checked_sub(PROMPT_REWRITES) {
            self.next_rewrite = Instant::now() + REWRITE_PAUSE * (1 << late.min(8));
        }
        Ok(Phase::Rewriting { written: 0, estimate: member.state_bytes })
    }

    /// The archive's keys. A list is used again only if it was made after the last rotation.
    async fn archive_keys(&mut self) -> Result<BTreeMap<String, Option<SystemTime>>, String> {
        let Some(archive) = &self.storage.archive else { return Ok(BTreeMap::new()) };
        let complete = self.status.phase == Phase::Complete;
        let cached = self.archived.take();
        let (read_at, keys) = match cached.filter(|(at, _)| at.elapsed() < ARCHIVE_MAX_AGE) {
            Some(cached) if complete => cached,
            _ => (Instant::now(), archive.keys().await.map_err(archive_failed)?),
        };
        let has_end = |key: &String| *key == self.status.write_key || keys[key].is_some();
        if complete && keys.keys().all(has_end) {
            self.archived = Some((read_at, keys.clone()));
        }
        Ok(keys)
    }
}

fn archive_failed(why: String) -> String {
    format!("cannot list the keys that the archive needs: {why}")
}

#[cfg(test)]
mod tests;
