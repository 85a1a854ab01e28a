//! Shared checkpoints. The leader stores them beside the journal. A member downloads the newest if
//! the journal no longer reaches back to its own (`fetching`).
//!
//! What must hold is that a member with an empty disk can always rebuild the state: some shared
//! checkpoint reaches the journal's first slot. So the leader's order is upload, trim, delete. The
//! journal is trimmed only behind a checkpoint that is stored, and a checkpoint is deleted only
//! when a later one is stored. Objects appear atomically and are never replaced, so a listed one is
//! whole. [`replace`] deletes before it trims, which is as safe: the journal reaches back to its
//! upload either way.
//!
//! From level 7 on, the leader shares packed checkpoints (`packing`). Any other is a full one.
//!
//! The leader does not wait for any follower before it trims. One that was away for too long finds
//! its next slot trimmed, and fetches a checkpoint.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use boxed::boxed;
use bytes::Bytes;
use encryption::{CheckpointSealer, Encryption};
use futures::channel::mpsc;
use futures::executor::block_on;
use futures::{StreamExt, TryStreamExt, future, stream};
use journal::file::Access;
use journal::stored;
use journal::{Journal, JournalError, Objects, Pieces, Slot};
use state::{Checkpoint, Revision};

use super::error::SaveError;
use super::file::{self, Room, name_of, slot_of};
use super::packs::{self, KEPT};
use crate::disk_path::DiskPath;
use crate::entries;
use crate::error::OpenError;
use crate::object_blocks::write_block;

/// Bytes of a file that are in memory at a time.
const PIECE: usize = 256 << 10;
/// The beginning of the name of a timeline's [base](super::base). Its first revision follows.
const BASE: &str = stored::BASE;

/// Shares the full checkpoint at `slot` in `folder`.
pub(super) fn share_file(
    folder: &DiskPath,
    slot: Slot,
    journal: &dyn Journal,
    objects: &dyn Objects,
) -> Result<(), SaveError> {
    let pieces = stream::iter(pieces(&folder.join(name_of(slot))));
    block_on(share(pieces.boxed(), slot, journal, objects))
}

/// Shares a state as a full checkpoint, which is encoded during the upload and takes no local
/// space.
pub(super) fn share_state(
    checkpoint: &Checkpoint,
    sealer: &mut CheckpointSealer,
    stopping: &AtomicBool,
    journal: &dyn Journal,
    objects: &dyn Objects,
) -> Result<(), SaveError> {
    let upload = |pieces| share(pieces, checkpoint.slot(), journal, objects);
    encode_during(upload, checkpoint, sealer, stopping)
}

/// Makes a state the only checkpoint among `objects`, and counts its bytes in `uploaded`. Blocks.
pub fn upload(
    checkpoint: &Checkpoint,
    sealer: &mut CheckpointSealer,
    stopping: &AtomicBool,
    objects: &dyn Objects,
    uploaded: Arc<AtomicU64>,
) -> Result<(), SaveError> {
    let count = move |piece: &Bytes| {
        uploaded.fetch_add(piece.len() as u64, Ordering::Relaxed);
    };
    let put = |pieces: Pieces| async move {
        for earlier in slots(objects).await? {
            objects.delete(&name_of(earlier)).await?;
        }
        let counted = pieces.inspect_ok(count).boxed();
        Ok(objects.put(&name_of(checkpoint.slot()), counted).await?)
    };
    encode_during(put, checkpoint, sealer, stopping)
}

