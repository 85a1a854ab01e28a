//! Checks writes: every revision belongs to one call and holds what that call requested, and every
//! acknowledged write has the revision of its response. A call of unknown outcome has at most one
//! revision.

use std::collections::{BTreeMap, BTreeSet};

use super::context::Context;
use super::effect;
use super::finding::{Findings, invariant};
use super::history::{Call, Event, EventKind, LeaseId, Op, Outcome, Reply, Revision, same_events};
use super::leases::{LeaseEnd, Leases, end_of_lease};
use super::matching;
use super::show;

/// Checks all writes and returns the ends of leases.
pub(super) fn check(
    context: &Context<'_>,
    leases: &Leases,
    findings: &mut Findings,
) -> Vec<LeaseEnd> {
    let mut claims = BTreeMap::new();
    for (index, call) in context.history.calls.iter().enumerate() {
        let Some(Outcome::Done { revision, reply }) = &call.outcome else { continue };
        if effect::may_write(&call.op) && !matches!(call.op, Op::Revoke { .. }) {
            let wrote = effect::changed(&call.op, reply);
            check_call(context, call, *revision, reply, wrote, findings);
            if wrote && let Some(other) = claims.insert(*revision, index) {
                let other = &context.history.calls[other];
                let text = format!("revision {revision} was given to {call}, and to {other}");
                findings.add(invariant::REVISIONS, text);
            }
        }
    }
    let mut ends = revoked(context, &mut claims, findings);
    ends.extend(unclaimed(context, leases, &claims, findings));
    ends.sort_by_key(|end| end.revision);
    ends
}

/// Checks the effect and reply of an acknowledged call at the revision of its response.
fn check_call(
    context: &Context<'_>,
    call: &Call,
    at: Revision,
    reply: &Reply,
    wrote: bool,
    findings: &mut Findings,
) {
    if let Some(text) = context.visibility.check_order(call, at, wrote, context.history) {
        findings.add(invariant::REAL_TIME, text);
    }
    let base = Revision(at.0 - i64::from(wrote));
    if !context.timeline.knows(at) {
        return;
    }
    let effect = match effect::of(&call.op, context.timeline, base) {
        Ok(effect) => effect,
        Err(refusal) => {
            findings.add(invariant::EXACT, format!("{call}; must be refused: {refusal}"));
            return;
        }
    };
    if wrote && !same_events(&effect.events, context.timeline.events(at)) {
        let requested = show::list(&effect.events);
        let holds = show::list(context.timeline.events(at));
        let text = format!("{call}; it asked for ({requested}), but revision {at} holds ({holds})");
        findings.add(invariant::ONCE, text);
    }
    let expected = effect.replies.first();
    if let Some(text) = expected.and_then(|expected| effect::difference(expected, reply)) {
        findings.add(invariant::EXACT, format!("{call}; on {base}: {text}"));
    }
}

/// Returns the acknowledged revocations that deleted keys at the revision of their response.
fn revoked(
    context: &Context<'_>,
    claims: &mut BTreeMap<Revision, usize>,
    findings: &mut Findings,
) -> Vec<LeaseEnd> {
    let mut ends = Vec::new();
    for (index, call) in context.history.calls.iter().enumerate() {
        let (Op::Revoke { id }, Some(Outcome::Done { revision, .. })) = (&call.op, &call.outcome)
        else {
            continue;
        };
        let lease = end_of_lease(context.timeline, *revision).filter(|lease| lease == id);
        // If another call deleted the keys first, the revision belongs to that call.
        let wrote =
            lease.is_some() && !claims.contains_key(revision) && in_time(context, call, *revision);
        if wrote {
            claims.insert(*revision, index);
            ends.push(LeaseEnd { lease: *id, revision: *revision, expired: false });
        }
        if let Some(text) = context.visibility.check_order(call, *revision, wrote, context.history)
        {
            findings.add(invariant::REAL_TIME, text);
        }
    }
    ends
}

/// A revision that no acknowledged call claims.
struct UnclaimedRevision {
    revision: Revision,
    /// Calls of unknown outcome that may have made it.
    authors: Vec<usize>,
    /// The lease whose keys it deletes, if it could be an expiry.
    lease: Option<LeaseId>,
    /// The violation if that expiry would be too early.
    early: Option<String>,
}

fn unclaimed(
    context: &Context<'_>,
    leases: &Leases,
    claims: &BTreeMap<Revision, usize>,
    findings: &mut Findings,
) -> Vec<LeaseEnd> {
    let candidates = Candidates::of(context);
    let mut orphans = Vec::new();
    let mut ends = Vec::new();
    for number in 2..=context.timeline.end().0 {
        let revision = Revision(number);
        if claims.contains_key(&revision) {
            continue;
        }
        let authors = candidates.authors(context, revision);
        let lease = end_of_lease(context.timeline, revision);
        let requested =
            |index: &usize| matches!(context.history.calls[*index].op, Op::Revoke { .. });
        let revoked = authors.iter().any(requested);
        let expired = if revoked { None } else { lease };
        let early = expired.and_then(|lease| leases.early(context, lease, revision));
        if let Some(lease) = lease
            && authors.iter().all(requested)
        {
            ends.push(LeaseEnd { lease, revision, expired: !revoked });
        }
        if lease.is_none() || early.is_some() {
            orphans.push(UnclaimedRevision { revision, authors, lease, early });
        }
    }
    let authors: Vec<_> = orphans.iter().map(|orphan| orphan.authors.clone()).collect();
    for (orphan, author) in orphans.iter().zip(matching::assign(&authors)) {
        if author.is_none() {
            candidates.report(context, orphan, claims, findings);
        }
    }
    ends
}

