//! Measures the keys under each prefix with a bounded number of reads. The index counts a range
//! without visiting it, so key counts are exact; the bytes of a large range are sampled.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;

use bytes::Bytes;
use state::{KeyRange, View};

/// Children that are visited one by one. After them the scan skips ahead, and is certain to find
/// only those with at least `1 / SKIPPING_STEPS` of the keys.
const EXACT_STEPS: usize = 128;
const SKIPPING_STEPS: usize = 64;
/// Records read to estimate the bytes of one child, and of the keys outside all children.
const CHILD_SAMPLES: usize = 16;
const REST_SAMPLES: usize = 256;
/// Limits of [`largest`].
const MAX_READS: usize = 16_000;
pub(super) const MAX_PREFIXES: usize = 256;
const MAX_CHILDREN: usize = 32;
const MAX_PREFIX_BYTES: usize = 256;

/// The size of a set of keys, without their history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The exact number of keys.
    pub keys: u64,
    /// The length of the keys and their newest values.
    pub bytes: u64,
    /// `bytes` was extrapolated from a sample.
    pub estimated: bool,
}

/// The keys under one prefix, divided at the next `/`.
#[derive(Clone, Debug, Default)]
pub struct Breakdown {
    /// All keys under the prefix, including those outside `children`.
    pub total: Size,
    /// Longer prefixes, largest first. Small ones are omitted if there are many.
    pub children: Vec<(Vec<u8>, Size)>,
    /// The number of records read.
    pub reads: usize,
}

/// Divides the keys under `prefix`. Reads about 3,500 records at most, and no values.
#[must_use]
pub fn breakdown(view: &View, prefix: &[u8]) -> Breakdown {
    let all = ranks(view, prefix);
    let mut result = Breakdown::default();
    let mut gaps = Vec::new();
    let mut next = all.start;
    let mut covered = all.start;
    let mut steps = 0;
    while next < all.end
        && let Some(record) = view.nth(next)
    {
        steps += 1;
        next += if steps < EXACT_STEPS { 1 } else { all.len().div_ceil(SKIPPING_STEPS) };
        let Some(child) = child_of(prefix, record.key) else { continue };
        let range = ranks(view, child);
        gaps.push(covered..range.start);
        (next, covered) = (next.max(range.end), range.end);
        let size = result.measure(view, &[range], CHILD_SAMPLES);
        result.children.push((child.to_vec(), size));
    }
    gaps.push(covered..all.end);
    result.measure(view, &gaps, REST_SAMPLES);
    result.reads += steps;
    result.children.sort_by_key(|(_, size)| Reverse(size.bytes));
    result
}

impl Breakdown {
    /// Measures the keys with these ranks and adds them to the total.
    fn measure(&mut self, view: &View, ranges: &[Range<usize>], max_samples: usize) -> Size {
        let keys: usize = ranges.iter().map(Range::len).sum();
        let samples = keys.min(max_samples);
        let mut sampled = 0;
        for sample in 0..samples {
            let stratum = sample * keys / samples..(sample + 1) * keys / samples;
            // A fixed stride could keep hitting one kind of key in a repeating pattern.
            let offset = crc32c::crc32c(&sample.to_le_bytes()) as usize % stratum.len();
            let rank = ranges.iter().cloned().flatten().nth(stratum.start + offset);
            let record = rank.and_then(|rank| view.nth(rank));
            sampled += record.map_or(0, |record| record.key.len() + record.value.len()) as u64;
        }
        let bytes = sampled.saturating_mul(keys as u64) / samples.max(1) as u64;
        let size = Size { keys: keys as u64, bytes, estimated: samples < keys };
        self.total.keys += size.keys;
        self.total.bytes += size.bytes;
        self.total.estimated |= size.estimated;
        self.reads += samples;
        size
    }
}

/// Finds the largest prefixes of any depth by dividing the largest undivided one, up to the limits.
pub(super) fn largest(view: &View) -> BTreeMap<Vec<u8>, Size> {
    let mut found: BTreeMap<Vec<u8>, Size> = BTreeMap::new();
    let mut undivided = BinaryHeap::from([(0, Vec::new())]);
    let mut reads = 0;
    while reads < MAX_READS
        && let Some((estimate, prefix)) = undivided.pop()
    {
        let parts = breakdown(view, &prefix);
        reads += parts.reads;
        // The new total rests on more samples than the estimate that the ancestors include.
        for (_, size) in found.iter_mut().filter(|(ancestor, _)| prefix.starts_with(ancestor)) {
            size.bytes = (size.bytes + parts.total.bytes).saturating_sub(estimate);
        }
        found.insert(prefix, parts.total);
        let room = MAX_CHILDREN.min(MAX_PREFIXES - found.len());
        for (child, size) in parts.children.into_iter().take(room) {
            undivided.push((size.bytes, child.clone()));
            found.insert(child, size);
        }
    }
    found
}

/// The start of `key` up to and including the first `/` after `prefix`.
fn child_of<'a>(prefix: &[u8], key: &'a [u8]) -> Option<&'a [u8]> {
    let slash = (prefix.len()..key.len().min(MAX_PREFIX_BYTES)).find(|at| key[*at] == b'/')?;
    Some(&key[..=slash])
}

/// The positions of the keys under `prefix` in the order of all keys.
fn ranks(view: &View, prefix: &[u8]) -> Range<usize> {
    let rank = |key: Vec<u8>| {
        let from_key = KeyRange { key: Bytes::from(key), ..KeyRange::everything() };
        let count = view.count(&from_key, view.revision()).unwrap_or(0);
        view.len() - usize::try_from(count).unwrap_or(0)
    };
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX);
    let end = last.map(|last| [&prefix[..last], &[prefix[last] + 1]].concat());
    rank(prefix.to_vec())..end.map_or(view.len(), rank)
}
