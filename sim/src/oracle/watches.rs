//! Checks watches: each receives exactly the events of its range, in order, once, and with no
//! revision split. Progress never runs ahead of events, and only a compaction cancels a watch.

use std::collections::BTreeMap;

use super::context::Context;
use super::finding::{Findings, invariant};
use super::history::{Event, EventKind, Revision, Time, Watch, WatchResponse};

/// The number of compactions before dispatch that a synced watcher survives.
const VIEWS_KEPT: usize = 8;

/// Checks each watch up to its first violation.
pub(super) fn check(context: &Context<'_>, findings: &mut Findings) {
    let by_id: BTreeMap<u64, &Watch> =
        context.history.watches.iter().map(|watch| (watch.id, watch)).collect();
    for watch in &context.history.watches {
        if let Err(violation) = WatchChecker::new(context, watch).run() {
            findings.add(invariant::WATCHES, format!("{watch}; {violation}"));
        }
        let before = watch.resumes.map(|id| (id, by_id.get(&id)));
        let violation = before.and_then(|(id, before)| match before {
            Some(before) => check_resume(watch, before),
            None => Some(format!("it resumes the unknown watch {id}")),
        });
        if let Some(violation) = violation {
            findings.add(invariant::WATCHES, format!("{watch}; {violation}"));
        }
    }
}

/// Compares the responses of one watch with the ground truth.
struct WatchChecker<'a> {
    context: &'a Context<'a>,
    watch: &'a Watch,
    start: Revision,
    created: bool,
    is_canceled: bool,
    /// The undelivered events, before the range and filters are applied.
    rest: &'a [Event],
    /// The last revision delivered.
    last: Revision,
    /// The last response was a non-final fragment.
    more: bool,
    /// The watcher started synced and cannot have become unsynced.
    up_to_date: bool,
}

impl<'a> WatchChecker<'a> {
    fn new(context: &'a Context<'a>, watch: &'a Watch) -> Self {
        let rest = context.timeline.events_from(watch.start);
        let start = watch.start;
        let last = Revision(0);
        let created = false;
        let is_canceled = false;
        let more = false;
        let up_to_date = false;
        Self { context, watch, start, created, is_canceled, rest, last, more, up_to_date }
    }

    fn run(mut self) -> Result<(), String> {
        for response in &self.watch.responses {
            self.response(response).map_err(|violation| format!("{response}; {violation}"))?;
        }
        if self.is_canceled {
            return Ok(());
        }
        let Some(settled) = self.watch.settled else { return Ok(()) };
        match self.next() {
            _ if !self.created => Err("it was never created".to_owned()),
            Some(next) if next.kv.mod_revision <= settled => {
                Err(format!("all up to {settled} must have come, but not {next}"))
            }
            _ => Ok(()),
        }
    }

