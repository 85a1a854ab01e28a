//! In which backend each account is, where it is going, and where a new one is put.
//!
//! The catalogue has only the names of backends, and the hosts' settings have their addresses. So a
//! copy of the catalogue does not lead to the databases of the original.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::contents::Contents;
use crate::document::Document;
use crate::record::{Account, Phase};

/// The backend that has the catalogue.
pub const DEFAULT: &str = "default";
/// The target of a [`Relocation`], and the same as [`DEFAULT`] once that has ended. No operator can
/// give a backend this name.
pub const NEXT: &str = "(next)";

/// An account counts as at least this, so that many new ones do not all go to one backend.
const LEAST_BYTES: u64 = 16 << 20;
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
    fn at(backend: &str) -> Self {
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

/// The backend to which `account` has to move now, if any.
#[must_use]
pub fn destination<'a>(contents: &Contents, account: &'a Account) -> Option<&'a str> {
    let present = account.place.backend.as_str();
    let wanted = match account.document.backend.as_deref().unwrap_or(present) {
        DEFAULT if present == NEXT || contents.relocation().is_some() => NEXT,
        wanted => wanted,
    };

    // A deleted account can come back, so it must not stay in a backend that is given up.
    let may_move = match account.phase {
        Phase::Active => true,
        Phase::Deleted { .. } => wanted == NEXT,
        Phase::Filling | Phase::Erasing => false,
    };
    (may_move && wanted != present).then_some(wanted)
}

/// The accounts for which a relocation waits before it moves the catalogue.
pub fn awaited(contents: &Contents) -> impl Iterator<Item = &Account> {
    let is_awaited = |account: &&Account| {
        account.place.backend == DEFAULT || destination(contents, account) == Some(NEXT)
    };
    contents.accounts().map(|account| &**account).filter(is_awaited)
}

/// What the accounts of one backend take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occupancy {
    /// Their number.
    pub accounts: u64,
    /// What they count as against its capacity.
    pub bytes: u64,
}

/// The occupancy of each backend that has accounts, by its [`shown`] name.
#[must_use]
pub fn occupancy(contents: &Contents) -> BTreeMap<&str, Occupancy> {
    let mut all: BTreeMap<&str, Occupancy> = BTreeMap::new();
    for account in contents.accounts() {
        let size = contents.footprints.get(&account.id).and_then(|footprint| footprint.size);
        let of_backend = all.entry(shown(&account.place.backend)).or_default();
        of_backend.accounts += 1;
        of_backend.bytes += size.map_or(0, |size| size.bytes).max(LEAST_BYTES);
    }
    all
}

/// Chooses the backends of new accounts.
#[derive(Debug)]
pub struct Rooms {
    free: BTreeMap<String, u64>,
    is_relocating: bool,
}

impl Rooms {
    /// `capacities` has the backends that may take an account which names none.
    #[must_use]
    pub fn new(contents: &Contents, mut capacities: BTreeMap<String, u64>) -> Self {
        if !capacities.is_empty() {
            let taken = occupancy(contents);
            for (name, free) in &mut capacities {
                *free = free.saturating_sub(taken.get(name.as_str()).map_or(0, |it| it.bytes));
            }
        }
        Self { free: capacities, is_relocating: contents.relocation().is_some() }
    }

    /// The backend that `document` names, or else the one with the most room, or else the default.
    pub fn take(&mut self, document: &Document) -> Place {
        let roomiest = self.free.iter().filter(|(_, free)| **free >= LEAST_BYTES);
        let roomiest = roomiest.max_by_key(|(_, free)| **free).map(|(name, _)| name.clone());
        let backend = document.backend.clone().or(roomiest).unwrap_or_else(|| DEFAULT.to_owned());

        if let Some(free) = self.free.get_mut(&backend) {
            *free = free.saturating_sub(LEAST_BYTES);
        }
        Place::at(if backend == DEFAULT && self.is_relocating { NEXT } else { &backend })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Change, Service, authority};

    fn document(backend: Option<&str>) -> Document {
        Document { backend: backend.map(str::to_owned), ..Document::new("shop".parse().unwrap()) }
    }

    fn contents(is_relocating: bool) -> Contents {
        let relocation = is_relocating.then(|| Relocation { from: "a".into(), to: "b".into() });
        let service = Service { relocation, ..Service::new(authority::of_service().unwrap()) };
        let mut contents = Contents::default();
        contents.apply(&Change::Service(service));
        contents
    }

    #[test]
    fn an_account_goes_where_its_document_or_a_relocation_wants_it() {
        let deleted = Phase::Deleted { at: 0, erase_at: 0, waited: 0 };
        for (is_relocating, phase, wanted, present, expected) in [
            (false, Phase::Active, None, "east", None),
            (false, Phase::Active, Some("west"), "east", Some("west")),
            (false, Phase::Active, Some(DEFAULT), NEXT, None),
            (false, Phase::Filling, Some("west"), "east", None),
            (false, deleted.clone(), Some("west"), "east", None),
            (true, Phase::Active, None, "east", None),
            (true, Phase::Active, None, DEFAULT, Some(NEXT)),
            (true, Phase::Active, Some(DEFAULT), "east", Some(NEXT)),
            (true, Phase::Active, Some(DEFAULT), NEXT, None),
            (true, deleted, None, DEFAULT, Some(NEXT)),
        ] {
            let place = Place::at(present);
            let account = Account { phase, place, ..Account::new(document(wanted), 0) };
            assert_eq!(destination(&contents(is_relocating), &account), expected, "{account:?}");
        }
    }

    #[test]
    fn new_accounts_fill_the_backends_evenly_and_then_go_to_the_default() {
        let capacities = [("east", 3), ("west", 1)];
        let capacities = capacities.map(|(name, count)| (name.to_owned(), count * LEAST_BYTES));
        let mut rooms = Rooms::new(&contents(true), capacities.into());

        let chosen = [None, Some("east"), None, None, None].map(|it| rooms.take(&document(it)));
        assert_eq!(chosen.map(|place| place.backend), ["east", "east", "west", "east", NEXT]);
    }

    #[test]
    fn the_end_of_a_relocation_leaves_no_trace_of_it() {
        let mut place = Place::default();
        place.others.insert("east".into());
        place.arrive(NEXT);
        place.settle();
        assert_eq!(Vec::from_iter(place.all()), [DEFAULT, "east"]);
    }
}
