//! Checks leases: none expires before its TTL, counted from the begin of the last acknowledged
//! grant or keep-alive; its keys are deleted in one revision; no key is attached to a lease that
//! has ended.

use std::collections::{BTreeMap, BTreeSet};

use super::context::Context;
use super::effect;
use super::finding::{Findings, invariant};
use super::history::{
    Call, EventKind, History, LeaseId, Op, Outcome, Put, Refusal, Reply, Revision, Time,
    same_events,
};
use super::show;
use super::timeline::Timeline;

/// The end of a lease that had keys.
#[derive(Clone, Copy, Debug)]
pub(super) struct LeaseEnd {
    pub(super) lease: LeaseId,
    /// The revision that deleted its keys.
    pub(super) revision: Revision,
    /// False if a client revoked it, or may have.
    pub(super) expired: bool,
}

/// The recorded calls of each lease.
#[derive(Debug, Default)]
pub(super) struct Leases {
    by_id: BTreeMap<LeaseId, LeaseCalls>,
}

#[derive(Debug, Default)]
struct LeaseCalls {
    /// Acknowledged grants and keep-alives.
    renewals: Vec<Renewal>,
    /// Calls that may have granted it, with their header revisions if known.
    grants: Vec<(usize, Option<Revision>)>,
    /// The end of the last call that may have renewed it.
    last_attempt: Option<Time>,
    /// Calls that revoked it or may have.
    revokes: Vec<usize>,
    /// The TTL of each grant, in seconds.
    granted: BTreeSet<i64>,
}

impl LeaseCalls {
    /// Returns true if no grant can have had this TTL.
    fn contradicts_ttl(&self, granted: i64) -> bool {
        let known = self.grants.iter().all(|(_, header)| header.is_some());
        known && !self.granted.is_empty() && !self.granted.contains(&granted)
    }

    /// Returns true if the renewal may belong to a later lease with the same id, granted after
    /// `revision` ended this one.
    fn may_follow(&self, renewal: &Renewal, revision: Revision, history: &History) -> bool {
        self.grants.iter().any(|(index, header)| {
            header.is_none_or(|header| header >= revision)
                && history.calls[*index].begin <= renewal.end
        })
    }
}

#[derive(Clone, Copy, Debug)]
struct Renewal {
    call: usize,
    begin: Time,
    end: Time,
    ttl: u64,
}

impl Renewal {
    /// The earliest time at which the lease may expire.
    fn until(&self) -> u64 {
        self.begin.0.saturating_add(self.ttl)
    }
}

/// Returns the lease whose keys, and no others, the revision deletes.
pub(super) fn end_of_lease(timeline: &Timeline, revision: Revision) -> Option<LeaseId> {
    let base = Revision(revision.0 - 1);
    let events = timeline.events(revision);
    let first = timeline.at(&events.first()?.kv.key, base)?;
    if first.lease == LeaseId(0) || events.iter().any(|event| event.kind == EventKind::Put) {
        return None;
    }
    let all = effect::of_lease_end(first.lease, timeline, base);
    same_events(&all, events).then_some(first.lease)
}

impl Leases {
    pub(super) fn of(history: &History) -> Self {
        let mut leases = Self::default();
        for (index, call) in history.calls.iter().enumerate() {
            leases.add(index, call);
        }
        leases
    }

    fn add(&mut self, index: usize, call: &Call) {
        let (requested, ttl) = match (&call.op, &call.outcome) {
            (_, Some(Outcome::Refused(_))) => return,
            (Op::Grant { .. }, Some(Outcome::Done { reply: Reply::Grant { id, ttl }, .. })) => {
                (*id, Some(*ttl))
            }
            (Op::KeepAlive { id }, Some(Outcome::Done { reply: Reply::KeepAlive { ttl }, .. })) => {
                (*id, Some(*ttl))
            }
            (Op::Grant { id, .. } | Op::KeepAlive { id }, None) => (*id, None),
            (Op::Revoke { id }, _) => {
                self.by_id.entry(*id).or_default().revokes.push(index);
                return;
            }
            _ => return,
        };
        let calls = self.by_id.entry(requested).or_default();
        let header = match call.outcome {
            Some(Outcome::Done { revision, .. }) => Some(revision),
            _ => None,
        };
        if matches!(call.op, Op::Grant { .. }) {
            calls.grants.push((index, header));
            calls.granted.extend(ttl);
        }
        let end = call.end.unwrap_or(Time(u64::MAX));
        calls.last_attempt = calls.last_attempt.max(Some(end));
        if let Some(seconds) = ttl.filter(|seconds| *seconds > 0) {
            let ttl = u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000_000_000);
            calls.renewals.push(Renewal { call: index, begin: call.begin, end, ttl });
        }
    }

    /// Returns a violation if expiry at `revision` would be too early.
    pub(super) fn early(
        &self,
        context: &Context<'_>,
        lease: LeaseId,
        revision: Revision,
    ) -> Option<String> {
        let seen = context.visibility.committed_by(revision).unwrap_or(context.truth.read_at);
        let calls = self.by_id.get(&lease)?;
        let bound = seen.0.saturating_add(context.history.limits.early);
        let early = |renewal: &&Renewal| {
            bound < renewal.until() && !calls.may_follow(renewal, revision, context.history)
        };
        let renewal = calls.renewals.iter().find(early)?;
        let call = &context.history.calls[renewal.call];
        let until = Time(renewal.until());
        Some(format!("it was seen at {seen}, but was to live until {until} by {call}"))
    }

    /// Describes a renewal that guarantees that the lease existed throughout the call.
    fn surely_alive(&self, context: &Context<'_>, lease: LeaseId, call: &Call) -> Option<String> {
        let calls = self.by_id.get(&lease)?;
        let end = call.end?;
        let revoke = |index: &usize| context.history.calls[*index].begin <= end;
        if calls.revokes.iter().any(revoke) {
            return None;
        }
        let bound = end.0.saturating_add(context.history.limits.early);
        let holds = |renewal: &&Renewal| renewal.end < call.begin && bound < renewal.until();
        let renewal = calls.renewals.iter().find(holds)?;
        Some(format!(
            "it lives until {} by {}",
            Time(renewal.until()),
            context.history.calls[renewal.call]
        ))
    }
}