/// Runs `upload` with the bytes of a full checkpoint, which are encoded as it takes them. Blocks.
pub(super) fn encode_during<F: Future<Output = Result<(), SaveError>>>(
    upload: impl FnOnce(Pieces) -> F,
    checkpoint: &Checkpoint,
    sealer: &mut CheckpointSealer,
    stopping: &AtomicBool,
) -> Result<(), SaveError> {
    let mut piece = Vec::new();
    file::write_start(&mut piece, sealer.header())?;

    // The final `None` becomes the empty block that ends the file. An error in the stream fails the
    // upload, so no object is made of a part of the state.
    let encoded = checkpoint.try_chunks().map(Some).chain([None]).map(|chunk| {
        let chunk = chunk.transpose().map_err(|error| JournalError::Damaged(error.to_string()))?;
        let block = chunk.as_ref().map_or(&[][..], |chunk| sealer.seal(chunk));
        write_block(&mut piece, block)
            .map_err(|error| JournalError::Unavailable(error.to_string()))?;
        Ok(Bytes::from(std::mem::take(&mut piece)))
    });
    block_on(upload_from(upload, encoded, stopping))
}

/// Runs `upload` with `pieces`, each of which is made as it takes it.
pub(super) async fn upload_from<F: Future<Output = Result<(), SaveError>>>(
    upload: impl FnOnce(Pieces) -> F,
    pieces: impl Iterator<Item = Result<Bytes, JournalError>>,
    stopping: &AtomicBool,
) -> Result<(), SaveError> {
    let pieces = pieces.map(|piece| check_running(stopping).and(piece));

    // An upload owns its stream, and `pieces` borrows. The channel closes when the upload fails.
    let (sender, received) = mpsc::channel(0);
    let upload = upload(received.boxed());
    future::join(upload, stream::iter(pieces).map(Ok).forward(sender)).await.0
}

/// Ends a long upload at shutdown.
pub(super) fn check_running(stopping: &AtomicBool) -> Result<(), JournalError> {
    if stopping.load(Ordering::Relaxed) {
        return Err(JournalError::Unavailable("the member is stopping".to_owned()));
    }
    Ok(())
}

/// Uploads a checkpoint. Trims the journal only up to the previous checkpoint, if there is one, so
/// that a member can catch up after a short absence.
pub(super) async fn share(
    pieces: Pieces,
    slot: Slot,
    journal: &dyn Journal,
    objects: &dyn Objects,
) -> Result<(), SaveError> {
    // A checkpoint of entries that the database has lost would give other members a state that the
    // journal does not lead to. `tail` fails in that case.
    journal.tail().await?;
    match objects.put(&name_of(slot), pieces).await {
        // `Occupied` is taken to mean that this state was shared before; the contents are not
        // compared. No member starts beside a checkpoint of lost entries (`check_none_beyond_end`).
        Ok(()) | Err(JournalError::Occupied(_)) => {}
        Err(error) => return Err(error.into()),
    }

    let names = objects.names().await?;
    let mut kept = slots_among(&names);
    // The list may not show the new object yet.
    if let Err(at) = kept.binary_search(&slot) {
        kept.insert(at, slot);
    }

    // A checkpoint later than this one may be from before the database was restored, and hold
    // entries that the journal no longer has. So it justifies no trim.
    let mut covered = kept.iter().rev().filter(|kept| **kept <= slot);
    let Some(&previous) = covered.nth(KEPT - 1) else { return check_not_gone_back(journal).await };
    let is_useful = objects.holds(&name_of(previous)).await != Ok(false);
    let oldest = if is_useful { previous } else { slot };

    // The trim comes first. If it fails, the older checkpoints stay, and still fit the journal.
    journal.trim(oldest.next()).await?;
    if basics::planted("trim-past-checkpoint") {
        journal.trim(Slot(slot.0 + 9)).await?;
    }

    // A trim can take minutes.
    check_not_gone_back(journal).await?;

    // The packs go before their checkpoints, by which a key rotation knows of them. If they cannot
    // go now, they go with the next.
    match packs::remove_unused(objects, &names, oldest, slot).await {
        Ok(()) => {}
        Err(JournalError::Damaged(_)) => {
            tracing::warn!("unused packs stay until a damaged shared checkpoint has gone too");
        }
        Err(error) => tracing::warn!(%error, "cannot delete the packs of older shared checkpoints"),
    }
    for old in kept.into_iter().filter(|slot| *slot < oldest) {
        objects.delete(&name_of(old)).await?;
    }

    // The caller deletes the bases next.
    check_not_gone_back(journal).await
}

