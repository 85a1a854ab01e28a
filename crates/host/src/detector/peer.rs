//! Judges one process of another host.
//!
//! A host that does not answer may be dead, or only cut off from this one. So it is first marked as
//! *suspected*. If it lives, it sees that in the catalogue and marks itself up again. If it does
//! not do so in time, it is marked down. One sign needs no such question: an address that has just
//! answered as that very process refuses connections, because the process has ended.
//!
//! A host that answers may complain of a backend or of its disk. It cannot tell its own trouble
//! from everybody's, so a complaint counts only once this host's own check has passed after it.
//!
//! A wrong mark loses nothing, but the two moves are work, and its usual cause is a host with too
//! much of that already. So each one doubles the time that the same process gets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use account::{Host, Presence};
use serde::{Deserialize, Serialize};

use super::gauge::Gauge;
use super::times::{FAILURE, PROBATION, SLOW_BEAT, STALL};
use super::verdicts::{Condition, Mark, PeerVerdict, Resource};

/// The round trips to the journal in which a suspected host reads the suspicion, makes sure of the
/// newest contents and writes, and this one reads the answer. Each may take two.
const ANSWER_ROUND_TRIPS: u32 = 8;
/// The round trips of a new link and its first probe.
const LINK_ROUND_TRIPS: u32 = 4;
/// How often wrong marks double a time, and for how many probations they are remembered.
const MAX_DOUBLINGS: u32 = 3;
const MEMORY_PROBATIONS: u32 = 30;

/// What a host answers to a probe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answer {
    /// Its resources that do not work.
    pub(crate) troubles: Vec<(Resource, Condition)>,
    /// Its catalogue marks the prober down, which a prober without the database cannot read.
    pub(crate) is_prober_down: bool,
    /// The named backends whose accounts the prober is to leave to others.
    pub(crate) prober_exclusions: BTreeSet<String>,
    /// See [`account::Contents::accounts_revision`]. An earlier release does not tell it.
    #[serde(default)]
    pub(crate) accounts_revision: Option<i64>,
}

/// How a link for probes has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkFailure {
    /// It was open.
    Closed,
    /// The other machine says that the process is not there.
    Refused,
    Unanswered,
}

/// The proof that a resource works for this host.
#[derive(Clone, Copy)]
pub(super) struct Proof {
    /// When its newest good check began.
    pub(super) checked: Duration,
    /// After an outage for all, one host is the first to be back, which proves nothing yet. The
    /// others get until this time.
    pub(super) valid_from: Duration,
}

/// What the verdict on a host depends on, besides that host's own answers.
pub(super) struct Surroundings<'a> {
    pub(super) now: Duration,
    pub(super) proofs: &'a BTreeMap<&'a Resource, Proof>,
    /// This host reaches the catalogue's backend, and is not marked down itself.
    pub(super) may_mark: bool,
    /// A third host answers, through which the judged one could reach the catalogue's leader.
    pub(super) has_third: bool,
    /// By how much the further of the two hosts is from the journal than the nearest.
    pub(super) extra_rtt: Duration,
    /// This host is far and the other near, so a tunnel between the regions may be what refuses.
    pub(super) is_far: bool,
}

/// A trouble that a host has reported in every answer since `since`.
struct Complaint {
    since: Duration,
    failed_since: Option<Duration>,
    proven: Condition,
}

/// All that is known of one process.
pub(super) struct Peer {
    pub(super) record: Arc<Host>,
    pub(super) probes: Gauge,
    pub(super) answer: Answer,
    complaints: BTreeMap<Resource, Complaint>,
    /// When its link was closed, and when a new one was first refused, unless it has answered
    /// since.
    closed_at: Option<Duration>,
    refused_at: Option<Duration>,
    /// Since when it has left its present record unanswered, while it is lost.
    asked_at: Option<Duration>,
    /// When it first and last answered a suspicion, while it is lost.
    objected_at: Option<(Duration, Duration)>,
    marked_down_at: Option<Duration>,
    mistakes: u32,
}

impl Peer {
    pub(super) fn new(record: Arc<Host>, now: Duration) -> Self {
        let mut probes = Gauge::default();
        probes.begin(now);
        Self {
            record,
            probes,
            answer: Answer::default(),
            complaints: BTreeMap::new(),
            closed_at: None,
            refused_at: None,
            asked_at: None,
            objected_at: None,
            marked_down_at: None,
            mistakes: 0,
        }
    }

    /// Takes the process's newest record in the catalogue.
    pub(super) fn listed_as(&mut self, record: &Arc<Host>, now: Duration) {
        if Arc::ptr_eq(&self.record, record) {
            return;
        }
        let before = std::mem::replace(&mut self.record, Arc::clone(record));
        self.asked_at = None;

        let since_mark = self.marked_down_at.map_or(Duration::MAX, |at| now.saturating_sub(at));
        match (before.presence, record.presence) {
            (Presence::Down, Presence::Down) => {}
            (_, Presence::Down) => self.marked_down_at = Some(now),
            (Presence::Down, _) => {
                self.mistakes += u32::from(since_mark < PROBATION);
                // It has registered because its trouble is over, which no probe has told yet.
                self.complaints.clear();
                self.note_life(now);
            }
            (_, Presence::Up) => self.objected_at.get_or_insert((now, now)).1 = now,
            _ => {}
        }
    }

    /// The process has accepted a link, or has registered again.
    pub(super) fn note_life(&mut self, now: Duration) {
        self.probes.note_progress(now);
        self.closed_at = None;
        self.refused_at = None;
    }

