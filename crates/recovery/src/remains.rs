//! What is left of a store, and the one choice of the state that it goes on with. No I/O but to
//! read values.
//!
//! The states of its [places](Origin) cannot be merged, because two of them may have given the same
//! revisions to different writes. So one is kept, and a new timeline begins above all of them.

use std::collections::BTreeMap;

use backup::Heritage;
use serde::Serialize;
use state::{Checkpoint, KvRef, Revision, State, Timestamp, View};

use crate::difference::{Difference, Rest};
use crate::plan::{Content, Source};

/// A place that has a state of the store. Of two with the same state, the later one here is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Origin {
    /// The archive.
    Archive,
    /// A shared checkpoint of entries that the journal beside it lacks.
    Checkpoint,
    /// What a member's data directory has beside a journal that is lost, damaged or behind.
    Member,
    /// The journal as it is.
    Journal,
}

/// How far a state reaches. A change of users or leases takes no revision, so of two states with
/// the same one, that with the later entry has more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Extent {
    /// The newest revision.
    pub revision: Revision,
    /// The time of the last entry.
    pub clock: Timestamp,
}

impl Extent {
    /// That of `state`.
    #[must_use]
    pub fn of(state: &Checkpoint) -> Self {
        Self { revision: state.view().revision(), clock: state.clock() }
    }
}

/// What one state has that another lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// These revisions, and those between them.
    Revisions {
        /// The first that only this state has.
        first: Revision,
        /// Its newest.
        last: Revision,
    },
    /// Its version of so many keys. A compaction hides the revision at which the states part.
    Keys(u64),
    /// Changes to users, roles or authentication.
    Access,
}

/// A state that can be kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Where it is.
    pub origin: Origin,
    /// How far it reaches.
    pub extent: Extent,
    /// The number of its keys.
    pub keys: usize,
    /// What the other places have that it lacks.
    pub losses: Vec<(Origin, Loss)>,
    /// The archive's newest timeline is known to have gone through this state.
    pub is_archived: bool,
}

impl Candidate {
    /// True if `other` counts as an old copy of this state only because a compaction hides where
    /// the two part. It may then have writes that this one lacks.
    #[must_use]
    pub fn may_lack_writes_of(&self, other: &Self) -> bool {
        let is_hidden = |lost: &_| matches!(lost, &(of, Loss::Keys(_)) if of == self.origin);
        !other.is_archived
            && other.losses.iter().any(is_hidden)
            && self.losses.iter().all(|(of, _)| *of != other.origin)
    }
}

/// The states that are left of one store.
#[derive(Default)]
pub struct Remains {
    /// The state at the end of the journal.
    pub journal: Option<Checkpoint>,
    /// The state in a member's directory.
    pub member: Option<State>,
    /// The state of a shared checkpoint beyond the end of the journal.
    pub checkpoint: Option<State>,
    /// A state of the archive.
    pub archive: Option<State>,
    /// The journal is known to lack entries of the others, whatever their revisions are.
    pub is_journal_behind: bool,
    /// What the archive has shown of the state of a place. True: its newest timeline has gone
    /// through that state. False: no timeline has had the state, so it has writes of its own.
    pub is_archived: BTreeMap<Origin, bool>,
    /// Clients may have seen revisions up to this one, which none of the states need show.
    pub highest: Revision,
    /// Lets the store go on in its archive.
    pub heritage: Option<Heritage>,
}

impl Remains {
    fn states(&self) -> Vec<(Origin, Checkpoint)> {
        let places = [
            (Origin::Journal, self.journal.clone()),
            (Origin::Member, self.member.as_ref().map(State::checkpoint)),
            (Origin::Checkpoint, self.checkpoint.as_ref().map(State::checkpoint)),
            (Origin::Archive, self.archive.as_ref().map(State::checkpoint)),
        ];
        places.into_iter().filter_map(|(origin, state)| Some((origin, state?))).collect()
    }

    /// The state of `origin`, if that place has one.
    #[must_use]
    pub fn state(&self, origin: Origin) -> Option<Checkpoint> {
        self.states().into_iter().find(|(place, _)| *place == origin).map(|(_, state)| state)
    }

    /// The place whose state reaches furthest.
    #[must_use]
    pub fn newest(&self) -> Option<Origin> {
        let extents = self.states().into_iter().map(|(origin, it)| (Extent::of(&it), origin));
        extents.max().map(|(_, origin)| origin)
    }

    /// True if the archive's state has other users, roles or authentication than the journal's.
    #[must_use]
    pub fn differ_in_access(&self) -> bool {
        let both = self.journal.as_ref().zip(self.archive.as_ref().map(State::checkpoint));
        both.is_some_and(|(own, other)| Rest::between(own, &other, other.auth()).changes_access())
    }

