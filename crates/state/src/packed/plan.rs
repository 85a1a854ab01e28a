//! Chooses the packs of an earlier checkpoint that the next one names again. Reads no value.
//!
//! A pack that is kept costs no upload, but its dead records take space, and each pack is one more
//! object. So sparse and small packs are given up, and their live records written anew. That work
//! is limited to the size of the lasting change, which leaves out history that comes and goes. So a
//! checkpoint never costs much more than the change.

use std::ops::Range;

use super::manifest::{Pack, size_of};
use super::revisions::RevisionsWriter;
use crate::mvcc::{KvRef, View};

/// A pack is small below this part of a full one.
const SMALL_PART: u64 = 4;
/// A pack of which less than this part is live is given up however little has changed.
const NEARLY_DEAD: u64 = 8;
/// This part of the store, or these bytes, may be written anew however little has changed.
const ALWAYS_ALLOWED_PART: u64 = 100;
const ALWAYS_ALLOWED: u64 = 64 << 10;

/// Those of the `earlier` packs that a checkpoint of `view` should name, with the records that are
/// live in it. A full pack has `pack_bytes`.
///
/// Only revisions are compared. The caller must know that a pack is of the history of `view`, or
/// else [compare](super::PackReader::matches) its records.
#[must_use]
pub fn packs_worth_keeping(earlier: &[Pack], view: &View, pack_bytes: u64) -> Vec<Pack> {
    let (mut packs, change) = still_live(earlier, view);
    let store: u64 = packs.iter().map(|pack| pack.live_size).sum();
    let mut allowance = change.max(store / ALWAYS_ALLOWED_PART).max(ALWAYS_ALLOWED);

    // A small pack is worth writing again only together with the next. For the last one, that is
    // the pack of the new records.
    let is_small =
        |index: usize| packs.get(index).is_none_or(|it| it.live_size < pack_bytes / SMALL_PART);
    let mut wasteful: Vec<Range<usize>> = Vec::new();
    for (index, pack) in packs.iter().enumerate() {
        if 2 * pack.live_size < pack.size {
            wasteful.push(index..index + 1);
        } else if is_small(index) && is_small(index + 1) {
            wasteful.push(index..packs.len().min(index + 2));
        }
    }

    // What it still costs to give each pack up.
    let mut costs: Vec<u64> = packs.iter().map(|pack| pack.live_size).collect();
    wasteful.sort_by_key(|run| costs[run.clone()].iter().sum::<u64>());
    for run in wasteful {
        if let Some(left) = allowance.checked_sub(costs[run.clone()].iter().sum()) {
            allowance = left;
            costs[run].fill(0);
        }
    }

    let mut costs = costs.into_iter();
    packs.retain(|_| costs.next() != Some(0));
    packs
}

/// The `earlier` packs that are not nearly dead in `view`, and the size of the lasting change: what
/// has died in those packs, and what they lack of the records that have outlived a compaction.
fn still_live(earlier: &[Pack], view: &View) -> (Vec<Pack>, u64) {
    let lasting = |kv: &KvRef<'_>| {
        if kv.mod_revision <= view.compact_revision() { size_of(kv) } else { 0 }
    };
    let mut records = view.records().peekable();
    let mut packs = Vec::new();
    let mut change = 0;

    'packs: for pack in earlier {
        while let Some(kv) = records.next_if(|kv| kv.at() < pack.live.first) {
            change += lasting(&kv);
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

        if let Some(live) = live.finish().filter(|_| NEARLY_DEAD * live_size >= pack.size) {
            change += pack.live_size.saturating_sub(live_size);
            packs.push(Pack { place: pack.place.clone(), size: pack.size, live_size, live });
        }
    }
    (packs, change + records.map(|kv| lasting(&kv)).sum::<u64>())
}