/// Checks all lease responses and the keys attached to leases.
pub(super) fn check(
    context: &Context<'_>,
    leases: &Leases,
    ends: &[LeaseEnd],
    findings: &mut Findings,
) {
    for call in &context.history.calls {
        let violation = match &call.outcome {
            Some(Outcome::Done { revision, reply }) => {
                check_reply(context, leases, call, *revision, reply)
            }
            Some(Outcome::Refused(Refusal::LeaseNotFound)) => {
                let mut named = Vec::new();
                leases_of(&call.op, &mut named);
                match named.as_slice() {
                    [lease] => leases.surely_alive(context, *lease, call),
                    _ => None,
                }
            }
            _ => None,
        };
        if let Some(violation) = violation {
            findings.add(invariant::LEASES, format!("{call}; {violation}"));
        }
    }
    check_attached(context, leases, ends, findings);
    check_renewals(context, leases, ends, findings);
    check_late(context, leases, ends, findings);
}

fn check_reply(
    context: &Context<'_>,
    leases: &Leases,
    call: &Call,
    at: Revision,
    reply: &Reply,
) -> Option<String> {
    match (&call.op, reply) {
        (Op::Grant { id, ttl }, Reply::Grant { id: given, ttl: granted }) => {
            if *id != LeaseId(0) && id != given {
                return Some(format!("it must be {id}"));
            }
            if granted < ttl {
                return Some(format!("it must live for {ttl}s"));
            }
            leases.surely_alive(context, *given, call)
        }
        (Op::KeepAlive { id }, Reply::KeepAlive { ttl }) if *ttl <= 0 => {
            leases.surely_alive(context, *id, call)
        }
        (Op::KeepAlive { id }, Reply::KeepAlive { ttl }) => {
            let calls = leases.by_id.get(id)?;
            calls.contradicts_ttl(*ttl).then(|| format!("it was granted for {:?}s", calls.granted))
        }
        (Op::TimeToLive { id }, Reply::TimeToLive { ttl, granted: 0 }) if *ttl < 0 => {
            leases.surely_alive(context, *id, call)
        }
        (Op::TimeToLive { id }, Reply::TimeToLive { ttl, granted }) => {
            check_remaining(context, leases, call, *id, (*ttl, *granted))
        }
        (Op::Revoke { id }, Reply::Revoke) if context.timeline.knows(at) => {
            let left = effect::of_lease_end(*id, context.timeline, at);
            (!left.is_empty()).then(|| format!("at {at} its keys are left: {}", show::list(&left)))
        }
        _ => None,
    }
}

/// The reported TTL must be at least what the last renewal leaves, minus one second for truncation.
fn check_remaining(
    context: &Context<'_>,
    leases: &Leases,
    call: &Call,
    id: LeaseId,
    (ttl, granted): (i64, i64),
) -> Option<String> {
    let calls = leases.by_id.get(&id)?;
    if calls.contradicts_ttl(granted) {
        return Some(format!("it was granted for {:?}s", calls.granted));
    }
    if calls.revokes.iter().any(|index| Some(context.history.calls[*index].begin) <= call.end) {
        return None;
    }
    let left = u64::try_from(ttl).unwrap_or(0).saturating_add(1).saturating_mul(1_000_000_000);
    let until = call.end?.0.saturating_add(left).saturating_add(context.history.limits.early);
    let short = |renewal: &&Renewal| renewal.end < call.begin && until < renewal.until();
    let renewal = calls.renewals.iter().find(short)?;
    Some(format!("but {} implies a longer TTL", context.history.calls[renewal.call]))
}