/// A database that has gone back lacks the newest checkpoint, and needs what that would replace.
async fn check_not_gone_back(journal: &dyn Journal) -> Result<(), SaveError> {
    Ok(journal.tail().await.map(drop)?)
}

/// Deletes the bases that a shared checkpoint at `revision` has made unnecessary. An entry that
/// names one of them has come before that checkpoint, or is refused.
pub(super) async fn remove_bases(
    objects: &dyn Objects,
    revision: Revision,
) -> Result<(), JournalError> {
    for name in objects.names().await? {
        if is_used_base(&name, revision) {
            objects.delete(&name).await?;
        }
    }
    Ok(())
}

/// True if a store at `revision`, with the objects `names`, still keeps the base of one of its
/// timelines.
pub fn has_used_base(names: &[String], revision: Revision) -> bool {
    names.iter().any(|name| is_used_base(name, revision))
}

fn is_used_base(name: &str, revision: Revision) -> bool {
    let first = name.strip_prefix(BASE).and_then(|first| first.parse().ok());
    first.is_some_and(|first| Revision(first) <= revision)
}

pub(super) fn base_name(first: Revision) -> String {
    format!("{BASE}{first}")
}

/// Fails if one of the shared checkpoints among `names` is of entries that the journal has lost, as
/// in a copy of a bucket that was taken while the store ran. `applied` is a slot that the journal
/// is known to have.
///
/// Once other entries had filled those slots, nothing would tell that checkpoint from a valid one.
pub async fn check_none_beyond_end(
    journal: &dyn Journal,
    names: &[String],
    applied: Slot,
) -> Result<(), OpenError> {
    let Some(newest) = slots_among(names).pop().filter(|newest| *newest > applied) else {
        return Ok(());
    };
    // The tail is read after the listing, as in `remove_beyond_end`.
    let tail = entries::tail(journal).await?;
    if newest < tail {
        return Ok(());
    }
    let why = format!("it ends before slot {tail}, and has a shared checkpoint of slot {newest}");
    Err(JournalError::Diverged(why).into())
}

/// Deletes the shared checkpoints of entries that the journal has lost. Their slots are about to be
/// given to other entries, and a member that loaded one would mix two histories.
pub async fn remove_beyond_end(
    journal: &dyn Journal,
    objects: &dyn Objects,
) -> Result<(), JournalError> {
    // The listing comes first. A running leader shares only what it has committed, so whatever is
    // listed is below a tail that is read afterwards. In the other order, a valid checkpoint could
    // look as if it were beyond the end.
    let names = objects.names().await?;
    let tail = journal.tail().await?;

    for slot in slots_among(&names).into_iter().filter(|slot| *slot >= tail) {
        objects.delete(&name_of(slot)).await?;
    }
    for pack in names.iter().filter(|name| packs::owner(name).is_some_and(|slot| slot >= tail)) {
        objects.delete(pack).await?;
    }
    Ok(())
}

/// Makes `checkpoint` the oldest shared one and trims the journal up to it, so that no member
/// replays an earlier entry. `folder` holds the temporary file.
#[boxed]
pub async fn replace(
    folder: &DiskPath,
    checkpoint: &Checkpoint,
    journal: &dyn Journal,
    objects: &dyn Objects,
    encryption: &Encryption,
) -> Result<(), SaveError> {
    let slot = checkpoint.slot();
    let mut sealer = encryption.seal_checkpoint(slot);
    file::write(folder, slot, checkpoint.try_chunks(), &mut sealer, &Room::default())?;
    objects.put(&name_of(slot), stream::iter(pieces(&folder.join(name_of(slot)))).boxed()).await?;

    // Only older checkpoints go. A later one is from a leader that has gone on meanwhile, and may
    // have trimmed the journal behind it.
    let names = objects.names().await?;
    packs::remove_unused(objects, &names, slot, slot).await?;
    for other in slots_among(&names).into_iter().filter(|other| *other < slot) {
        objects.delete(&name_of(other)).await?;
    }
    Ok(journal.trim(slot.next()).await?)
}

