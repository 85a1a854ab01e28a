//! Checks that what is due happens in time while a fault lasts: invariants 64 to 67.
//!
//! All other checks ask only that nothing wrong happens, which a store that does nothing satisfies.

use std::collections::BTreeMap;

use crate::runtime::node::Node;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};

/// The course of a run: the probers begin, the fault strikes, leadership must have come to rest,
/// and the run is judged.
pub(crate) const BEGIN: Nanos = 5 * SECOND;
pub(crate) const STRIKE: Nanos = BEGIN + 3 * SECOND;
pub(crate) const SETTLED: Nanos = STRIKE + 12 * SECOND;
pub(crate) const END: Nanos = SETTLED + 12 * SECOND;

pub(crate) const LEASE_TTL: Nanos = 12 * SECOND;
/// What a lease may take to end, beyond its full time after the first change of leader.
const LEASE_SLACK: Nanos = 3 * SECOND;

/// What the clients of one endpoint have seen. Each list is in the order of time.
#[derive(Debug, Default)]
pub(crate) struct Experience {
    /// When puts were acknowledged, with their revisions.
    pub(crate) writes: Vec<(Nanos, i64)>,
    /// When linearizable reads were answered.
    pub(crate) reads: Vec<Nanos>,
    /// When the watch has reached each revision.
    pub(crate) events: Vec<(Nanos, i64)>,
    /// When a call failed or the watch ended.
    pub(crate) failures: Vec<Nanos>,
    /// When the key of the abandoned lease was last read.
    pub(crate) abandoned_seen: Option<Nanos>,
    /// The lease that was renewed all the time has ended.
    pub(crate) has_lost_lease: bool,
}

/// What the clients of one endpoint are promised under a fault.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Promise {
    /// They wait for at most this long, no call fails, and no watch ends.
    Unnoticed(Nanos),
    /// They are served again within this time.
    Served(Nanos),
}

/// The promises that were broken. An endpoint without one is not judged.
pub(crate) fn check(
    experiences: &BTreeMap<Node, Experience>,
    promise_of: impl Fn(Node) -> Option<Promise>,
) -> Vec<String> {
    let writes = Vec::from_iter(experiences.values().flat_map(|seen| &seen.writes).copied());
    let mut findings = Vec::new();
    for (endpoint, seen) in experiences {
        let Some(promise) = promise_of(*endpoint) else { continue };
        let broken = check_endpoint(seen, &writes, promise);
        findings.extend(broken.iter().map(|text| format!("{text}, at {endpoint}")));
    }
    findings
}

/// The finding if the epoch at [`END`] is not that at [`SETTLED`].
pub(crate) fn check_rest(settled: Option<u64>, last: Option<u64>) -> Option<String> {
    (settled != last)
        .then(|| format!("[65: leadership comes to rest] the epoch went {settled:?} -> {last:?}"))
}

fn check_endpoint(seen: &Experience, writes: &[(Nanos, i64)], promise: Promise) -> Vec<String> {
    let (Promise::Unnoticed(bound) | Promise::Served(bound)) = promise;
    let mut findings = Vec::new();
    let mut limit = |what: &str, took: Nanos, bound: Nanos| {
        if took > bound {
            let [took, bound] = [took, bound].map(|time| time / MILLISECOND);
            findings.push(format!("{what} for {took} ms, and may for {bound}"));
        }
    };

    let written = seen.writes.iter().map(|(at, _)| *at);
    limit("[64: clients are served] writes paused", longest_gap(written), bound);
    limit("[64: clients are served] reads paused", longest_gap(seen.reads.iter().copied()), bound);

    let delay = |(written, revision): &(Nanos, i64)| {
        let event = seen.events.get(seen.events.partition_point(|(_, it)| it < revision));
        event.map_or(END, |(at, _)| *at).saturating_sub(STRIKE.max(*written))
    };
    let longest = writes.iter().map(delay).max().unwrap_or(0);
    limit("[66: watches get their events] an event waited", longest, bound);

    let lived = seen.abandoned_seen.unwrap_or(END).saturating_sub(STRIKE);
    limit("[67: an abandoned lease ends] it lived on", lived, bound + LEASE_TTL + LEASE_SLACK);

    if seen.has_lost_lease {
        findings.push("[64: clients are served] a lease that was renewed has ended".to_owned());
    }
    let failures = seen.failures.iter().filter(|at| **at >= STRIKE).count();
    if failures > 0 && matches!(promise, Promise::Unnoticed(_)) {
        findings.push(format!("[64: clients are served] {failures} calls or watches failed"));
    }
    findings
}

/// The longest time without one of `moments` while the fault lasts.
fn longest_gap(moments: impl Iterator<Item = Nanos>) -> Nanos {
    let mut last = STRIKE;
    let during = moments.filter(|at| (STRIKE..END).contains(at)).chain([END]);
    during.map(|at| at - std::mem::replace(&mut last, at)).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings_after(spoil: fn(&mut Experience)) -> Vec<String> {
        let moments = || (BEGIN..END).step_by(SECOND as usize / 10);
        let mut seen = Experience {
            writes: moments().zip(1..).collect(),
            reads: moments().collect(),
            events: moments().zip(1..).collect(),
            abandoned_seen: Some(STRIKE + LEASE_TTL),
            ..Experience::default()
        };
        spoil(&mut seen);
        check(&[(Node(1), seen)].into(), |_| Some(Promise::Unnoticed(SECOND)))
    }

    #[test]
    fn each_broken_promise_is_found_alone() {
        let finds = |words: &str, spoil| {
            let found = findings_after(spoil);
            assert!(found.len() == 1 && found[0].contains(words), "{words}: {found:?}");
        };
        assert_eq!(findings_after(|_| {}), [""; 0]);
        finds("writes paused", |seen| drop(seen.writes.drain(50..61)));
        finds("reads paused", |seen| seen.reads.truncate(200));
        finds("an event waited", |seen| drop(seen.events.drain(50..62)));
        finds("it lived on", |seen| seen.abandoned_seen = Some(END));
        finds("renewed has ended", |seen| seen.has_lost_lease = true);
        finds("1 calls or watches", |seen| seen.failures.push(STRIKE));
    }
}