    pub(super) fn answered(&mut self, answer: Answer, now: Duration) {
        self.probes.succeed(now);
        self.complaints.retain(|known, _| answer.troubles.iter().any(|(it, _)| it == known));
        for (resource, condition) in &answer.troubles {
            let new = Complaint { since: now, failed_since: None, proven: Condition::Working };
            let complaint = self.complaints.entry(resource.clone()).or_insert(new);
            complaint.proven = complaint.proven.min(*condition);
            complaint.failed_since =
                (*condition == Condition::Failed).then(|| complaint.failed_since.unwrap_or(now));
        }
        self.answer = answer;
    }

    pub(super) fn link_failed(&mut self, failure: LinkFailure, error: String, now: Duration) {
        self.probes.fail(now, error);
        match failure {
            LinkFailure::Closed => self.closed_at = Some(now),
            LinkFailure::Refused => self.refused_at = self.refused_at.or(Some(now)),
            LinkFailure::Unanswered => {}
        }
    }

    pub(super) fn has_failed(&self, resource: &Resource) -> bool {
        self.complaints.get(resource).is_some_and(|it| it.failed_since.is_some())
    }

    /// Whether it answers probes.
    pub(super) fn link(&self, now: Duration, extra_rtt: Duration) -> Condition {
        if self.record.has_ended() || self.refused_at.is_some() {
            return Condition::Failed;
        }
        let travel = self.probes.round_trip().unwrap_or(LINK_ROUND_TRIPS * extra_rtt);
        let by_error =
            if self.closed_at.is_some() { Condition::Stalled } else { Condition::Working };
        self.probes.condition(now, FAILURE + travel).max(by_error)
    }

    pub(super) fn judge(&mut self, around: &Surroundings<'_>) -> PeerVerdict {
        let now = around.now;
        if self.marked_down_at.is_some_and(|at| now > at + MEMORY_PROBATIONS * PROBATION) {
            self.mistakes = 0;
        }
        let link = self.link(now, around.extra_rtt);
        let is_lost = link == Condition::Failed;
        if !is_lost {
            self.objected_at = None;
        }

        // While this host cannot read the catalogue, it would not see the answer either.
        let is_asked = matches!(self.record.presence, Presence::Suspected | Presence::Leaving);
        self.asked_at =
            (is_lost && is_asked && around.may_mark).then(|| self.asked_at.unwrap_or(now));

        self.weigh_complaints(around.proofs);
        let troubles = self.complaints.iter().map(|(resource, it)| (resource.clone(), it.proven));
        let may_mark = around.may_mark && self.record.presence != Presence::Down;
        let mark = match is_lost {
            _ if !may_mark => None,
            true => self.mark_for_silence(around),
            false => self.mark_for_trouble(around),
        };

        // A host that was only busy answers the suspicion and the probe at about the same time.
        let patience = 2 * STALL + LINK_ROUND_TRIPS * around.extra_rtt;
        let is_cut_off = self.objected_at.is_some_and(|(first, _)| now >= first + patience);
        PeerVerdict { link, is_cut_off, troubles: troubles.collect(), mark }
    }

    /// The time that wrong marks add to every wait for this process.
    fn penalty(&self) -> Duration {
        (FAILURE + SLOW_BEAT) * (2_u32.pow(self.mistakes.min(MAX_DOUBLINGS)) - 1)
    }

    fn weigh_complaints(&mut self, proofs: &BTreeMap<&Resource, Proof>) {
        let Some(heard) = self.probes.last_good() else { return };
        let penalty = self.penalty();
        for (resource, complaint) in &mut self.complaints {
            let proves = |it: &Proof| it.checked >= complaint.since && heard >= it.valid_from;
            if !proofs.get(resource).is_some_and(proves) {
                continue;
            }

            let has_failed = complaint.failed_since.is_some_and(|at| heard >= at + STALL + penalty);
            let proven = if has_failed { Condition::Failed } else { Condition::Stalled };
            complaint.proven = complaint.proven.max(proven);
        }
    }

    fn mark_for_silence(&self, around: &Surroundings<'_>) -> Option<Mark> {
        let now = around.now;
        let closed_and_refused = self.closed_at.zip(self.refused_at);
        let has_ended = closed_and_refused
            .is_some_and(|(closed, refused)| refused < closed + FAILURE)
            && self.objected_at.is_none()
            && !around.is_far;

        // A host that is cut off from the catalogue's leader finds the suspicion in the journal.
        let reading = if around.has_third { Duration::ZERO } else { SLOW_BEAT };
        let answer_time =
            FAILURE + reading + ANSWER_ROUND_TRIPS * around.extra_rtt + self.penalty();
        let is_overdue = self.asked_at.is_some_and(|at| now >= at + answer_time);

        // Each suspicion also keeps that host's members awake for as long as a partition lasts.
        let may_ask = self.record.presence == Presence::Up
            && self.objected_at.is_none_or(|(_, last)| now >= last + PROBATION / 2);
        let presence = match has_ended || is_overdue {
            true => Presence::Down,
            false => may_ask.then_some(Presence::Suspected)?,
        };
        Some(Mark { record: Arc::clone(&self.record), presence, fault: None })
    }

    fn mark_for_trouble(&self, around: &Surroundings<'_>) -> Option<Mark> {
        let mut proven = self.complaints.iter().filter(|(resource, complaint)| {
            complaint.proven == Condition::Failed && around.proofs.contains_key(resource)
        });
        let fault = Some(proven.find_map(|(resource, _)| resource.host_fault())?);
        let record = Arc::clone(&self.record);
        record.is_running().then_some(Mark { record, presence: Presence::Down, fault })
    }
}
