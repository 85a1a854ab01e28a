//! Decides what `meridian recover` proposes. No I/O: the table in the tests shows all cases.
//!
//! It proposes a state only if that lacks nothing which another place is known to have, and if
//! nothing suggests that the settings name the wrong place. All else is left to a person.

use state::Revision;

use crate::remains::{Candidate, Origin};

/// What an examination has found.
#[derive(Clone, Debug)]
pub struct Facts {
    /// The journal is in a database or a bucket.
    pub is_shared: bool,
    /// The store has more members than this one.
    pub has_other_members: bool,
    /// The state of the journal.
    pub journal: Journal,
    /// The state of the data directory, if the journal is not in it.
    pub member: Member,
    /// The state of the archive.
    pub archive: Archive,
    /// The states that can be kept. They are read only if the store needs one.
    pub candidates: Vec<Candidate>,
}

/// The state of a journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Journal {
    /// The journal can be read to its end, at this revision.
    Intact(Revision),
    /// It ends at this revision, and a checkpoint beside it shows that it had more entries.
    Torn(Revision),
    /// It is gone or empty, or a restore into it was interrupted.
    Missing,
    /// It cannot be read to its end, for these reasons.
    Damaged(Vec<String>),
    /// Only a checkpoint of a file journal is damaged, which a start replaces from the archive.
    DamagedCheckpoint(Vec<String>),
    /// Only some values of a file journal are damaged.
    DamagedValues {
        /// The store's revision.
        revision: Revision,
        /// The newest revision of a damaged value.
        newest: Revision,
    },
    /// It holds another store than the data directory belongs to.
    OfOtherStore {
        /// That store's revision.
        revision: Revision,
        /// That store was restored from this one's archive.
        is_successor: bool,
    },
}

/// What the data directory of a shared journal's member has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Member {
    /// Nothing that the journal lacks.
    Covered,
    /// Entries or a saved state from before the last recovery, which no start uses.
    Former,
    /// Entries that the journal lacks, and the state after the last of them.
    Saved,
    /// It has applied such entries, and stopped without saving its last state.
    Unsaved,
}

/// The state of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Archive {
    /// The settings name none.
    NotGiven,
    /// It cannot be read, for this reason.
    Unreadable(String),
    /// It has no backup.
    Empty,
    /// The archive reaches this revision, and nothing shows that the journal lacks its entries.
    Covered(Revision),
    /// It has entries that the journal lacks.
    Ahead,
    /// The same, but another store has written them: a restored one, a copy, or a stranger.
    AheadByOther,
    /// It has the backups of another store, which has not got as far as this one.
    OfOther,
}

/// What is to be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposal {
    /// Nothing: the store is healthy.
    Leave,
    /// The server mends its files from the archive when it starts, and loses nothing.
    Start,
    /// The store goes on with the state of this place.
    Keep(Origin),
    /// A person has to choose among the candidates.
    Choose(Doubt),
    /// The archive may have the latest writes, and cannot be read.
    AwaitArchive,
    /// The place that the operator has chosen has no state.
    Unavailable(Origin),
    /// No place has a state.
    NothingLeft,
}

/// The reason why only a person can choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// Every choice loses something.
    Fork,
    /// The shared journal cannot be read, so it is not known what erasing it loses.
    UnreadableJournal,
    /// The journal and the data directory are of different stores.
    OtherStore,
    /// This member has not saved the entries that the journal lacks, and another may have.
    OtherMember,
    /// The archive's latest writes may be those of a drill or a stranger.
    OtherWriter,
}

