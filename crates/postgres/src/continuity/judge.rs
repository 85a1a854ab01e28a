//! Decides whether a process may use a server, and whether a change of the server has lost
//! anything. No I/O and no clock. `mod.rs` has the argument.

use std::collections::VecDeque;
use std::time::Duration;

use journal::{Continuation, Evidence};

use super::registry::{ProcessId, Registration, Registry, Verdict};
use super::standbys::{Replication, Standbys};
use crate::lifetime::Lifetime;

/// A server may lack this many of a process's last heartbeats, because an asynchronous standby is
/// always a little behind. One that lacks more stopped following the primary long before its end.
pub(super) const TOLERATED_HEARTBEATS: usize = 2;

/// For how long the other processes are waited for on a new lifetime. Each looks for a server about
/// once a second. A shorter time would cause needless timelines, and never hide a loss.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// For how long the other standbys are waited for. Each may have to be restarted before it follows.
/// With a longer time, one that comes could be a new standby under the old name.
const PATIENCE_FOR_STANDBYS: Duration = Duration::from_secs(15);

/// What a server has of the things that this process has seen acknowledged.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holdings {
    /// The number of logs whose newest entry is missing.
    pub(super) shortened_logs: usize,
    /// The highest number among the rows of this process; 0 without any.
    pub(super) registration: u64,
}

/// Why a server must not be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// It is on a timeline before that of the server which the process has used.
    EarlierTimeline,
    LacksEntries,
    LacksHeartbeats,
}

/// What the process does after a look at the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Look again soon.
    Wait,
    /// Write this verdict on the present lifetime, unless there is one, and look again.
    Conclude(Verdict),
    /// The lifetime has its verdict. Mark the processes that have left, and send a heartbeat.
    Proceed,
}

/// One lifetime as the process has last seen it.
#[derive(Debug)]
struct Look {
    lifetime: Lifetime,
    registry: Registry,
    standbys: Standbys,
    /// The server has given way, and the registry has all that have registered until then.
    is_final: bool,
}

impl Look {
    /// True if the server of the `present` look has all that was acknowledged in this lifetime.
    fn is_continued_by(&self, present: &Self) -> bool {
        let is_restart = self.lifetime.is_restarted_as(present.lifetime);
        let is_promotion = self.lifetime.is_promoted_to(present.lifetime);
        if is_promotion && self.standbys.have_gone_over_to(&present.standbys) {
            return true;
        }

        // Otherwise each process that could append has to answer for its own entries. One whose
        // rows were lost is missing from the registry, or seems to have left.
        let registry = &present.registry;
        let have_all_come = registry.active().all(|(_, row)| row.lifetime == present.lifetime);
        let has_row = |(process, before): (&ProcessId, &Registration)| {
            registry.processes.get(process).is_some_and(|row| row.number >= before.number)
        };
        let knows_all_processes =
            self.is_final || is_restart || (is_promotion && self.standbys.were_all_awaited());
        knows_all_processes && have_all_come && self.registry.processes.iter().all(has_row)
    }
}

/// One process's knowledge of its database. Times are counted from any fixed moment.
#[derive(Debug)]
pub(super) struct Judge {
    own: ProcessId,
    /// The lifetime that the process has found at its start.
    first: Option<Lifetime>,
    /// The lifetime that the process uses; `None` before its first connection.
    present: Option<Lifetime>,
    /// When it has begun to use that.
    arrived: Duration,
    /// The last look at each lifetime since the last one that was seen with a verdict, in order.
    looks: Vec<Look>,
    /// The numbers of the last heartbeats that were acknowledged, the oldest first.
    heartbeats: VecDeque<u64>,
}

impl Judge {
    pub(super) const fn new(own: ProcessId) -> Self {
        Self {
            own,
            first: None,
            present: None,
            arrived: Duration::ZERO,
            looks: Vec::new(),
            heartbeats: VecDeque::new(),
        }
    }

    /// True if a server with this lifetime must be asked for its [`Holdings`] before it is used.
    pub(super) fn is_change(&self, found: Lifetime) -> bool {
        self.present.is_some_and(|present| present != found)
    }

    /// The reason, if there is one, not to change to the server with the lifetime `found`.
    pub(super) fn refusal(&self, found: Lifetime, holdings: Holdings) -> Option<Refusal> {
        let required = self.heartbeats.iter().rev().nth(TOLERATED_HEARTBEATS);
        if self.present.is_some_and(|present| present.succeeds(found)) {
            Some(Refusal::EarlierTimeline)
        } else if holdings.shortened_logs > 0 {
            Some(Refusal::LacksEntries)
        } else if required.is_some_and(|required| holdings.registration < *required) {
            Some(Refusal::LacksHeartbeats)
        } else {
            None
        }
    }

    /// From now on the process uses `found`, against which there was no refusal.
    pub(super) fn arrive(&mut self, found: Lifetime, now: Duration) {
        self.first.get_or_insert(found);
        if self.present.replace(found) != Some(found) {
            self.arrived = now;
        }
    }