/// The error for a journal that begins at `first`, when no checkpoint leads into it: neither the
/// member's own, at `local`, nor a shared one.
pub async fn unreachable(objects: &dyn Objects, first: Slot, local: Slot) -> OpenError {
    let newest = slots(objects).await.unwrap_or_default().pop();
    OpenError::damaged(match newest.filter(|newest| *newest >= first) {
        // One within the journal would have been loaded.
        Some(beyond) => format!(
            "the journal's entries begin at slot {first} and end before its checkpoint of slot \
             {beyond}, so they are from different moments, as in a copy that was taken while the \
             store ran: use another copy, or restore the store from its archive into an empty \
             journal"
        ),
        None => format!(
            "the journal begins at slot {first}, this member's checkpoint ends at {local}, and no \
             shared checkpoint lies between: start a member that has its data directory first, or \
             restore the store into an empty journal"
        ),
    })
}

/// The slots of the shared checkpoints, oldest first.
pub async fn slots(objects: &dyn Objects) -> Result<Vec<Slot>, JournalError> {
    Ok(slots_among(&objects.names().await?))
}

pub(super) fn slots_among(names: &[String]) -> Vec<Slot> {
    let mut slots: Vec<_> = names.iter().filter_map(|name| slot_of(Path::new(name))).collect();
    slots.sort_unstable();
    slots
}

/// Reads a file piece by piece, as an upload asks for it. An error is the last item.
fn pieces(path: &DiskPath) -> impl Iterator<Item = Result<Bytes, JournalError>> + use<> {
    let name = path.display().to_string();
    let mut file = Some(path.cursor(Access::Read));
    std::iter::from_fn(move || {
        let mut piece = Vec::with_capacity(PIECE);
        let read = file.take()?.and_then(|mut open| {
            Read::by_ref(&mut open).take(PIECE as u64).read_to_end(&mut piece)?;
            Ok(open)
        });
        match read {
            Ok(_) if piece.is_empty() => None,
            Ok(open) => {
                file = Some(Ok(open));
                Some(Ok(piece.into()))
            }
            Err(error) => {
                Some(Err(JournalError::Unavailable(format!("cannot read {name}: {error}"))))
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::BoxFuture;
    use journal::{Append, Body, MemoryJournal, MemoryObjects, Nonce, Record, Successor};

    use super::*;

    /// Its database goes back during the first trim.
    #[derive(Default)]
    struct LosingJournal(MemoryJournal);

    impl Journal for LosingJournal {
        fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
            self.0.append(slot, nonce, body)
        }

        fn read(
            &self,
            from: Slot,
            limit: usize,
        ) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
            self.0.read(from, limit)
        }

        fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
            self.0.remember(slot, nonce);
        }

        fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
            self.0.tail()
        }

        fn trim(&self, _before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
            self.0.remember(Slot(3), None);
            future::ok(()).boxed()
        }

        fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
            self.0.seal(successor)
        }

        fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
            self.0.successor()
        }
    }

    #[tokio::test]
    async fn nothing_is_deleted_if_the_database_goes_back_during_the_trim() {
        let journal = LosingJournal::default();
        let objects = MemoryObjects::default();
        let content = || stream::once(future::ok(Bytes::from_static(b"state")));
        for slot in [1, 2] {
            objects.put(&name_of(Slot(slot)), content().boxed()).await.unwrap();
        }

        let shared = share(content().boxed(), Slot(3), &journal, &objects).await;
        assert!(shared.is_err());
        assert_eq!(slots(&objects).await.unwrap(), [1, 2, 3].map(Slot));
    }
}