impl Facts {
    /// True if the journal is whole, and is not known to be behind the member or the archive.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        matches!(self.journal, Journal::Intact(_))
            && matches!(self.member, Member::Covered | Member::Former)
            && !matches!(self.archive, Archive::Ahead | Archive::AheadByOther)
    }

    /// The state of `origin`, if it has one.
    #[must_use]
    pub fn candidate(&self, origin: Origin) -> Option<&Candidate> {
        self.candidates.iter().find(|it| it.origin == origin)
    }

    /// Decides. `chosen` is the place that the operator has named.
    #[must_use]
    pub fn propose(&self, chosen: Option<Origin>) -> Proposal {
        if self.is_healthy() {
            return Proposal::Leave;
        }
        if let Some(origin) = chosen {
            let is_there = self.candidate(origin).is_some();
            return if is_there { Proposal::Keep(origin) } else { Proposal::Unavailable(origin) };
        }
        if matches!(self.archive, Archive::Unreadable(_)) {
            return Proposal::AwaitArchive;
        }
        if self.candidates.is_empty() {
            return Proposal::NothingLeft;
        }

        let archived = self.candidate(Origin::Archive).map(|it| it.extent.revision);
        let lossless = self.lossless();
        let may_be_elsewhere = self.member == Member::Unsaved && self.has_other_members;
        match self.journal {
            Journal::OfOtherStore { is_successor, .. } => {
                let is_same = is_successor || self.candidate(Origin::Member).is_some();
                match lossless {
                    Some(Origin::Journal) if is_same => Proposal::Keep(Origin::Journal),
                    _ => Proposal::Choose(Doubt::OtherStore),
                }
            }
            _ if self.archive == Archive::AheadByOther => Proposal::Choose(Doubt::OtherWriter),
            Journal::Damaged(_) if self.is_shared => Proposal::Choose(Doubt::UnreadableJournal),
            Journal::DamagedCheckpoint(_) if archived.is_some() => Proposal::Start,
            Journal::DamagedValues { revision, newest } => match archived {
                None => Proposal::Keep(Origin::Journal),
                Some(archived) if archived >= revision => Proposal::Keep(Origin::Archive),
                Some(archived) if archived >= newest => Proposal::Start,
                Some(_) => Proposal::Choose(Doubt::Fork),
            },
            _ if may_be_elsewhere && lossless.is_some_and(|it| it != Origin::Archive) => {
                Proposal::Choose(Doubt::OtherMember)
            }
            _ => lossless.map_or(Proposal::Choose(Doubt::Fork), Proposal::Keep),
        }
    }

    /// The best of the states that lack nothing. A shared journal comes first, because members may
    /// still write to it.
    fn lossless(&self) -> Option<Origin> {
        let rank = |it: &&Candidate| (self.is_shared && it.origin == Origin::Journal, it.extent);
        let lossless = self.candidates.iter().filter(|it| it.losses.is_empty());
        lossless.max_by_key(rank).map(|it| it.origin)
    }
}

#[cfg(test)]
mod tests {
    use state::Timestamp;

    use super::Doubt::{Fork, OtherStore, OtherWriter, UnreadableJournal};
    use super::Proposal::{AwaitArchive, Choose, Keep, Leave, NothingLeft, Start, Unavailable};
    use super::*;
    use crate::remains::{Extent, Loss};

    /// `states` has a word for each candidate: the first letter of its place, its revision, and a
    /// `!` if it lacks something.
    fn facts(
        is_shared: bool,
        journal: Journal,
        member: Member,
        archive: Archive,
        states: &str,
    ) -> Facts {
        let candidate = |word: &str| {
            let origin = match &word[..1] {
                "j" => Origin::Journal,
                "m" => Origin::Member,
                "c" => Origin::Checkpoint,
                _ => Origin::Archive,
            };
            let revision = Revision(word[1..].trim_end_matches('!').parse().unwrap());
            let losses = Vec::from_iter(word.ends_with('!').then_some((origin, Loss::Keys(1))));
            let extent = Extent { revision, clock: Timestamp(0) };
            Candidate { origin, extent, keys: 1, losses, is_archived: false }
        };
        let candidates = states.split_whitespace().map(candidate).collect();
        Facts { is_shared, has_other_members: false, journal, member, archive, candidates }
    }

    fn intact() -> Journal {
        Journal::Intact(Revision(5))
    }

