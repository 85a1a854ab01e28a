//! Checks reads: each returns exactly the state at its revision, and a linearizable one is at least
//! as new as anything observed before it began.

use super::context::Context;
use super::effect;
use super::finding::{Findings, invariant};
use super::history::{Call, Op, Outcome, Range, Refusal, Reply, Revision};

/// Checks ranges and read-only transactions, and the compaction errors of all transactions.
pub(super) fn check(context: &Context<'_>, findings: &mut Findings) {
    for call in &context.history.calls {
        if !matches!(call.op, Op::Range(_) | Op::Txn { .. }) {
            continue;
        }
        match &call.outcome {
            Some(Outcome::Done { revision, reply }) => {
                if !effect::may_write(&call.op) {
                    check_state(context, call, *revision, reply, findings);
                }
                check_compaction(context, call, &call.op, reply, findings);
            }
            Some(Outcome::Refused(refusal)) => check_refusal(context, call, refusal, findings),
            None => {}
        }
    }
}

fn check_state(
    context: &Context<'_>,
    call: &Call,
    at: Revision,
    reply: &Reply,
    findings: &mut Findings,
) {
    if !effect::is_serializable(&call.op)
        && let Some(text) = context.visibility.check_order(call, at, false, context.history)
    {
        findings.add(invariant::REAL_TIME, text);
    }
    if !context.timeline.knows(at) {
        return;
    }
    match effect::of(&call.op, context.timeline, at) {
        Ok(effect) => {
            let expected = effect.replies.first();
            if let Some(text) = expected.and_then(|expected| effect::difference(expected, reply)) {
                findings.add(invariant::EXACT, format!("{call}; at {at}: {text}"));
            }
        }
        Err(refusal) => {
            findings.add(invariant::EXACT, format!("{call}; must be refused: {refusal}"));
        }
    }
}

/// Checks the ranges that were executed: in a transaction, those of the branch taken.
fn check_compaction(
    context: &Context<'_>,
    call: &Call,
    op: &Op,
    reply: &Reply,
    findings: &mut Findings,
) {
    match (op, reply) {
        (Op::Range(range), _) => {
            if let Some(text) = context.compactions.check_range(call, range) {
                findings.add(invariant::COMPACTION, text);
            }
        }
        (Op::Txn { success, failure, .. }, Reply::Txn { succeeded, replies }) => {
            let branch = if *succeeded { success } else { failure };
            for (op, reply) in branch.iter().zip(replies) {
                check_compaction(context, call, op, reply, findings);
            }
        }
        _ => {}
    }
}

fn check_refusal(context: &Context<'_>, call: &Call, refusal: &Refusal, findings: &mut Findings) {
    let mut requested = Vec::new();
    past_revisions(&call.op, &mut requested);
    let violation = match refusal {
        Refusal::Compacted | Refusal::Future if requested.is_empty() => {
            Some(format!("{call}; it requested no past revision"))
        }
        _ => context.compactions.check_refused(
            context.history,
            context.visibility,
            call,
            &requested,
            refusal,
        ),
    };
    if let Some(text) = violation {
        findings.add(invariant::COMPACTION, text);
    }
}

fn past_revisions(op: &Op, found: &mut Vec<Revision>) {
    match op {
        Op::Range(Range { revision, .. }) if revision.0 > 0 => found.push(*revision),
        Op::Txn { success, failure, .. } => {
            success.iter().chain(failure).for_each(|op| past_revisions(op, found));
        }
        _ => {}
    }
}
