//! Where the members are: which distances count as far, and when they are worth showing.

use std::time::Duration;

use wire::doctor::Member;

/// A round trip of this length leaves a region. Within one, a busy machine can add a few
/// milliseconds, which must not change what is shown or found.
pub(super) const FAR: Duration = Duration::from_millis(20);

/// Returns true if a cluster has regions, observers, or members that are far from its leader.
/// `status` and the dashboard show distances only then.
#[must_use]
pub fn is_spread(members: &[Member]) -> bool {
    let is_notable = |member: &Member| {
        let distance = member.standing.as_ref().and_then(|it| it.leader_distance_seconds);
        let is_far = distance.is_some_and(|seconds| seconds >= FAR.as_secs_f64());
        is_far || member.observer || !member.region.is_empty()
    };
    members.len() > 1 && members.iter().any(is_notable)
}
