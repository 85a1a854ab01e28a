//! Where the members are: which distances count as far, and when they are worth showing.

use std::time::Duration;

use wire::doctor::Member;

/// A round trip of this length leaves a region. A busy machine can add as much to a single
/// measurement, so a member counts as far only if the ways to the leader and to the journal agree.
pub(super) const FAR: Duration = Duration::from_millis(20);

/// Returns true if a cluster has regions, observers, or members that are far from its leader.
/// `status` and the dashboard show distances only then.
#[must_use]
pub fn is_spread(members: &[Member]) -> bool {
    let is_placed = |member: &Member| member.observer || !member.region.is_empty();
    members.len() > 1 && (members.iter().any(is_placed) || has_far_member(members))
}

fn has_far_member(members: &[Member]) -> bool {
    let far = FAR.as_secs_f64();
    let standings = members.iter().filter_map(|member| member.standing.as_ref());
    let mut to_leader = standings.clone().filter_map(|it| it.leader_distance_seconds);
    let to_journal = standings.filter_map(|it| it.journal_distance_seconds);

    let nearest = to_journal.clone().fold(f64::INFINITY, f64::min);
    let furthest = to_journal.fold(0.0, f64::max);
    furthest - nearest >= far && to_leader.any(|distance| distance >= far)
}
