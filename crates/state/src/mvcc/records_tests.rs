//! Selections are read in turns and in bounded memory, with few reads of values.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::allowance::Allowance;
use crate::ids::{LeaseId, Revision};
use crate::range::{KeyRange, RangeQuery, Sort, SortOrder, SortTarget};
use crate::selection::Selection;

/// A value file in memory that counts its reads.
struct CountingFile {
    values: Vec<u8>,
    reads: AtomicUsize,
}

impl ValueFile for CountingFile {
    fn id(&self) -> u64 {
        1
    }

    fn read(&self, offset: u32, len: u32) -> Result<Vec<u8>, ValueReadError> {
        self.reads.fetch_add(1, Relaxed);
        Ok(self.values[offset as usize..][..len as usize].to_vec())
    }

    fn prefetch(&self, _: Range<u32>) {}

    fn repair(&self, _: u32, _: &[u8]) -> std::io::Result<()> {
        unreachable!("no value is damaged")
    }
}

/// A store with a key for each value, in their order.
fn store_of(values: &[Vec<u8>]) -> Mvcc {
    let mut mvcc = Mvcc::new();
    for (number, value) in values.iter().enumerate().rev() {
        mvcc.put(&(number as u32).to_be_bytes(), value, LeaseId::NONE);
        mvcc.commit();
    }
    mvcc
}

fn move_to_file(mvcc: &mut Mvcc) -> Arc<CountingFile> {
    let mut layout = Layout(mvcc);
    let moved = layout.begin_move(0..layout.segments().len());
    let mut values = Vec::new();
    let Ok(table) = moved.write(|value| {
        let offset = values.len() as u32;
        values.extend_from_slice(&value.read());
        Ok::<_, !>(offset)
    });
    let file = Arc::new(CountingFile { values, reads: AtomicUsize::new(0) });
    layout.finish_move(&moved, Some(KeyTable::decode(&table, file.clone()).unwrap()));
    file
}

fn by_value(order: SortOrder, limit: i64) -> RangeQuery {
    let sort = Sort { order, target: SortTarget::Value };
    RangeQuery { range: KeyRange::everything(), sort, limit, ..RangeQuery::default() }
}

/// The numbers of the keys. Each turn takes the next of `views`.
fn numbers(records: &mut Records, views: &[View], work: usize) -> Vec<usize> {
    let mut numbers = Vec::new();
    for view in views.iter().cycle().take(1_000_000) {
        let visited = records.visit(view, Values::Skipped, &mut Turn::of(work), |kv, _| {
            numbers.push(u32::from_be_bytes(kv.key.try_into().unwrap()) as usize);
            Ok::<_, Pause>(())
        });
        if visited.is_ok() {
            return numbers;
        }
    }
    panic!("the turns make no progress");
}

proptest! {
    #[test]
    fn a_sort_gives_the_same_with_any_memory_and_any_turns(
        values in vec(vec(0u8..2, 0..24), 1..60),
        descends in any::<bool>(),
        limit in 0i64..40,
        memory in 0usize..4000,
        work in 1usize..50,
    ) {
        let mut expected: Vec<usize> = (0..values.len()).collect();
        expected.sort_by(|one, other| {
            let order = values[*one].cmp(&values[*other]);
            if descends { order.reverse() } else { order }
        });
        expected.truncate(if limit == 0 { usize::MAX } else { limit as usize });

        let mut mvcc = store_of(&values);
        let in_memory = mvcc.view();
        move_to_file(&mut mvcc);
        let views = [in_memory.clone(), in_memory, mvcc.view()];

        let order = if descends { SortOrder::Descend } else { SortOrder::Ascend };
        let allowance = Allowance::new(memory);
        let selection = Selection::range(by_value(order, limit), mvcc.revision());
        let mut records = Records::twice(selection, allowance.clone());
        prop_assert_eq!(&numbers(&mut records, &views[..1], work), &expected);
        let totals = records.totals(&views[0], &mut Turn::endless()).unwrap();
        let count = values.len() as i64;
        prop_assert_eq!(totals, Totals { more: expected.len() < values.len(), count });

        records.rewind();
        prop_assert_eq!(numbers(&mut records, &views, work), expected);
        drop(records);
        prop_assert_eq!(allowance.left(), memory);
    }
}