    /// All states, each with what keeping it would lose. Reads values, so it may block for long.
    #[must_use]
    pub fn candidates(&self) -> Vec<Candidate> {
        let states = self.states();
        let candidate = |(origin, state): &(Origin, Checkpoint)| Candidate {
            origin: *origin,
            extent: Extent::of(state),
            keys: state.view().len(),
            losses: self.losses(&states, *origin, state),
            is_archived: self.is_archived.get(origin) == Some(&true),
        };
        states.iter().map(candidate).collect()
    }

    fn losses(
        &self,
        states: &[(Origin, Checkpoint)],
        origin: Origin,
        kept: &Checkpoint,
    ) -> Vec<(Origin, Loss)> {
        let is_behind = origin == Origin::Journal && self.is_journal_behind;
        let others = states.iter().filter(|(other, _)| *other != origin);
        let lost = |(other, state): &(Origin, Checkpoint)| {
            let has_own_entries = is_behind || self.is_archived.get(other) == Some(&false);
            Some((*other, loss(kept, state, has_own_entries)?))
        };
        others.filter_map(lost).collect()
    }

    /// The source that keeps the state of `origin`; `None` if that place has none.
    #[must_use]
    pub fn choose(self, origin: Origin) -> Option<Source> {
        let states = self.states();
        let losses = self.losses(&states, origin, &self.state(origin)?);
        let loses_from = |place: Origin| losses.iter().any(|(other, _)| *other == place);

        // The plan is told of the journal's state by its target.
        let given_up = states.iter().filter(|(it, _)| *it != Origin::Journal && loses_from(*it));
        let revisions = states.iter().map(|(_, state)| state.view().revision());
        Some(Source {
            content: match origin {
                Origin::Journal => Content::OfTarget,
                Origin::Member => Content::Whole(self.member?),
                Origin::Checkpoint => Content::Whole(self.checkpoint?),
                Origin::Archive => Content::Whole(self.archive?),
            },
            highest: revisions.fold(self.highest, Revision::max),
            heritage: self.heritage,
            given_up: given_up.map(|(_, state)| state.clone()).collect(),
            continues_target: !loses_from(Origin::Journal),
        })
    }
}

/// What `other` has that `kept` lacks. `has_own_entries` says that it is no mere old copy.
fn loss(kept: &Checkpoint, other: &Checkpoint, has_own_entries: bool) -> Option<Loss> {
    let last = other.view().revision();
    let is_later = has_own_entries || other.clock() > kept.clock();
    match common(kept.view(), other.view()) {
        Some(common) if common < last => {
            return Some(Loss::Revisions { first: common.next(), last });
        }
        Some(_) => {}
        // Nothing shows a fork, and an old copy looks just so.
        None if !is_later && last <= kept.view().revision() => {}
        None => match Difference::between(kept, other).total.sum() {
            0 => {}
            keys => return Some(Loss::Keys(keys)),
        },
    }
    (is_later && Rest::between(kept, other, other.auth()).changes_access()).then_some(Loss::Access)
}

/// The newest revision up to which both have the same events.
///
/// What a compaction has removed cannot be compared, and the histories may part there. So after a
/// compaction, the answer needs at least one revision that both have.
pub(crate) fn common(one: &View, other: &View) -> Option<Revision> {
    let compacted = one.compact_revision().max(other.compact_revision()).max(Revision::FIRST);
    let mut ours = one.events(compacted.next()).ok()?;
    let mut theirs = other.events(compacted.next()).ok()?;

    let mut last_same = compacted;
    let common = loop {
        match (ours.next(), theirs.next()) {
            (Some(our), Some(their)) if is_same_event(&our, &their) => last_same = our.mod_revision,
            // If either has a further event of the same revision, the histories part within it.
            (our, their) => {
                let parts = our.iter().chain(&their).any(|event| event.mod_revision == last_same);
                break Revision(last_same.0 - i64::from(parts));
            }
        }
    };
    (common > compacted || compacted == Revision::FIRST).then_some(common)
}

/// A damaged value must not pass for a fork, so its length stands for it.
fn is_same_event(our: &KvRef<'_>, their: &KvRef<'_>) -> bool {
    let differ = || matches!((our.read_value(), their.read_value()), (Ok(a), Ok(b)) if a != b);
    (our.at(), our.key, our.value.len(), our.tombstone)
        == (their.at(), their.key, their.value.len(), their.tombstone)
        && !differ()
}
