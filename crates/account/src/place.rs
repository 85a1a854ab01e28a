//! In which backend an account is, and has been.
//!
//! The catalogue has the names of backends, and hosts take the addresses from their settings. So a
//! copy of the catalogue does not lead to the databases of the original.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The backend that has the catalogue.
pub const DEFAULT: &str = "default";
/// The target of a [`Relocation`], and the same as [`DEFAULT`] once that has ended. No operator can
/// give a backend this name.
pub const NEXT: &str = "(next)";

/// Every host keeps every account's record in memory.
const MAX_STAYS: usize = 16;

/// The backends that have something of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// That with its journal. A move is recorded after its seal, which leads members on meanwhile.
    pub backend: String,
    /// Those that it has left, or has begun to move to. They are noted before anything is written
    /// there, so that an erasure finds every copy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub others: BTreeSet<String>,
    /// Its latest stays before this one, in their order. Its service record needs them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stays: Vec<Stay>,
}

/// A time that an account has spent in another backend.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stay {
    /// The [`shown`] name.
    pub backend: String,
    /// When it left, in Unix seconds.
    pub until: u64,
}

/// The database or bucket of a named backend.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    /// A random text, which the database has too.
    pub id: String,
    /// The addresses that are known to lead to it, the newest last. A copy has the id too, so hosts
    /// use it at no other. They only compare these, and never connect to one.
    pub addresses: Vec<String>,
}

/// The move of the default backend: first of its accounts, and then of the catalogue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relocation {
    /// Where the catalogue was when it began. A catalogue that is elsewhere has either arrived, or
    /// is a copy, whose hosts must not go on with the move.
    pub from: String,
    /// The target, as `--journal` would name it.
    pub to: String,
}

impl Default for Place {
    fn default() -> Self {
        Self::at(DEFAULT)
    }
}

impl Place {
    pub(crate) fn at(backend: &str) -> Self {
        Self { backend: backend.to_owned(), others: BTreeSet::new(), stays: Vec::new() }
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// All of them, the one with the journal first.
    pub fn all(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.backend).chain(&self.others)
    }

    /// Notes that the journal is in `backend` now.
    pub fn arrive(&mut self, backend: &str) {
        self.others.insert(std::mem::replace(&mut self.backend, backend.to_owned()));
        self.others.remove(backend);
    }

    /// Notes that the account has left `former` at the time `until`, if it has.
    pub fn note_stay(&mut self, former: &str, until: u64) {
        if shown(former) != shown(&self.backend) {
            self.stays.push(Stay { backend: shown(former).to_owned(), until });
            self.stays.drain(..self.stays.len().saturating_sub(MAX_STAYS));
        }
    }

    /// Forgets a relocation that has ended. The backend that was left is no longer the service's.
    pub fn settle(&mut self) {
        if self.others.remove(NEXT) {
            self.others.insert(DEFAULT.to_owned());
        }
        if self.backend == NEXT {
            self.arrive(DEFAULT);
            self.others.remove(NEXT);
        }
    }
}

/// The name of a backend as operators know it.
#[must_use]
pub fn shown(backend: &str) -> &str {
    if backend == NEXT { DEFAULT } else { backend }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_relocation_leaves_no_trace_of_it() {
        let mut place = Place::default();
        place.others.insert("east".into());
        place.arrive(NEXT);
        place.settle();
        assert_eq!(Vec::from_iter(place.all()), [DEFAULT, "east"]);
    }
}
