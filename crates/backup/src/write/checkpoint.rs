//! Uploads a checkpoint of the running engine in parts.
//!
//! The parts come first, and then an empty object that names their number. A checkpoint exists only
//! with that object, so an interrupted upload is never taken for a backup. From level 7 on it is
//! packed, and uploads only what has changed (`crate::contents`).

use std::cell::Cell;

use bytes::Bytes;
use encryption::WriteKey;
use futures::{Stream, stream};
use state::{Checkpoint, DamagedValue, Entry, NewPack, Pack, PackPlace, State, Timestamp};
use storage::checkpoint::{PackStore, Publication, Publisher};

use super::context::Context;
use super::jobs::{Job, Listed};
use super::lineage;
use crate::catalog::Catalog;
use crate::contents::{Manifest, may_name};
use crate::envelope::Version;
use crate::error::Error;
use crate::name::{Content, KeyId, Link, Name, Point, TimelineId};
use crate::note::{Ending, Note};
use crate::store::Wanted;

/// Attempts for each part, so that a short outage does not restart a long upload.
const ATTEMPTS: u32 = 5;

/// The leader's state at one moment. It stays readable when the engine goes on or stops.
pub(super) struct Pinned {
    pub(super) checkpoint: Checkpoint,
    time: Timestamp,
}

impl Pinned {
    /// Pins the current state, unless this member is no longer the leader.
    pub(super) async fn now(context: &Context) -> Result<Self, Error> {
        // Reading it would get as far as the damaged value, again and again.
        if let Some(damaged) = context.engine.status().damage.named.first() {
            return Err(unreadable(damaged));
        }

        let pinned = context.engine.inspect(State::checkpoint).await;
        let checkpoint = pinned.map_err(|fault| Error::Unavailable(fault.to_string()))?;

        // The pinned state itself tells who leads at its slot, however old this member's own belief
        // is.
        if checkpoint.cluster().leader().is_some_and(|id| id != context.engine.status().member) {
            return Err(Error::Unavailable("another member has become the leader".to_owned()));
        }
        Ok(Self { checkpoint, time: context.now() })
    }

    /// Dates the state by its last entry, since which it has been current. A timeline that begins
    /// with it then covers all the time in which clients have seen it, however long the archiver
    /// took to get there.
    pub(super) async fn since_last_entry(self, context: &Context) -> Result<Self, Error> {
        let record = lineage::record_at(&*context.journal, self.checkpoint.slot()).await?;
        let time = Entry::decode(&record.body).map_or(self.time, |entry| entry.clock);
        Ok(Self { time, ..self })
    }

    /// The last entry in the state.
    pub(super) async fn link(&self, context: &Context) -> Result<Link, Error> {
        Ok(lineage::link_at(&*context.journal, self.checkpoint.slot()).await?)
    }
}

/// Adds a state to `timeline`, which must be open. One part is in memory at a time. The first
/// checkpoint of a timeline brings the `endings` of those before it.
pub(super) async fn upload(
    context: &Context,
    catalog: &Catalog,
    timeline: TimelineId,
    pinned: Pinned,
    endings: &[Ending],
) -> Result<Point, Error> {
    let job = &context.jobs.begin(Job::Checkpoint);
    let link = pinned.link(context).await?;

    // A small state does not wait behind the large ones of other stores.
    let is_large = pinned.checkpoint.view().sizes().in_use > context.options.object_bytes as u64;
    let _turn = if is_large { context.options.large_uploads.take().await } else { None };

    let Pinned { checkpoint, time } = pinned;
    let end = Point { timeline, link, time, revision: checkpoint.view().revision() };

    // Earlier attempts have left parts under other names. An upload by a later leader has a later
    // slot and is left alone.
    let mut abandoned = catalog.loose_parts();
    abandoned.retain(|part| part.end.timeline == timeline && part.end.link.slot <= link.slot);
    context.confirm().await?;
    if let Err(error) = context.binding.store.delete_all(abandoned).await {
        tracing::debug!(%error, "the parts of an interrupted checkpoint stay until they expire");
    }

    let key = context.binding.store.write_key()?;
    context.binding.store.register_key(&key).await?;

    let version = context.version();
    let upload = Upload { context, job, end, version, key: &key, packs: Cell::new(0) };
    let parts = match version {
        Version::First => upload.full(&checkpoint).await?,
        Version::Second(_) => upload.packed(&checkpoint, catalog).await?,
    };

    // The endings count only once their timeline exists, so the last object makes all of them take
    // effect together. A timeline that had only some of them would look like a fork.
    for ending in endings {
        context.binding.store.write_note(Note::Ending(*ending)).await?;
    }
    upload.object(Content::Checkpoint { parts }, &[]).await?;

    context.note_checkpoint();
    tracing::info!(
        %timeline,
        slot = %link.slot,
        revision = %end.revision,
        parts = parts + upload.packs.get(),
        "archived a checkpoint"
    );
    Ok(end)
}

