//! Bounds the time at which each revision was committed: no later than its first observation, and
//! no earlier than the begin of its write or of a linearizable read that did not see it.

use super::effect;
use super::finding::{Findings, invariant};
use super::history::{Call, History, Op, Outcome, Revision, Time};
use super::timeline::Timeline;

/// Bounds on the time of each revision.
#[derive(Debug, Default)]
pub(super) struct Visibility {
    /// By time: the highest revision observed so far, and its observer.
    seen: Vec<(Time, Revision, Witness)>,
    /// By revision: the first time at which it or a later one was observed.
    by: Vec<(Revision, Time)>,
    /// By revision: the last time at which it certainly did not exist.
    not_before: Vec<(Revision, Time)>,
}

/// The call or watch that observed a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Witness {
    /// An index into `History::calls`.
    Call(usize),
    /// An index into `History::watches`.
    Watch(usize),
}

impl Visibility {
    /// Derives the bounds from all responses, assuming that they are correct.
    pub(super) fn of(history: &History) -> Self {
        let mut seen = observations(history);
        let mut by: Vec<_> = seen.iter().map(|(time, revision, _)| (*revision, *time)).collect();
        by.sort_by(|left, right| right.cmp(left));
        let mut earliest = Time(u64::MAX);
        for (_, time) in &mut by {
            earliest = earliest.min(*time);
            *time = earliest;
        }
        by.reverse();
        seen.sort_by_key(|(time, revision, _)| (*time, *revision));
        let mut greatest = None;
        for observation in &mut seen {
            let (_, revision, witness) = *observation;
            let (revision, witness) = match greatest {
                Some((known, by)) if known >= revision => (known, by),
                _ => (revision, witness),
            };
            greatest = Some((revision, witness));
            (observation.1, observation.2) = (revision, witness);
        }
        Self { seen, by, not_before: lower_bounds(history) }
    }

    /// Returns the highest revision observed before `time`.
    pub(super) fn before(&self, time: Time) -> Option<(Revision, Witness)> {
        let upto = self.seen.partition_point(|(seen, ..)| *seen < time);
        self.seen.get(upto.checked_sub(1)?).map(|(_, revision, witness)| (*revision, *witness))
    }

    /// Returns the first time at which this or a later revision was observed.
    pub(super) fn committed_by(&self, revision: Revision) -> Option<Time> {
        let from = self.by.partition_point(|(seen, _)| *seen < revision);
        self.by.get(from).map(|(_, time)| *time)
    }

    /// Returns the last time at which the revision certainly did not exist.
    pub(super) fn absent_until(&self, revision: Revision) -> Time {
        let upto = self.not_before.partition_point(|(absent, _)| *absent <= revision);
        let last = upto.checked_sub(1).and_then(|last| self.not_before.get(last));
        last.map_or(Time(0), |(_, time)| *time)
    }

    /// Reports observed revisions that are missing from the ground truth.
    pub(super) fn check(&self, history: &History, timeline: &Timeline, findings: &mut Findings) {
        let end = timeline.newest();
        for call in &history.calls {
            if let Some(Outcome::Done { revision, .. }) = &call.outcome
                && revision.0 < 1
                && !matches!(call.op, Op::Other(_))
            {
                findings.add(invariant::EXACT, format!("{call}; no store has this revision"));
            }
        }
        for (time, revision, witness) in observations(history) {
            if revision > end {
                let observer = witness.name(history);
                let shown = format!("revision {revision} was shown at {time}");
                findings.add(
                    invariant::DURABILITY,
                    format!("{shown}, but the truth ends at {end}: {observer}"),
                );
            }
        }
    }

    /// Returns a violation if a read misses, or a write does not follow, a revision observed before
    /// the call began.
    pub(super) fn check_order(
        &self,
        call: &Call,
        at: Revision,
        wrote: bool,
        history: &History,
    ) -> Option<String> {
        let (seen, witness) = self.before(call.begin)?;
        let is_stale = if wrote { at <= seen } else { at < seen };
        is_stale.then(|| {
            let observer = witness.name(history);
            format!(
                "{call}; it took effect at {at}, but before it began, {seen} was seen by {observer}"
            )
        })
    }
}

impl Witness {
    pub(super) fn name(self, history: &History) -> String {
        match self {
            Self::Call(index) => history.calls[index].to_string(),
            Self::Watch(index) => history.watches[index].to_string(),
        }
    }
}

fn observations(history: &History) -> Vec<(Time, Revision, Witness)> {
    let mut found = Vec::new();
    for (index, call) in history.calls.iter().enumerate() {
        if let (Some(end), Some(Outcome::Done { revision, .. })) = (call.end, &call.outcome) {
            found.push((end, *revision, Witness::Call(index)));
        }
    }
    for (index, watch) in history.watches.iter().enumerate() {
        for response in &watch.responses {
            let events = response.events.iter().map(|event| event.kv.mod_revision);
            let revision = events.fold(response.revision, Revision::max);
            found.push((response.time, revision, Witness::Watch(index)));
        }
    }
    found
}

/// A revision is committed after the begin of its write, and of any linearizable read that returned
/// its predecessor.
fn lower_bounds(history: &History) -> Vec<(Revision, Time)> {
    let mut bounds = Vec::new();
    for call in &history.calls {
        let Some(Outcome::Done { revision, reply }) = &call.outcome else { continue };
        if effect::changed(&call.op, reply) {
            bounds.push((*revision, call.begin));
        } else if effect::is_linearizable(&call.op) {
            bounds.push((Revision(revision.0 + 1), call.begin));
        }
    }
    bounds.sort();
    let mut latest = Time(0);
    for (_, time) in &mut bounds {
        latest = latest.max(*time);
        *time = latest;
    }
    bounds
}
