//! Packs: the objects that hold the value files of shared checkpoints.
//!
//! A value file never changes, so it is uploaded once. Each shared checkpoint brings one pack with
//! the files that its predecessor lacked, and names the older packs for the rest. One object for
//! each file would be simpler, but every listing of the objects would then pay for hundreds.
//!
//! # Why no pack is deleted too early
//!
//! The leader deletes a pack once no shared checkpoint names it. But a former leader may still be
//! doing that while its successor uploads a checkpoint which names the pack again. So a leader
//! first stores a *notice* with its slot, and only then lists the checkpoints to build on the
//! newest. And it lists the notices only after its own checkpoint is stored, and deletes no pack if
//! a later slot is among them. Either the former leader sees the notice, or its successor builds on
//! the former leader's checkpoint, all of whose packs stay.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures::{StreamExt, stream};
use journal::{JournalError, Objects, Slot};

use super::bundle::Incoming;
use super::file::{name_of, slot_of};
use crate::values::{Place, REPORTED};

const PACK: &str = ".pack";
const NOTICE: &str = ".sharing";

/// The name of the pack that comes with the checkpoint at `slot`, and has `bytes`.
pub(super) fn name(slot: Slot, bytes: u64) -> String {
    format!("{:020}.{bytes}{PACK}", slot.0)
}

/// The slot and the size in the name of a pack.
fn parse(name: &str) -> Option<(Slot, u64)> {
    let (slot, bytes) = name.strip_suffix(PACK)?.split_once('.')?;
    Some((Slot(slot.parse().ok()?), bytes.parse().ok()?))
}

fn slot_of_notice(name: &str) -> Option<Slot> {
    name.strip_suffix(NOTICE)?.parse().ok().map(Slot)
}

/// The slot of the checkpoint to which a pack, a report of its damage or a notice belongs; `None`
/// for other objects.
pub(super) fn owner(name: &str) -> Option<Slot> {
    parse(name.trim_end_matches(REPORTED)).map(|(slot, _)| slot).or_else(|| slot_of_notice(name))
}

/// Announces the checkpoint at `slot`. Call it before choosing the packs that it names.
pub(super) async fn announce(objects: &dyn Objects, slot: Slot) -> Result<(), JournalError> {
    match objects.put(&format!("{:020}{NOTICE}", slot.0), stream::empty().boxed()).await {
        Ok(()) | Err(JournalError::Occupied(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// The value files that the shared checkpoint at `slot` names; `None` if it is gone.
pub(super) async fn places_of(
    objects: &dyn Objects,
    slot: Slot,
) -> Result<Option<Vec<Place>>, JournalError> {
    let name = name_of(slot);
    let Some(pieces) = objects.get(&name).await? else { return Ok(None) };
    Ok(Some(Incoming::begin(&name, pieces).await?.places))
}

/// As [`places_of`], but also `None` if the backend itself does not hold that checkpoint.
pub(super) async fn held_places(
    objects: &dyn Objects,
    slot: Slot,
) -> Result<Option<Vec<Place>>, JournalError> {
    if objects.holds(&name_of(slot)).await? { places_of(objects, slot).await } else { Ok(None) }
}

/// True if the backend holds the packs of all `places`.
pub(super) async fn exist(objects: &dyn Objects, places: &[Place]) -> Result<bool, JournalError> {
    let packs: BTreeSet<_> = places.iter().map(|place| place.pack.as_str()).collect();
    for pack in packs {
        if !objects.holds(pack).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// True if a member has found the pack of `place` damaged. `names` are those of all objects.
pub(super) fn is_reported(place: &Place, names: &[String]) -> bool {
    names.iter().any(|name| name.strip_suffix(REPORTED) == Some(&place.pack))
}

/// Those of the `places` of an earlier checkpoint that the next one names again, if it has `files`.
///
/// A pack of which less than half is still needed is given up, and its files are uploaded again. So
/// the packs take at most twice the space of the files.
pub(super) fn worth_keeping(mut places: Vec<Place>, files: &BTreeMap<u64, u64>) -> Vec<Place> {
    places.retain(|place| files.contains_key(&place.id));

    let mut needed = BTreeMap::<String, u64>::new();
    for place in &places {
        *needed.entry(place.pack.clone()).or_default() += place.bytes;
    }
    let is_dense = |pack: &str| parse(pack).is_some_and(|(_, bytes)| 2 * needed[pack] >= bytes);
    places.retain(|place| is_dense(&place.pack));
    places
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
    let mut named = BTreeSet::new();
    for slot in kept {
        let places = places_of(objects, slot).await?.unwrap_or_default();
        named.extend(places.into_iter().map(|place| place.pack));
    }

    let is_named = |name: &str| named.contains(name.trim_end_matches(REPORTED));
    for name in names.iter().filter(|name| owner(name).is_some() && !is_named(name)) {
        objects.delete(name).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use journal::MemoryObjects;

    use super::super::bundle;
    use super::*;

    fn place(id: u64, pack: &str, bytes: u64) -> Place {
        Place { id, pack: pack.to_owned(), offset: 0, bytes, checksum: 7 }
    }

    #[test]
    fn a_pack_is_given_up_when_less_than_half_of_it_is_needed() {
        let [dense, sparse] = [name(Slot(1), 100), name(Slot(2), 100)];
        let places = vec![
            place(1, &dense, 50),
            place(2, &dense, 50),
            place(3, &sparse, 49),
            place(4, &sparse, 51),
        ];
        let files = BTreeMap::from([(1, 50), (3, 49), (9, 10)]);
        assert_eq!(worth_keeping(places, &files), [place(1, &dense, 50)]);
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
        for slot in [1, 2, 3] {
            let pack = name(Slot(slot), 5);
            put(&name_of(Slot(slot)), bundle::start(None, &[place(slot, &pack, 5)]).unwrap());
            put(&pack, "bytes".into());
        }

        block_on(announce(&objects, Slot(9))).unwrap();
        assert!(remove(2, 3).eq([1, 2, 3, 9].map(Slot)));

        put(&name_of(Slot(9)), bundle::start(None, &[place(1, &name(Slot(1), 5), 5)]).unwrap());
        assert!(remove(3, 9).eq([1, 3].map(Slot)));
    }
}