    #[test]
    fn a_store_on_a_file() {
        let damaged = || Journal::Damaged(Vec::new());
        let values = || Journal::DamagedValues { revision: Revision(9), newest: Revision(4) };
        let unreadable = || Archive::Unreadable(String::new());
        for (journal, archive, states, expected) in [
            (intact(), Archive::Covered(Revision(4)), "", Leave),
            (intact(), unreadable(), "", Leave),
            (intact(), Archive::Ahead, "j5! a9", Keep(Origin::Archive)),
            (intact(), Archive::Ahead, "j5 a5", Keep(Origin::Archive)),
            (intact(), Archive::Ahead, "j5! a9!", Choose(Fork)),
            (intact(), Archive::AheadByOther, "j5! a9", Choose(OtherWriter)),
            (Journal::Missing, Archive::Ahead, "a9", Keep(Origin::Archive)),
            (Journal::Missing, Archive::Empty, "", NothingLeft),
            (Journal::Missing, unreadable(), "m3", AwaitArchive),
            (damaged(), Archive::NotGiven, "m3", Keep(Origin::Member)),
            (damaged(), Archive::Ahead, "m3! a9", Keep(Origin::Archive)),
            (damaged(), Archive::Ahead, "m9 a3!", Keep(Origin::Member)),
            (Journal::DamagedCheckpoint(Vec::new()), Archive::Ahead, "a9", Start),
            (Journal::DamagedCheckpoint(Vec::new()), Archive::NotGiven, "", NothingLeft),
            (values(), Archive::NotGiven, "j9", Keep(Origin::Journal)),
            (values(), Archive::Ahead, "j9 a9", Keep(Origin::Archive)),
            (values(), Archive::Ahead, "j9 a4!", Start),
            (values(), Archive::Ahead, "j9 a3!", Choose(Fork)),
        ] {
            let facts = facts(false, journal, Member::Covered, archive, states);
            assert_eq!(facts.propose(None), expected, "{facts:?}");
        }
    }

    #[test]
    fn a_store_in_a_shared_journal() {
        use Member::{Covered, Saved, Unsaved};
        let torn = || Journal::Torn(Revision(5));
        let other = |is_successor| Journal::OfOtherStore { revision: Revision(5), is_successor };
        for (journal, member, archive, states, expected) in [
            (intact(), Covered, Archive::NotGiven, "", Leave),
            (intact(), Saved, Archive::Ahead, "j5! m9 a8!", Keep(Origin::Member)),
            (intact(), Saved, Archive::NotGiven, "j5 m6", Keep(Origin::Journal)),
            (intact(), Saved, Archive::NotGiven, "j7! m9!", Choose(Fork)),
            (intact(), Unsaved, Archive::NotGiven, "j5 m2!", Keep(Origin::Journal)),
            (intact(), Unsaved, Archive::Ahead, "j5! m2! a9", Keep(Origin::Archive)),
            (Journal::Missing, Unsaved, Archive::NotGiven, "m2", Keep(Origin::Member)),
            (torn(), Covered, Archive::NotGiven, "j5! c8", Keep(Origin::Checkpoint)),
            (torn(), Saved, Archive::NotGiven, "j5! m9 c8!", Keep(Origin::Member)),
            (
                Journal::Damaged(Vec::new()),
                Saved,
                Archive::NotGiven,
                "m9",
                Choose(UnreadableJournal),
            ),
            (other(true), Unsaved, Archive::Covered(Revision(5)), "j5", Keep(Origin::Journal)),
            (other(true), Saved, Archive::Covered(Revision(5)), "j5! m9!", Choose(OtherStore)),
            (other(false), Unsaved, Archive::NotGiven, "j5", Choose(OtherStore)),
            (other(false), Saved, Archive::NotGiven, "j1! m9", Choose(OtherStore)),
        ] {
            let facts = facts(true, journal, member, archive, states);
            assert_eq!(facts.propose(None), expected, "{facts:?}");
        }
    }

    #[test]
    fn a_member_that_has_not_saved_its_state_gives_up_nothing_that_another_may_have() {
        let of = |member, archive, states| Facts {
            has_other_members: true,
            ..facts(true, intact(), member, archive, states)
        };
        let unsaved = of(Member::Unsaved, Archive::NotGiven, "j5 m2!");
        assert_eq!(unsaved.propose(None), Choose(Doubt::OtherMember));
        assert_eq!(
            of(Member::Saved, Archive::NotGiven, "j5! m9").propose(None),
            Keep(Origin::Member)
        );
        assert_eq!(
            of(Member::Unsaved, Archive::Ahead, "j5! a9").propose(None),
            Keep(Origin::Archive)
        );
    }

    #[test]
    fn a_choice_settles_a_doubt_but_touches_no_healthy_store() {
        let forked = facts(true, intact(), Member::Saved, Archive::NotGiven, "j7! m9!");
        assert_eq!(forked.propose(Some(Origin::Member)), Keep(Origin::Member));
        assert_eq!(forked.propose(Some(Origin::Archive)), Unavailable(Origin::Archive));

        let healthy = facts(true, intact(), Member::Covered, Archive::Covered(Revision(5)), "");
        assert_eq!(healthy.propose(Some(Origin::Archive)), Leave);
    }
}
