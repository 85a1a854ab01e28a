//! The names of the packs beside a shared journal, and their deletion.
//!
//! # Why no pack is deleted too early
//!
//! The leader deletes a pack once no shared checkpoint names it. But a former leader may still be
//! doing that while its successor uploads a checkpoint which names the pack again. So a leader
//! first stores a *notice* with its slot, and only then lists the checkpoints to build on the
//! newest. And it lists the notices only after its own checkpoint is stored, and deletes no pack if
//! a later slot is among them. Either the former leader sees the notice, or its successor builds on
//! the former leader's checkpoint, all of whose packs stay.

use std::collections::BTreeSet;
use std::path::Path;

use futures::{StreamExt, TryStreamExt, future, stream};
use journal::stored;
use journal::{JournalError, Objects, Slot};

use super::collecting::{Collector, Manifests};
use super::file::slot_of;
use super::incoming::Incoming;
use crate::pack_object::REPORTED;

/// The newest checkpoint and its predecessor, which a member may still be downloading.
pub(super) const KEPT: usize = 2;
/// The packs that are looked for side by side.
const CONCURRENT_LOOKS: usize = 8;

const PACK: &str = stored::PACK;
const NOTICE: &str = stored::SHARING;

/// A name for a pack that comes with the checkpoint at `slot`.
pub(super) fn new_name(slot: Slot) -> String {
    format!("{:020}.{}{PACK}", slot.0, rand::random::<u64>())
}

fn slot_of_pack(name: &str) -> Option<Slot> {
    name.strip_suffix(PACK)?.split_once('.')?.0.parse().ok().map(Slot)
}

fn slot_of_notice(name: &str) -> Option<Slot> {
    name.strip_suffix(NOTICE)?.parse().ok().map(Slot)
}

/// The slot of the checkpoint to which a pack, a report of damage or a notice belongs; `None`
/// for other objects.
pub(super) fn owner(name: &str) -> Option<Slot> {
    match name.strip_suffix(REPORTED) {
        Some(reported) => slot_of_pack(reported).or_else(|| slot_of(Path::new(reported))),
        None => slot_of_pack(name).or_else(|| slot_of_notice(name)),
    }
}

/// Announces the checkpoint at `slot`. Call it before choosing the packs that it names.
pub(super) async fn announce(objects: &dyn Objects, slot: Slot) -> Result<(), JournalError> {
    match objects.put(&format!("{:020}{NOTICE}", slot.0), stream::empty().boxed()).await {
        Ok(()) | Err(JournalError::Occupied(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// The manifests of the shared checkpoints.
struct SharedManifests<'a>(&'a dyn Objects);

impl Manifests for SharedManifests<'_> {
    type Checkpoint = Slot;
    type Pack = String;
    type Error = JournalError;

    fn may_name(&self, _: Slot, pack: &String) -> bool {
        pack.ends_with(PACK)
    }

    async fn packs_of(&self, checkpoint: Slot) -> Result<Vec<String>, JournalError> {
        let incoming = Incoming::begin(self.0, checkpoint).await?;
        Ok(incoming.into_iter().flat_map(Incoming::into_packs).collect())
    }
}

/// The first of the `packs` that the backend does not hold.
pub(super) async fn first_missing(
    objects: &dyn Objects,
    packs: BTreeSet<String>,
) -> Result<Option<String>, JournalError> {
    let look = |pack: String| async move { Ok((!objects.holds(&pack).await?).then_some(pack)) };
    let looks: Vec<_> = packs.into_iter().map(look).collect();
    stream::iter(looks).buffered(CONCURRENT_LOOKS).try_filter_map(future::ok).try_next().await
}

/// True if a member has found `object` damaged. `names` are those of all objects.
pub(super) fn is_reported(object: &str, names: &[String]) -> bool {
    names.iter().any(|name| name.strip_suffix(REPORTED) == Some(object))
}

/// Deletes the packs that no checkpoint from `oldest` on names, and the notices up to `own`. The
/// `names` of all objects were listed after the checkpoint at `own` was stored.
pub(super) async fn remove_unused(
    objects: &dyn Objects,
    names: &[String],
    oldest: Slot,
    own: Slot,
) -> Result<(), JournalError> {
    let checkpoints = names.iter().filter_map(|name| slot_of(Path::new(name)));
    let mut slots = checkpoints.clone().chain(names.iter().filter_map(|name| owner(name)));
    let has_successor = slots.any(|slot| slot > own);
    if has_successor || !names.iter().any(|name| owner(name).is_some()) {
        return Ok(());
    }

    // The listing may not show the new checkpoint yet.
    let kept: BTreeSet<_> = checkpoints.filter(|slot| *slot >= oldest).chain([own]).collect();

    // A report of damage stays as long as its pack.
    let subject = |name: &String| name.trim_end_matches(REPORTED).to_owned();
    let owned: Vec<&String> = names.iter().filter(|name| owner(name).is_some()).collect();
    let mut unused = owned.iter().copied().map(subject).collect();
    Collector::default().retain_unused(&SharedManifests(objects), &kept, &mut unused).await?;

    for name in owned {
        if unused.contains(&subject(name)) {
            objects.delete(name).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use journal::MemoryObjects;

    use super::super::file::name_of;
    use super::super::incoming::PACKED_MAGIC;
    use super::*;
    use crate::object_blocks::write_block;

    /// The beginning of a checkpoint that names `pack`.
    fn naming(pack: &str) -> bytes::Bytes {
        let mut bytes = PACKED_MAGIC.to_vec();
        write_block(&mut bytes, &[]).unwrap();
        write_block(&mut bytes, pack.as_bytes()).unwrap();
        bytes.into()
    }

    #[test]
    fn a_former_leader_deletes_no_pack_while_its_successor_shares() {
        let objects = MemoryObjects::default();
        let put = |name: &str, bytes| {
            block_on(objects.put(name, stream::iter([Ok(bytes)]).boxed())).unwrap();
        };
        let remove = |oldest, own| {
            let names = block_on(objects.names()).unwrap();
            block_on(remove_unused(&objects, &names, Slot(oldest), Slot(own))).unwrap();
            block_on(objects.names()).unwrap().into_iter().filter_map(|name| owner(&name))
        };
        let packs = [1, 2, 3].map(|slot| new_name(Slot(slot)));
        for pack in &packs {
            put(&name_of(owner(pack).unwrap()), naming(pack));
            put(pack, "bytes".into());
        }

        block_on(announce(&objects, Slot(9))).unwrap();
        assert!(remove(2, 3).eq([1, 2, 3, 9].map(Slot)));

        put(&name_of(Slot(9)), naming(&packs[0]));
        assert!(remove(3, 9).eq([1, 3].map(Slot)));
    }
}