/// The calls that may explain an unclaimed revision.
struct Candidates<'a> {
    /// Calls of any outcome, by the values that they write.
    by_value: BTreeMap<&'a [u8], Vec<usize>>,
    /// Calls of unknown outcome that may delete.
    deleters: Vec<usize>,
}

impl<'a> Candidates<'a> {
    fn of(context: &Context<'a>) -> Self {
        let mut by_value: BTreeMap<&[u8], Vec<usize>> = BTreeMap::new();
        let mut deleters = Vec::new();
        for (index, call) in context.history.calls.iter().enumerate() {
            let mut values = Vec::new();
            effect::values(&call.op, &mut values);
            for value in &values {
                by_value.entry(value).or_default().push(index);
            }
            let deletes = effect::may_write(&call.op) && !matches!(call.op, Op::Put(_));
            if call.outcome.is_none() && deletes {
                deleters.push(index);
            }
        }
        Self { by_value, deleters }
    }

    fn named(&self, events: &[Event]) -> &[usize] {
        let put = events.iter().find(|event| event.kind == EventKind::Put);
        let named = put.and_then(|event| self.by_value.get(event.kv.value.as_slice()));
        named.map_or(&[], Vec::as_slice)
    }

    /// Calls of unknown outcome that would have made this revision, and had begun when it was seen.
    fn authors(&self, context: &Context<'_>, revision: Revision) -> Vec<usize> {
        let events = context.timeline.events(revision);
        let puts = events.iter().any(|event| event.kind == EventKind::Put);
        let possible = if puts { self.named(events) } else { &self.deleters };
        let key = events.first().map_or(&[][..], |event| &event.kv.key);
        let may = |index: &&usize| {
            let call = &context.history.calls[**index];
            call.outcome.is_none()
                && (puts || effect::may_delete(&call.op, key))
                && in_time(context, call, revision)
                && fits(context, call, revision)
        };
        possible.iter().filter(may).copied().collect()
    }

    /// Reports why no call explains a revision.
    fn report(
        &self,
        context: &Context<'_>,
        orphan: &UnclaimedRevision,
        claims: &BTreeMap<Revision, usize>,
        findings: &mut Findings,
    ) {
        let revision = orphan.revision;
        let events = context.timeline.events(revision);
        let holds = format!("revision {revision} holds ({})", show::list(events));
        if let (Some(lease), Some(early)) = (orphan.lease, &orphan.early) {
            let text = format!("{holds}: the end of lease {lease}, which was early: {early}");
            findings.add(invariant::LEASES, text);
            return;
        }
        let named: BTreeSet<usize> = self.named(events).iter().copied().collect();
        for index in &named {
            let call = &context.history.calls[*index];
            let (violated, reason) = match &call.outcome {
                Some(Outcome::Refused(_)) => (invariant::ONCE, "which was refused"),
                Some(Outcome::Done { .. }) => (invariant::ONCE, "which returned another revision"),
                None if !fits(context, call, revision) => {
                    (invariant::ONCE, "which has a different effect")
                }
                None if !in_time(context, call, revision) => {
                    (invariant::REAL_TIME, "which began after that was seen")
                }
                None => (invariant::ONCE, "which took effect at another revision already"),
            };
            findings.add(violated, format!("{holds}, by {call}, {reason}"));
        }
        if named.is_empty() {
            let part = part_of_lease(context, revision);
            let violated = if part.is_some() { invariant::LEASES } else { invariant::ONCE };
            let part = part.unwrap_or_default();
            let next =
                claims.range(revision..).next().map(|(_, index)| &context.history.calls[*index]);
            let next = next.map_or(String::new(), |call| format!(" (next comes {call})"));
            findings.add(violated, format!("{holds}, and no request explains it{part}{next}"));
        }
    }
}

fn fits(context: &Context<'_>, call: &Call, revision: Revision) -> bool {
    if let Op::Revoke { id } = call.op {
        return end_of_lease(context.timeline, revision) == Some(id);
    }
    let base = Revision(revision.0 - 1);
    effect::of(&call.op, context.timeline, base)
        .is_ok_and(|effect| same_events(&effect.events, context.timeline.events(revision)))
}

fn in_time(context: &Context<'_>, call: &Call, revision: Revision) -> bool {
    context.visibility.committed_by(revision).is_none_or(|seen| call.begin <= seen)
}

/// Describes a revision that deletes some keys of one lease, but not all.
fn part_of_lease(context: &Context<'_>, revision: Revision) -> Option<String> {
    let base = Revision(revision.0 - 1);
    let events = context.timeline.events(revision);
    let lease = |event: &Event| {
        let kv = context.timeline.at(&event.kv.key, base)?;
        (event.kind == EventKind::Delete && kv.lease != LeaseId(0)).then_some(kv.lease)
    };
    let first = lease(events.first()?)?;
    let all = effect::of_lease_end(first, context.timeline, base);
    let same = events.iter().all(|event| lease(event) == Some(first));
    same.then(|| format!("; lease {first} has the keys ({})", show::list(&all)))
}
