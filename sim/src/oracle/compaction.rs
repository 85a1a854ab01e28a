//! Checks compaction: which revisions had to be refused at a given time, and which could be.

use std::collections::BTreeSet;

use super::finding::{Findings, invariant};
use super::history::{Call, History, Op, Outcome, Range, Refusal, Revision, Time};
use super::visibility::Visibility;

/// The compaction requests of a history, indexed by time.
#[derive(Debug, Default)]
pub(super) struct Compactions {
    /// By end time: the highest compaction acknowledged by then.
    acknowledged: Vec<(Time, Revision)>,
    /// By begin time: the highest compaction that may have taken effect.
    begun: Vec<(Time, Revision)>,
    revisions: BTreeSet<(Revision, Time)>,
    /// The begin and end times of all requests.
    tried: Vec<(Time, Time)>,
}

impl Compactions {
    pub(super) fn of(history: &History) -> Self {
        let mut found = Self::default();
        for call in &history.calls {
            let Op::Compact { revision } = call.op else { continue };
            let known = if call.outcome.is_some() { call.end } else { None };
            found.tried.push((call.begin, known.unwrap_or(Time(u64::MAX))));
            if matches!(call.outcome, Some(Outcome::Refused(_))) {
                continue;
            }
            found.begun.push((call.begin, revision));
            found.revisions.insert((revision, call.begin));
            if let (Some(end), Some(Outcome::Done { .. })) = (call.end, &call.outcome) {
                found.acknowledged.push((end, revision));
            }
        }
        running_maximum(&mut found.acknowledged);
        running_maximum(&mut found.begun);
        found
    }

    /// The greatest revision whose compaction was acknowledged before `time`.
    pub(super) fn acknowledged_before(&self, time: Time) -> Revision {
        upto(&self.acknowledged, |at| at < time)
    }

    /// The greatest revision that may have been compacted by `time`.
    pub(super) fn possible_by(&self, time: Time) -> Revision {
        upto(&self.begun, |at| at <= time)
    }

    /// Returns true if a client had requested this exact compaction by `time`.
    pub(super) fn requested(&self, revision: Revision, time: Time) -> bool {
        self.revisions.range((revision, Time(0))..=(revision, time)).next().is_some()
    }

    /// Counts the compaction requests that overlap an interval.
    pub(super) fn between(&self, from: Time, to: Time) -> usize {
        let tried = |(begin, end): &&(Time, Time)| *begin <= to && *end >= from;
        self.tried.iter().filter(tried).count()
    }

    /// Checks the compaction requests. [`Compactions::check_range`] checks their effect on reads.
    pub(super) fn check(
        &self,
        history: &History,
        visibility: &Visibility,
        findings: &mut Findings,
    ) {
        let mut taken = BTreeSet::new();
        for call in &history.calls {
            let (Op::Compact { revision }, Some(outcome)) = (&call.op, &call.outcome) else {
                continue;
            };
            let violation = match outcome {
                Outcome::Done { revision: header, .. } => {
                    let first = taken.insert(*revision);
                    self.check_success(call, *revision, *header, first)
                }
                Outcome::Refused(refusal) => {
                    self.check_refusal(history, visibility, call, *revision, refusal)
                }
            };
            if let Some(violation) = violation {
                findings.add(invariant::COMPACTION, format!("{call}; {violation}"));
            }
        }
    }

    fn check_success(
        &self,
        call: &Call,
        revision: Revision,
        header: Revision,
        first: bool,
    ) -> Option<String> {
        let before = self.acknowledged_before(call.begin);
        if revision > header {
            return Some("a future revision".to_owned());
        }
        if revision <= before || !first {
            return Some(format!("{} was compacted already", before.max(revision)));
        }
        None
    }

    /// Returns a violation if nothing justifies the refusal.
    fn check_refusal(
        &self,
        history: &History,
        visibility: &Visibility,
        call: &Call,
        revision: Revision,
        refusal: &Refusal,
    ) -> Option<String> {
        match refusal {
            Refusal::Compacted => {
                let upto = self.possible_by(call.end.unwrap_or(Time(u64::MAX)));
                (revision > upto).then(|| format!("only {upto} can have been compacted"))
            }
            Refusal::Future => {
                let (seen, witness) = visibility.before(call.begin)?;
                let observer = witness.name(history);
                (revision <= seen).then(|| format!("but {seen} had been seen by {observer}"))
            }
            _ => None,
        }
    }

    /// Returns a violation if a successful range read a compacted revision.
    pub(super) fn check_range(&self, call: &Call, range: &Range) -> Option<String> {
        let compacted = self.acknowledged_before(call.begin);
        let past = range.revision.0 > 0 && range.revision < compacted;
        (past && !range.serializable)
            .then(|| format!("{call}; {compacted} had been compacted before it began"))
    }

    /// Returns a violation if a read of the past revisions `requested` should not have been
    /// refused.
    pub(super) fn check_refused(
        &self,
        history: &History,
        visibility: &Visibility,
        call: &Call,
        requested: &[Revision],
        refusal: &Refusal,
    ) -> Option<String> {
        match refusal {
            Refusal::Compacted => {
                let lowest = *requested.iter().min()?;
                let upto = self.possible_by(call.end.unwrap_or(Time(u64::MAX)));
                (lowest >= upto).then(|| format!("{call}; only {upto} can have been compacted"))
            }
            Refusal::Future if !super::effect::is_serializable(&call.op) => {
                let highest = *requested.iter().max()?;
                let violation = self.check_refusal(history, visibility, call, highest, refusal)?;
                Some(format!("{call}; {violation}"))
            }
            _ => None,
        }
    }
}

fn running_maximum(list: &mut [(Time, Revision)]) {
    list.sort();
    let mut greatest = Revision(0);
    for (_, revision) in list {
        greatest = greatest.max(*revision);
        *revision = greatest;
    }
}

fn upto(list: &[(Time, Revision)], holds: impl Fn(Time) -> bool) -> Revision {
    let count = list.partition_point(|(at, _)| holds(*at));
    count.checked_sub(1).and_then(|last| list.get(last)).map_or(Revision(0), |(_, found)| *found)
}