    /// Notes a heartbeat that is as durable as an acknowledged entry.
    pub(super) fn note_heartbeat(&mut self, number: u64) {
        self.heartbeats.push_back(number);
        if self.heartbeats.len() > TOLERATED_HEARTBEATS + 1 {
            self.heartbeats.pop_front();
        }
    }

    /// Takes in the `registry` and the `replication` of `lifetime`, read after this process has
    /// registered there.
    pub(super) fn look(
        &mut self,
        lifetime: Lifetime,
        registry: Registry,
        replication: Replication,
        now: Duration,
    ) -> Step {
        if self.present != Some(lifetime) {
            return Step::Wait;
        }

        let previous = self.looks.iter().position(|look| look.lifetime == lifetime);
        let mut standbys = previous.map(|at| self.looks.remove(at).standbys).unwrap_or_default();
        standbys.observe(replication, now);
        let look = Look { lifetime, registry, standbys, is_final: false };

        let step = self.step_after(&look, now);
        if step == Step::Proceed {
            self.looks.clear();
        }
        self.looks.push(look);
        step
    }

    fn step_after(&self, look: &Look, now: Duration) -> Step {
        if look.registry.verdicts.contains_key(&look.lifetime) {
            return Step::Proceed;
        }
        if let Some(earlier) = self.lossless_since(look) {
            return Step::Conclude(Verdict::Continues(earlier));
        }

        // Further proof can come from another process, or from a standby that connects.
        let is_alone = look.registry.active().all(|(process, _)| process == self.own);
        let awaits_standby = self.looks.iter().any(|earlier| {
            earlier.lifetime.is_promoted_to(look.lifetime) && earlier.standbys.could_go_over()
        });
        let patience = match (awaits_standby, is_alone) {
            (true, _) => PATIENCE_FOR_STANDBYS,
            (false, false) => PATIENCE,
            (false, true) => Duration::ZERO,
        };
        if now < self.arrived + patience {
            return Step::Wait;
        }
        let has_started_since = self.first == Some(look.lifetime);
        Step::Conclude(if has_started_since { Verdict::Unwitnessed } else { Verdict::Unproven })
    }

    /// Takes in the registrations that the server of `lifetime` has announced since the last look,
    /// and whether it has then given way.
    pub(super) fn hear(
        &mut self,
        lifetime: Lifetime,
        announced: impl Iterator<Item = (ProcessId, u64)>,
        has_given_way: bool,
    ) {
        let Some(look) = self.looks.last_mut().filter(|look| look.lifetime == lifetime) else {
            return;
        };
        for (process, number) in announced {
            look.registry.add(process, Registration { number, lifetime, has_left: false });
        }
        look.is_final = has_given_way;
    }

    /// The lifetime that this process has come from, if the server of the `present` look has all
    /// that was acknowledged since.
    fn lossless_since(&self, present: &Look) -> Option<Lifetime> {
        // A lifetime that has ended before its verdict is bridged.
        let verdicts = &present.registry.verdicts;
        let judged = self.looks.iter().rposition(|look| verdicts.contains_key(&look.lifetime));
        let since = &self.looks[judged.unwrap_or(0)..];
        let first = since.first()?;
        let has_all = since.iter().all(|look| look.is_continued_by(present));

        // After a lifetime that this process has missed, a missing process is marked as left.
        let is_known = |lifetime: &Lifetime| {
            *lifetime == first.lifetime || first.registry.verdicts.contains_key(lifetime)
        };
        let has_missed_none = verdicts.keys().all(is_known);

        (has_all && has_missed_none).then_some(first.lifetime)
    }

    /// Whether `present` has all that was acknowledged in `earlier`, for a store with `evidence`.
    pub(super) fn continuation(
        &self,
        earlier: Lifetime,
        present: Lifetime,
        evidence: Evidence,
        now: Duration,
    ) -> Continuation {
        if !evidence.are_all_registered {
            let is_proven = evidence.remembers_entry && earlier.is_restarted_as(present);
            return if is_proven { Continuation::Lossless } else { Continuation::Unproven };
        }

        // A database that takes no verdict must not hold the stores up for ever.
        let is_patient = now < self.arrived + PATIENCE_FOR_STANDBYS + PATIENCE;
        let look = self.looks.last().filter(|look| look.lifetime == present);
        if self.present != Some(present) || (look.is_none() && is_patient) {
            return Continuation::Pending;
        }
        let unread = Registry::default();
        let registry = look.map_or(&unread, |look| &look.registry);

        // No process lives through a reboot of all machines. The server has read its own log again,
        // unless its files were put back, and a member would then miss its last entry.
        let mut before_start = registry.chain(present).skip_while(|it| Some(*it) != self.first);
        let is_reboot = evidence.remembers_entry
            && before_start.any(|later| registry.has_only_restarts(earlier, later));

        if is_reboot || registry.chain(present).any(|lifetime| lifetime == earlier) {
            Continuation::Lossless
        } else if is_patient && !registry.verdicts.contains_key(&present) {
            Continuation::Pending
        } else {
            Continuation::Unproven
        }
    }
}