fn unreadable(damaged: &DamagedValue) -> Error {
    Error::Unavailable(format!("no checkpoint is archived while {damaged}"))
}

/// The upload of the checkpoint at `end`.
struct Upload<'a> {
    context: &'a Context,
    job: &'a Listed,
    end: Point,
    version: Version,
    key: &'a WriteKey,
    /// The number of the next pack.
    packs: Cell<u32>,
}

impl Upload<'_> {
    /// Returns the number of parts.
    async fn full(&self, checkpoint: &Checkpoint) -> Result<u32, Error> {
        let mut parts = 0;
        let mut payload = Vec::new();
        let mut chunks = checkpoint.try_chunks().peekable();
        while let Some(chunk) = chunks.next() {
            payload.extend_from_slice(&chunk.map_err(|damaged| unreadable(&damaged))?);
            if payload.len() >= self.context.options.object_bytes || chunks.peek().is_none() {
                self.object(Content::Part(parts), &payload).await?;
                payload.clear();
                parts += 1;
            }
        }
        Ok(parts)
    }

    /// Returns the number of parts, of which the manifest is the only one.
    async fn packed(&self, checkpoint: &Checkpoint, catalog: &Catalog) -> Result<u32, Error> {
        // A restore compares the state that it has put together with this digest.
        let digest = Some(checkpoint.try_digest().map_err(|damaged| unreadable(&damaged))?);
        let earlier = &self.earlier_packs(catalog).await;
        let pack_bytes = self.context.options.object_bytes as u64;

        let publication = Publication { checkpoint, digest, earlier, pack_bytes };
        let packed = Publisher::default().publish(self, publication).await?;
        self.object(Content::Part(0), &packed.encode()).await.map(|_| 1)
    }

    /// The packs of the timeline's newest checkpoint that this one may name. That checkpoint never
    /// expires, so neither do they. An archive that is broken may be so because of any of them.
    async fn earlier_packs(&self, catalog: &Catalog) -> Vec<Pack> {
        let newest = catalog.timeline(self.end.timeline).map(|it| it.newest_checkpoint());
        let is_usable = |newest: &&crate::Checkpoint| {
            newest.end < self.end && newest.key == KeyId::of(self.key) && !self.context.is_broken()
        };
        let Some(newest) = newest.filter(is_usable) else { return Vec::new() };
        let Ok(Some(manifest)) = Manifest::read(&self.context.binding.store, newest).await else {
            return Vec::new();
        };

        let may_keep = |name: Name| catalog.has(&name) && may_name(self.end, name.end);
        let packs = manifest.packed.packs.into_iter().zip(manifest.objects);
        packs.filter(|(_, object)| may_keep(object.name)).map(|(pack, _)| pack).collect()
    }

    /// Uploads one object, in up to [`ATTEMPTS`] attempts. Gives up at once if the timeline was
    /// closed.
    async fn object(&self, content: Content, payload: &[u8]) -> Result<Wanted, Error> {
        let Self { context, job, end, version, key, .. } = *self;
        let upload = async || {
            let uploaded = context.upload(end, content, version, key, payload).await;
            uploaded.inspect(|object| job.add(object.bytes))
        };
        for attempt in 1..ATTEMPTS {
            match upload().await {
                Err(error) if context.is_open() => context.report("upload a checkpoint", &error),
                result => return result,
            }
            tokio::time::sleep(context.options.interval * attempt).await;
        }
        upload().await
    }
}

/// Nobody serves from an archive, so the keys of a pack are left out.
impl PackStore for Upload<'_> {
    type Error = Error;

    async fn write(&self, pack: &mut NewPack<'_, '_>) -> Result<PackPlace, Error> {
        let mut payload = Vec::new();
        for block in pack {
            payload.extend_from_slice(&block.map_err(|damaged| unreadable(&damaged))?);
        }
        let content = Content::Pack(self.packs.replace(self.packs.get() + 1));
        let Wanted { name, bytes } = self.object(content, &payload).await?;
        Ok(PackPlace { name: name.to_string(), bytes, keys_at: bytes })
    }

    fn read(&self, place: &PackPlace) -> impl Stream<Item = Result<Bytes, Error>> {
        stream::once(async {
            let name =
                Name::parse(&place.name).ok_or_else(|| Error::Missing(place.name.clone()))?;
            self.context.binding.store.read(name).await.inspect_err(|error| {
                if matches!(error, Error::Damaged(_)) {
                    tracing::warn!(
                        %error,
                        "uploading a pack again; the earlier checkpoints that name it are lost, \
                         and `meridian backup verify` shows what can still be restored"
                    );
                }
            })
        })
    }
}
