//! Indexes the ground truth by revision and key, which gives the state at every revision.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::finding::{Findings, invariant};
use super::history::{Event, EventKind, GroundTruth, KeyRange, Kv, Log, Revision, same_events};
use super::show;

/// The empty store has this revision.
const FIRST: i64 = 1;

/// Every event from revision 2 to the last one without a gap before it.
#[derive(Debug)]
pub(super) struct Timeline {
    events: Vec<Event>,
    /// Where in `events` revision `FIRST + 1 + index` begins.
    begins: Vec<usize>,
    /// The indices of each key's events, oldest first.
    keys: BTreeMap<Vec<u8>, Vec<usize>>,
    newest: Revision,
}

type Revisions<'a> = BTreeMap<Revision, (u32, &'a [Event])>;

impl Timeline {
    /// Merges the members' logs and reports disagreements, inconsistencies and gaps.
    pub(super) fn build(truth: &GroundTruth, findings: &mut Findings) -> Self {
        let mut revisions = Revisions::new();
        for log in &truth.logs {
            merge(log, &mut revisions, findings);
        }
        let newest = truth.logs.iter().map(|log| log.to).max().unwrap_or(Revision(FIRST));
        let events = Vec::new();
        let begins = Vec::new();
        let keys = BTreeMap::new();
        let mut timeline = Self { events, begins, keys, newest };
        for (revision, (member, events)) in &revisions {
            if revision.0 != timeline.end().0 + 1 {
                break;
            }
            timeline.push(*revision, *member, events, findings);
        }
        if newest > timeline.end() {
            let gap = timeline.end().0 + 1;
            let text = format!(
                "the ground truth has no events of revision {gap}, but ends at {newest}: \
                 revisions from {gap} on are not checked"
            );
            findings.add(invariant::RECORD, text);
        }
        timeline
    }

    fn push(&mut self, revision: Revision, member: u32, events: &[Event], findings: &mut Findings) {
        for event in events {
            let before = self.at(&event.kv.key, self.end());
            if let Some(violation) = check_event(revision, event, before) {
                findings.add(
                    invariant::EXACT,
                    format!(
                        "member {member} reports for revision {revision}: {event}; {violation}"
                    ),
                );
            }
        }
        self.begins.push(self.events.len());
        for event in events {
            let indices = self.keys.entry(event.kv.key.clone()).or_default();
            if indices.last().is_some_and(|last| self.events[*last].kv.mod_revision == revision) {
                let key = show::bytes(&event.kv.key);
                let text = format!("member {member} reports two events of {key} at {revision}");
                findings.add(invariant::EXACT, text);
            }
            indices.push(self.events.len());
            let kv = Kv { mod_revision: revision, ..event.kv.clone() };
            self.events.push(Event { kv, prev: None, ..event.clone() });
        }
    }

    /// The last revision known without a gap before it.
    pub(super) fn end(&self) -> Revision {
        Revision(FIRST + self.begins.len() as i64)
    }

    /// The newest revision that any member reported.
    pub(super) fn newest(&self) -> Revision {
        self.newest
    }

    /// Returns true if the state at `revision` is known.
    pub(super) fn knows(&self, revision: Revision) -> bool {
        revision.0 >= 0 && revision <= self.end()
    }

    /// The events that made a revision; none if it is not known.
    pub(super) fn events(&self, revision: Revision) -> &[Event] {
        let Ok(index) = usize::try_from(revision.0 - FIRST - 1) else { return &[] };
        let Some(begin) = self.begins.get(index) else { return &[] };
        let end = self.begins.get(index + 1).copied().unwrap_or(self.events.len());
        &self.events[*begin..end]
    }

    /// All events from a revision on, in order.
    pub(super) fn events_from(&self, revision: Revision) -> &[Event] {
        let index = usize::try_from(revision.0 - FIRST - 1).unwrap_or(0);
        match self.begins.get(index) {
            Some(begin) => &self.events[*begin..],
            None => &[],
        }
    }

    /// A key as it was at a revision.
    pub(super) fn at(&self, key: &[u8], revision: Revision) -> Option<&Kv> {
        self.version(self.keys.get(key)?, revision)
    }

    fn version(&self, indices: &[usize], revision: Revision) -> Option<&Kv> {
        let upto = indices.partition_point(|index| self.events[*index].kv.mod_revision <= revision);
        let event = &self.events[*indices.get(upto.checked_sub(1)?)?];
        (event.kind == EventKind::Put).then_some(&event.kv)
    }

    /// The keys of a range as they were at a revision, in order.
    pub(super) fn range(&self, range: &KeyRange, revision: Revision) -> Vec<&Kv> {
        if range.end.is_empty() {
            return self.at(&range.key, revision).into_iter().collect();
        }
        let open = range.end == b"\0";
        if !open && range.key >= range.end {
            return Vec::new();
        }
        let upper = if open { Bound::Unbounded } else { Bound::Excluded(range.end.as_slice()) };
        let bounds = (Bound::Included(range.key.as_slice()), upper);
        let keys = self.keys.range::<[u8], _>(bounds);
        keys.filter_map(|(_, indices)| self.version(indices, revision)).collect()
    }
}

/// Adds the revisions of a log and compares those that are already known.
fn merge<'a>(log: &'a Log, revisions: &mut Revisions<'a>, findings: &mut Findings) {
    let member = log.member;
    let mut rest = log.events.as_slice();
    let mut expected = Revision(log.from.0.max(FIRST + 1));
    while let Some(first) = rest.first() {
        let revision = first.kv.mod_revision;
        let same = rest.iter().take_while(|event| event.kv.mod_revision == revision).count();
        let (events, behind) = rest.split_at(same);
        rest = behind;
        if revision < expected || revision > log.to {
            let text = format!("member {member} reports {first} out of order or out of bounds");
            findings.add(invariant::RECORD, text);
            continue;
        }
        empty_revisions(member, expected, revision, findings);
        expected = Revision(revision.0 + 1);
        match revisions.get(&revision) {
            None => {
                revisions.insert(revision, (member, events));
            }
            Some((_, known)) if same_events(known, events) => {}
            Some((other, known)) => findings.add(
                invariant::AGREEMENT,
                format!(
                    "revision {revision} is ({}) at member {member}, but ({}) at member {other}",
                    show::list(events),
                    show::list(known)
                ),
            ),
        }
    }
    empty_revisions(member, expected, Revision(log.to.0 + 1), findings);
}

fn empty_revisions(member: u32, from: Revision, before: Revision, findings: &mut Findings) {
    if from < before {
        let last = before.0 - 1;
        findings.add(
            invariant::REVISIONS,
            format!("member {member} has no event for revisions {from} to {last}"),
        );
    }
}

/// Returns a violation if an event does not follow from the previous version of its key.
fn check_event(revision: Revision, event: &Event, before: Option<&Kv>) -> Option<String> {
    let kv = &event.kv;
    match (event.kind, before) {
        (EventKind::Delete, None) => Some("there was no such key".to_owned()),
        (EventKind::Delete, Some(_)) => None,
        (EventKind::Put, before) => {
            let version = before.map_or(0, |before| before.version) + 1;
            let created = before.map_or(revision, |before| before.create_revision);
            (kv.version != version || kv.create_revision != created)
                .then(|| format!("version must be {version} and created {created}"))
        }
    }
}