/// The leases that a request names.
fn leases_of(op: &Op, found: &mut Vec<LeaseId>) {
    match op {
        Op::Put(Put { lease, .. }) if *lease != LeaseId(0) => found.push(*lease),
        Op::Revoke { id } => found.push(*id),
        Op::Txn { success, failure, .. } => {
            success.iter().chain(failure).for_each(|op| leases_of(op, found));
        }
        _ => {}
    }
}

/// Keys are attached to leases that were granted and had not ended.
fn check_attached(
    context: &Context<'_>,
    leases: &Leases,
    ends: &[LeaseEnd],
    findings: &mut Findings,
) {
    let none = LeaseCalls::default();
    for event in context.timeline.events_from(Revision(2)) {
        let lease = event.kv.lease;
        let revision = event.kv.mod_revision;
        if lease == LeaseId(0) || event.kind == EventKind::Delete {
            continue;
        }
        let calls = leases.by_id.get(&lease).unwrap_or(&none);
        let granted = |after: Revision| {
            let in_range = |header: Option<Revision>| {
                header.is_none_or(|header| after <= header && header < revision)
            };
            calls.grants.iter().any(|(_, header)| in_range(*header))
        };
        let revoked =
            calls.revokes.iter().filter_map(|index| match context.history.calls[*index].outcome {
                Some(Outcome::Done { revision, .. }) => Some(revision),
                _ => None,
            });
        let ended = ends.iter().filter(|end| end.lease == lease).map(|end| end.revision);
        let ended = ended.chain(revoked).filter(|end| *end < revision).max();
        if !granted(ended.unwrap_or(Revision(0))) {
            let reason = match ended {
                Some(ended) => format!("it had ended at {ended}"),
                None => "it was never granted".to_owned(),
            };
            let text = format!("{event}: attached to lease {lease}, but {reason}");
            findings.add(invariant::LEASES, text);
        }
    }
}

/// A lease that has ended cannot be renewed.
fn check_renewals(
    context: &Context<'_>,
    leases: &Leases,
    ends: &[LeaseEnd],
    findings: &mut Findings,
) {
    let early = context.history.limits.early;
    for end in ends {
        let Some(seen) = context.visibility.committed_by(end.revision) else { continue };
        let Some(calls) = leases.by_id.get(&end.lease) else { continue };
        let again = |after: Time| {
            calls.grants.iter().any(|(index, _)| {
                context.history.calls[*index].end.is_none_or(|granted| granted >= after)
            })
        };
        for renewal in &calls.renewals {
            if renewal.begin.0 > seen.0.saturating_add(early) && !again(seen) {
                let call = &context.history.calls[renewal.call];
                let revision = end.revision;
                let text = format!("{call}; it had ended at {revision}, as was seen at {seen}");
                findings.add(invariant::LEASES, text);
            }
        }
    }
}

/// An expired lease must be removed within the tolerance.
fn check_late(context: &Context<'_>, leases: &Leases, ends: &[LeaseEnd], findings: &mut Findings) {
    let Some(late) = context.history.limits.late else { return };
    let due = |lease: LeaseId| {
        let calls = leases.by_id.get(&lease)?;
        // A grant without a response may have had any TTL, and one for lease 0 any id.
        if lease == LeaseId(0) || calls.grants.iter().any(|(_, header)| header.is_none()) {
            return None;
        }
        let ttl = calls.granted.last().map_or(0, |seconds| u64::try_from(*seconds).unwrap_or(0));
        let ttl = ttl.saturating_mul(1_000_000_000);
        let renewed = calls.last_attempt?.max(context.history.limits.recovered_at);
        Some(renewed.0.saturating_add(ttl).saturating_add(late))
    };
    for end in ends.iter().filter(|end| end.expired) {
        let alive_at = context.visibility.absent_until(end.revision);
        if due(end.lease).is_some_and(|due| alive_at.0 > due) {
            let lease = end.lease;
            let revision = end.revision;
            let text =
                format!("lease {lease} ended at {revision}, and was still there at {alive_at}");
            findings.add(invariant::LEASES, text);
        }
    }
    for lease in leases.by_id.keys() {
        let left = effect::of_lease_end(*lease, context.timeline, context.timeline.end());
        if !left.is_empty() && due(*lease).is_some_and(|due| context.truth.read_at.0 > due) {
            let keys = show::list(&left);
            let at = context.truth.read_at;
            let text = format!("lease {lease} should be gone, but at {at} has the keys ({keys})");
            findings.add(invariant::LEASES, text);
        }
    }
}
