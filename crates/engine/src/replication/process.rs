//! The process that runs a member, as distinct from the member.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use state::{Command, Member, MemberId, Presence, Slot, Start};

/// The message with which a process ends that a newer one has replaced.
pub(super) fn displaced(id: MemberId, member: &Member) -> String {
    format!(
        "a newer process has started as member {:x} ({}, at {}), and a member has only one. If \
         both are meant to run, give each its own --name, peer URL and --data-dir, and empty the \
         directory of the one that you change",
        id.0,
        member.name,
        member.client_urls.join(",")
    )
}

/// One process of a member. An engine that is closed and opened again gets a clone, so that it
/// neither counts as a second process nor takes the member back from a newer one.
#[derive(Clone, Debug)]
pub struct Process {
    id: u64,
    registration: Arc<Mutex<Option<Registration>>>,
    /// The journal's end when the process first read it. No copy that is older has a later entry.
    first_end: Arc<OnceLock<Slot>>,
    /// The members below level 6, each with its process, that have shown such a later entry.
    tested: Arc<Mutex<BTreeSet<(MemberId, u64)>>>,
}

/// The claim of a process to a member. The journal may not have it yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Registration {
    pub(super) member: MemberId,
    pub(super) start: Start,
    /// True if an operator has listed the member, so that it is never retired for its silence.
    pub(super) permanent: bool,
}

impl Default for Process {
    /// A process that has not joined yet.
    fn default() -> Self {
        Self {
            id: rand::random_range(1..=u64::MAX),
            registration: Arc::default(),
            first_end: Arc::default(),
            tested: Arc::default(),
        }
    }
}

impl Process {
    pub(super) fn id(&self) -> u64 {
        self.id
    }

    /// The registration with which it last joined.
    pub(super) fn registration(&self) -> Option<Registration> {
        *self.registration.lock()
    }

    /// Notes where the journal has ended at a start. Only the first start counts.
    pub(super) fn note_end(&self, end: Slot) {
        self.first_end.get_or_init(|| end);
    }

    /// True if the entry in this slot was appended after the process began.
    pub(super) fn is_fresh(&self, slot: Slot) -> bool {
        self.first_end.get().is_some_and(|end| slot > *end)
    }

    pub(super) fn has_tested(&self, member: MemberId, process: u64) -> bool {
        self.tested.lock().contains(&(member, process))
    }

    pub(super) fn note_tested(&self, member: MemberId, process: u64) {
        self.tested.lock().insert((member, process));
    }

    pub(super) fn joined(&self, registration: Registration) {
        *self.registration.lock() = Some(registration);
    }
}

impl Registration {
    pub(super) fn command(self) -> Command {
        let Self { member, start, permanent } = self;
        Command::Presence(Presence::Register { member, start, permanent })
    }

    /// True if another process has registered that this one cannot displace. Equal numbers count
    /// too: two processes that start together choose the same, and the first in the journal has it.
    pub(super) fn is_displaced(self, listed: &Member) -> bool {
        listed.start.process != self.start.process && listed.start.number >= self.start.number
    }
}
