//! Chooses the packs of an earlier checkpoint that the next one names again. Reads no value.
//!
//! A pack that is kept costs no upload, but its dead records take space, and each pack is one more
//! object. So sparse and small packs are given up, and their live records written anew. That work
//! is limited to the size of the change, so a checkpoint never costs much more than the change.

use super::manifest::{Pack, size_of};
use super::revisions::RevisionsWriter;
use crate::mvcc::View;

/// A pack is small below this part of a full one.
const SMALL_PART: u64 = 4;
/// A pack of which less than this part is live is given up however little has changed.
const NEARLY_DEAD: u64 = 8;

/// Those of the `earlier` packs that a checkpoint of `view` should name, with the records that are
/// live in it. A full pack has `pack_bytes`.
///
/// Only revisions are compared. The caller must know that a pack is of the history of `view`, or
/// else [compare](super::PackReader::matches) its records.
#[must_use]
pub fn packs_worth_keeping(earlier: &[Pack], view: &View, pack_bytes: u64) -> Vec<Pack> {
    let (mut packs, new) = still_live(earlier, view);
    let live_size = |packs: &[Pack]| packs.iter().map(|pack| pack.live_size).sum::<u64>();
    let died = live_size(earlier).saturating_sub(live_size(&packs));
    let mut allowance = new + died;

    // A small pack is worth writing again only together with a neighbour. That of the last one is
    // the pack of the new records.
    let small = pack_bytes / SMALL_PART;
    let is_small = |index: usize| packs.get(index).is_none_or(|pack| pack.live_size < small);
    let can_merge = |index: usize| {
        is_small(index) && (is_small(index + 1) || index.checked_sub(1).is_some_and(is_small))
    };
    let is_sparse = |index: usize| 2 * packs[index].live_size < packs[index].size;
    let mut wasteful: Vec<_> =
        (0..packs.len()).filter(|index| is_sparse(*index) || can_merge(*index)).collect();
    wasteful.sort_by_key(|index| packs[*index].live_size);

    let mut is_kept = vec![true; packs.len()];
    for index in wasteful {
        let Pack { live_size, size, .. } = packs[index];
        if live_size <= allowance || NEARLY_DEAD * live_size < size {
            allowance = allowance.saturating_sub(live_size);
            is_kept[index] = false;
        }
    }

    let mut is_kept = is_kept.into_iter();
    packs.retain(|_| is_kept.next() == Some(true));
    packs
}

/// The `earlier` packs that have records of `view`, and the size of the records that none has.
fn still_live(earlier: &[Pack], view: &View) -> (Vec<Pack>, u64) {
    let mut records = view.records().peekable();
    let mut packs = Vec::new();
    let mut new = 0;

    'packs: for pack in earlier {
        while let Some(kv) = records.next_if(|kv| kv.at() < pack.live.first) {
            new += size_of(&kv);
        }

        let mut live = RevisionsWriter::default();
        let mut live_size = 0;
        for at in pack.live.iter() {
            // A compaction only takes records away, so a pack that lacks one is of another history.
            if records.peek().is_some_and(|kv| kv.at() < at) {
                continue 'packs;
            }
            if let Some(kv) = records.next_if(|kv| kv.at() == at) {
                live.push(at);
                live_size += size_of(&kv);
            }
        }
        let place = pack.place.clone();
        packs.extend(live.finish().map(|live| Pack { place, size: pack.size, live_size, live }));
    }
    (packs, new + records.map(|kv| size_of(&kv)).sum::<u64>())
}
