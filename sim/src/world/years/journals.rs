//! Sorts the objects of the backends into the entries that a journal needs, and the rest.
//!
//! A journal keeps its entries from the older of its two shared checkpoints on. An idle account
//! takes years to fill that span, so these entries grow for longer than a run lasts although they
//! are bounded. They are therefore counted against their bound, and only the rest must level off.

use std::collections::BTreeMap;
use std::path::Path;

use server::start::CHECKPOINT_ENTRIES;
use storage::checkpoint::slot_of;

use super::buckets::{Buckets, JOURNALS, SECOND};
use super::service::Finding;

/// A checkpoint becomes due after [`CHECKPOINT_ENTRIES`] at the latest. A journal spans two, and
/// what is appended until the next one has been shared.
const MOST_ENTRIES: u64 = 3 * CHECKPOINT_ENTRIES;

/// What a backend has of one store.
#[derive(Default)]
struct Journal {
    entries: Vec<u64>,
    /// The slots of the shared checkpoints.
    checkpoints: Vec<u64>,
    objects: u64,
}

impl Journal {
    /// Counts the object with this key, which is relative to the journal (see
    /// docs/internals/format.md).
    fn add(&mut self, key: &str) {
        self.objects += 1;
        let Some((partition, id)) = key.split_once('/') else { return };
        if partition.parse::<u64>().is_ok() {
            self.entries.extend(id.parse::<u64>());
        } else if let Some(name) = key.strip_prefix("objects/object.") {
            self.checkpoints.extend(slot_of(Path::new(name)).map(|slot| slot.0));
        }
    }

    /// The entries that follow the oldest checkpoint, or all until there are two checkpoints.
    fn needed_entries(&self) -> u64 {
        let oldest = self.checkpoints.iter().min().filter(|_| self.checkpoints.len() > 1);
        self.entries.iter().filter(|slot| Some(*slot) > oldest).count() as u64
    }
}

/// The journals of both backends, by their addresses.
fn all(buckets: &Buckets) -> BTreeMap<String, Journal> {
    let mut journals = BTreeMap::<String, Journal>::new();
    for bucket in [JOURNALS, SECOND] {
        for key in buckets.keys(bucket) {
            let (store, key) = key.split_once("/journal/").unwrap_or_default();
            journals.entry(format!("{bucket}/{store}")).or_default().add(key);
        }
    }
    journals
}

/// The number of all objects in the backends except the entries that their journals need.
pub(super) fn other_objects(buckets: &Buckets) -> u64 {
    all(buckets).values().map(|journal| journal.objects - journal.needed_entries()).sum()
}

/// Fails if a journal needs more entries than its checkpoints should ever leave.
pub(super) fn check_lengths(buckets: &Buckets) -> Result<(), Finding> {
    for (address, journal) in all(buckets) {
        let entries = journal.needed_entries();
        if entries > MOST_ENTRIES {
            return Err(format!("{address} has {entries} entries after its oldest checkpoint"));
        }
    }
    Ok(())
}