    /// The next event that is due.
    fn next(&mut self) -> Option<&'a Event> {
        let rest = self.rest;
        let skipped = rest.iter().take_while(|event| !self.wants(event)).count();
        self.rest = &rest[skipped..];
        self.rest.first()
    }

    fn wants(&self, event: &Event) -> bool {
        let filtered = match event.kind {
            EventKind::Put => self.watch.no_put,
            EventKind::Delete => self.watch.no_delete,
        };
        !filtered && self.watch.range.contains(&event.kv.key)
    }

    fn response(&mut self, response: &WatchResponse) -> Result<(), String> {
        if self.is_canceled {
            return Err("it was already cancelled".to_owned());
        }
        if response.created == self.created {
            return Err("the first message, and no other, says created".to_owned());
        }
        if response.fragment && !self.watch.fragment {
            return Err("a fragment, which was not asked for".to_owned());
        }
        if response.created {
            self.created = true;
            let new = self.start.0 <= 0 || self.start > response.revision;
            self.up_to_date = new && self.watch.unlimited_queues;
            if self.start.0 <= 0 {
                self.start = Revision(response.revision.0 + 1);
                self.rest = self.context.timeline.events_from(self.start);
            }
        }
        for event in &response.events {
            self.event(event, response)?;
        }
        self.boundary(response)?;
        if response.canceled {
            self.is_canceled = true;
            return self.canceled(response);
        }
        if response.events.is_empty() && !response.created {
            return self.progress(response.revision);
        }
        Ok(())
    }

    fn event(&mut self, event: &Event, response: &WatchResponse) -> Result<(), String> {
        let revision = event.kv.mod_revision;
        if response.revision < revision {
            return Err(format!("the header is behind {event}"));
        }
        if revision < self.start {
            return Err(format!("{event} is before the start, {}", self.start));
        }
        if revision > self.context.timeline.end() {
            // Events after a gap in the ground truth cannot be checked; the gap is reported
            // separately.
            self.rest = &[];
            return Ok(());
        }
        let Some(next) = self.next() else {
            return Err(format!("{event} came twice, or never happened"));
        };
        if next.kind != event.kind || next.kv != event.kv {
            let late = revision <= self.last && revision < next.kv.mod_revision;
            let again = if late { "; an earlier event came again" } else { "" };
            return Err(format!("expected {next}, got {event}{again}"));
        }
        self.rest = &self.rest[1..];
        self.last = revision;
        self.prev(event, response.time)
    }

    fn prev(&self, event: &Event, time: Time) -> Result<(), String> {
        let before = Revision(event.kv.mod_revision.0 - 1);
        let prev =
            if self.watch.prev_kv { self.context.timeline.at(&event.kv.key, before) } else { None };
        let compacted = event.prev.is_none() && before < self.context.compactions.possible_by(time);
        if event.prev.as_ref() == prev || compacted {
            return Ok(());
        }
        let prev = prev.map_or("nothing".to_owned(), ToString::to_string);
        Err(format!("{event} must show {prev} as prev_kv"))
    }

    /// Only a fragment may end within a revision. Its rest must follow, unless the watcher is
    /// cancelled because a value of the rest is damaged; etcd's client then drops the fragments.
    fn boundary(&mut self, response: &WatchResponse) -> Result<(), String> {
        let last = self.last;
        let announced = self.more;
        let is_abandoned = response.canceled && response.compact_revision == Revision(0);
        let open = self.next().is_some_and(|next| next.kv.mod_revision == last);
        if !response.events.is_empty() {
            self.more = response.fragment;
            if open && !response.fragment {
                return Err(format!("revision {last} is split, or not all of it came"));
            }
        } else if announced && open && !is_abandoned {
            return Err(format!("the rest of revision {last} was announced"));
        }
        Ok(())
    }

    fn canceled(&mut self, response: &WatchResponse) -> Result<(), String> {
        let compacted = response.compact_revision;
        if compacted == Revision(0) {
            return Ok(());
        }
        let needed = self.start.max(Revision(self.last.0 + 1));
        if needed >= compacted {
            return Err(format!("it was cancelled as compacted, but needs only {needed}"));
        }
        if !self.context.compactions.requested(compacted, response.time) {
            return Err(format!("no client had requested a compaction at {compacted}"));
        }
        let since = self.context.visibility.absent_until(needed);
        if self.up_to_date && self.context.compactions.between(since, response.time) <= VIEWS_KEPT {
            return Err(format!("it was cancelled as compacted, but was up to date at {needed}"));
        }
        Ok(())
    }

    fn progress(&mut self, revision: Revision) -> Result<(), String> {
        if revision < self.watch.start {
            return Err(format!("progress before the start, {}", self.watch.start));
        }
        if revision < self.last {
            return Err(format!("progress behind {}, which was delivered", self.last));
        }
        match self.next() {
            Some(next) if next.kv.mod_revision <= revision => {
                Err(format!("progress ahead of {next}"))
            }
            _ => Ok(()),
        }
    }
}

/// Returns a violation if there is a gap between a watch and the one that it resumes.
fn check_resume(watch: &Watch, before: &Watch) -> Option<String> {
    let created = before.responses.iter().find(|response| response.created)?;
    let first = if before.start.0 > 0 { before.start.0 } else { created.revision.0 + 1 };
    let mut needed = Revision(first);
    for response in before.responses.iter().filter(|response| !response.created) {
        let next = match response.events.last() {
            _ if response.canceled => response.compact_revision.0,
            Some(event) => event.kv.mod_revision.0 + 1,
            None => response.revision.0 + 1,
        };
        needed = needed.max(Revision(next));
    }
    let gap = watch.start.0 <= 0 || watch.start > needed;
    gap.then(|| format!("it resumes watch {}, which needs all from {needed}", before.id))
}
