//! The size of an account, as its footprint in the catalogue is to have it.

use std::sync::atomic::Ordering::Relaxed;

use account::{Footprint, Size};
use engine::Engine;

use crate::tables::residents::Entry;

/// Smaller changes of a size are not published.
const LEAST_BYTES: u64 = 1 << 20;

/// The size of an account at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Measurement {
    pub(crate) size: Size,
    data_memory: u64,
    client_memory: u64,
    /// What its data took when it was loaded.
    loaded_memory: u64,
}

impl Measurement {
    pub(crate) fn of(entry: &Entry, engine: &Engine) -> Self {
        Self {
            size: Size { bytes: engine.status().in_use_bytes, keys: engine.view().len() as u64 },
            data_memory: entry.budget.data_bytes(),
            client_memory: entry.budget.client_bytes(),
            loaded_memory: entry.loaded_memory.load(Relaxed),
        }
    }

    /// The keys count however few they are, because the account is listed with the published number
    /// after a crash of its host, and must not look empty then.
    pub(crate) fn differs_much_from(&self, known: &Footprint) -> bool {
        let Some(size) = known.size else { return true };
        differ(size.bytes, self.size.bytes, LEAST_BYTES)
            || differ(size.keys, self.size.keys, 1)
            || differ(known.data_memory, self.data_memory, LEAST_BYTES / 4)
            || differ(known.client_memory, self.client_memory, LEAST_BYTES)
    }

    pub(crate) fn put_into(&self, known: &Footprint) -> Footprint {
        Footprint {
            size: Some(self.size),
            data_memory: self.data_memory,
            client_memory: self.client_memory,
            first_memory: if known.size.is_some() {
                known.first_memory
            } else {
                self.loaded_memory
            },
            ..known.clone()
        }
    }
}

/// True if two figures differ by `least` and by an eighth.
pub(crate) fn differ(one: u64, other: u64, least: u64) -> bool {
    one.abs_diff(other) >= least.max(one.max(other) / 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_keys(keys: u64) -> Measurement {
        let size = Size { bytes: 30 * keys, keys };
        Measurement { size, data_memory: 0, client_memory: 0, loaded_memory: 0 }
    }

    #[test]
    fn a_few_keys_are_much_only_for_a_small_account() {
        let published = |keys| with_keys(keys).put_into(&Footprint::default());
        assert!(with_keys(2).differs_much_from(&published(0)));
        assert!(!with_keys(2).differs_much_from(&published(2)));
        assert!(!with_keys(1002).differs_much_from(&published(1000)));
    }
}
