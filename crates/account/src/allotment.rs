//! To which backend an account has to move, and where a new one is put.

use std::collections::BTreeMap;

use crate::contents::Contents;
use crate::document::Document;
use crate::place::{DEFAULT, NEXT, Place, shown};
use crate::record::{Account, Phase};

/// An account counts as at least this, so that many new ones do not all go to one backend.
const LEAST_BYTES: u64 = 16 << 20;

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

/// The accounts that are elsewhere, and may have an old journal or an unfinished copy in the
/// backend of this [`shown`] name.
pub fn leftovers<'a>(
    contents: &'a Contents,
    backend: &'a str,
) -> impl Iterator<Item = &'a Account> {
    let has_leftover = move |account: &&Account| {
        let Place { backend: present, others, .. } = &account.place;
        shown(present) != backend && others.iter().any(|other| shown(other) == backend)
    };
    contents.accounts().map(|account| &**account).filter(has_leftover)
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
    use crate::place::Relocation;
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
}