#[test]
fn a_sort_reads_each_value_about_once() {
    const KEYS: usize = 2000;
    let scattered = |number: usize| number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
    let shared_prefix = (0..KEYS).map(|number| [&[7; 100][..], &scattered(number)].concat());
    let equal = vec![vec![7; 100]; KEYS];

    for (values, limit) in
        [(shared_prefix.clone().collect(), 1), (shared_prefix.collect(), 0), (equal, 0)]
    {
        let mut mvcc = store_of(&values);
        let file = move_to_file(&mut mvcc);
        let selection = Selection::range(by_value(SortOrder::Descend, limit), mvcc.revision());
        let mut records = Records::new(selection, Allowance::unlimited());
        assert!(!numbers(&mut records, &[mvcc.view()], usize::MAX).is_empty());

        let reads = file.reads.load(Relaxed);
        assert!((KEYS..KEYS * 11 / 10).contains(&reads), "{reads} reads with the limit {limit}");
    }
}

#[test]
fn an_inline_turn_ends_whatever_the_request_and_never_waits_for_the_disk() {
    let mut mvcc = store_of(&vec![vec![7; 20]; 3000]);
    let early = mvcc.revision();
    for _ in 0..3000 {
        mvcc.put(&[0; 4], b"again", LeaseId::NONE);
        mvcc.commit();
    }
    let file = move_to_file(&mut mvcc);
    let view = mvcc.view();

    let everything = RangeQuery { range: KeyRange::everything(), ..RangeQuery::default() };
    let none_passes = RangeQuery { max_mod_revision: Revision(1), ..everything.clone() };
    let many_versions =
        RangeQuery { range: KeyRange::point(vec![0; 4].into()), ..everything.clone() };
    for selection in [
        Selection::range(everything, view.revision()),
        Selection::range(none_passes, view.revision()),
        Selection::range(many_versions, early),
        Selection::range(by_value(SortOrder::Ascend, 1), view.revision()),
        Selection::Leased { lease: LeaseId(1), revision: early },
    ] {
        let mut records = Records::new(selection.clone(), Allowance::unlimited());
        let visited = records.visit(&view, Values::Skipped, &mut Turn::inline(), |_, _| Ok(()));
        assert_eq!(visited, Err(Pause::TurnOver), "{selection:?}");
    }
    assert_eq!(file.reads.load(Relaxed), 0);
}

#[test]
fn a_page_is_not_changed_by_later_writes_and_compactions() {
    let mut mvcc = store_of(&vec![vec![7; 200]; 50]);
    let everything = RangeQuery { range: KeyRange::everything(), ..RangeQuery::default() };
    let page = mvcc.view().range(&everything).unwrap();

    mvcc.delete_range(&KeyRange::everything(), |_| {});
    let deleted = mvcc.commit();
    mvcc.compact(deleted).unwrap();
    while mvcc.maintain(usize::MAX) {}
    assert_eq!(page.iter().filter(|kv| kv.value == &[7; 200]).count(), 50);
}

#[test]
fn a_compaction_counts_the_deletions_that_it_keeps_and_visits_them_once() {
    let mut mvcc = store_of(&vec![vec![7; 200]; 1000]);
    mvcc.delete_range(&KeyRange::everything(), |_| {});
    let deleted = mvcc.commit();
    let segments = Layout(&mut mvcc).segments().len();

    mvcc.compact(deleted).unwrap();
    let steps = std::iter::from_fn(|| mvcc.maintain(100).then_some(())).count();
    assert!(steps <= 2000 / 100 + segments, "{steps} steps for {segments} segments");
    let sizes = mvcc.sizes();
    assert_eq!(sizes.kept_deletions, sizes.in_use + sizes.keys);

    mvcc.put(b"key", b"", LeaseId::NONE);
    let later = mvcc.commit();
    mvcc.compact(later).unwrap();
    while mvcc.maintain(100) {}
    assert_eq!(mvcc.sizes().kept_deletions, 0);
    assert!(mvcc.sizes().in_use < 100);
}
