//! Rules for members at a distance: where the leader is, and how often an entry crosses.

use std::time::Duration;

use engine::replication::Standing;
use state::MemberId;
use wire::doctor::Severity::{Notice, Warning};

use super::format::latency;
use crate::check::Check;
use crate::distance::FAR;
use crate::facts::Runtime;
use crate::findings::Findings;
use crate::subject::Subject;

/// A follower that is connected to the leader, and what it has measured.
struct Follower<'a> {
    name: &'a str,
    standing: &'a Standing,
    is_learner: bool,
    to_journal: Duration,
    to_leader: Duration,
}

pub(super) fn check(runtime: &Runtime, out: &mut Findings) {
    let Some(leader) = runtime.standing(runtime.status.leader) else { return };
    let followers = followers(runtime, leader.member);

    check_leader(runtime, leader, &followers, out.about(&Subject::Cluster));
    check_names(leader, &followers, out.about(&Subject::Cluster));
}

fn followers(runtime: &Runtime, leader: MemberId) -> Vec<Follower<'_>> {
    let others = runtime.status.cluster.members().iter().filter(|(id, _)| **id != leader);
    let followers = others.filter_map(|(id, member)| {
        let standing = runtime.standing(*id).filter(|standing| standing.is_connected)?;
        Some(Follower {
            name: &member.name,
            standing,
            is_learner: member.learner,
            to_journal: standing.journal_distance?,
            to_leader: standing.leader_distance?,
        })
    });
    followers.collect()
}

fn check_leader(
    runtime: &Runtime,
    leader: &Standing,
    followers: &[Follower<'_>],
    out: &mut Findings,
) {
    let Some(distance) = leader.journal_distance else { return };
    let Some(listed) = runtime.status.cluster.members().get(&leader.member) else { return };

    // The leader hands over for a smaller difference, so it does not stay for this one by choice.
    let margin = FAR.max(distance / 3);
    let nearer =
        followers.iter().filter(|it| it.to_journal + margin <= distance && it.to_leader >= FAR);
    let obstacles = |it: &Follower<'_>| (it.standing.place.is_observer, it.is_learner);
    let Some(best) = nearer.min_by_key(|it| (obstacles(it), it.to_journal)) else { return };

    let name = best.name;
    let region = &best.standing.place.region;
    let problem = format!(
        "The leader {} is {} from the journal, and {name} only {}. Every write waits for that \
         distance.",
        listed.name,
        latency(distance.as_secs_f64()),
        latency(best.to_journal.as_secs_f64()),
    );
    let remedy = if best.standing.place.is_observer {
        format!(
            "The nearer members are observers. Restart {name} without --observer, or start another \
             member beside it, and the leader hands over by itself."
        )
    } else if best.is_learner {
        let id = best.standing.member.0;
        format!("Run `etcdctl member promote {id:x}`, and the leader hands over by itself.")
    } else if !region.is_empty() && *region == leader.place.region {
        format!(
            "Both have --region {region}, and the leader never hands over within its region. If \
             they are in different places, restart one of them with another name."
        )
    } else {
        format!(
            "The leader hands over within seconds once {name} has caught up. If this lasts, check \
             the processor load of {name}, and its network to the leader."
        )
    };
    out.add(Warning, Check::FarLeader, problem, remedy);
}

/// Members share a relay only if they have the same region, and it is not the leader's.
fn check_names(leader: &Standing, followers: &[Follower<'_>], out: &mut Findings) {
    let Some(of_leader) = leader.journal_distance else { return };
    let is_unnamed = |follower: &&Follower<'_>| {
        let region = &follower.standing.place.region;
        let is_far = follower.to_leader >= FAR && follower.to_journal.abs_diff(of_leader) >= FAR;
        is_far && (region.is_empty() || *region == leader.place.region)
    };
    let unnamed: Vec<_> = followers.iter().filter(is_unnamed).collect();

    // Members do not measure their distance to one another. Equal distances to both the leader and
    // the journal suggest one place, but two places can have them too.
    let places = unnamed.iter().map(|one| {
        let is_beside = |other: &&Follower<'_>| {
            is_alike(one.to_leader, other.to_leader) && is_alike(one.to_journal, other.to_journal)
        };
        unnamed.iter().copied().filter(is_beside).collect::<Vec<_>>()
    });
    let Some(place) = places.max_by_key(Vec::len).filter(|place| place.len() > 1) else { return };

    let mut names: Vec<_> = place.iter().map(|follower| follower.name).collect();
    names.sort_unstable();
    let problem = format!(
        "The members {} are about {} from the leader and have no region of their own, so every \
         entry crosses that distance {} times.",
        names.join(", "),
        latency(place[0].to_leader.as_secs_f64()),
        place.len(),
    );
    let remedy = "Restart those that are in one place with the same --region NAME, and not the \
                  leader's. Give those in different places different names.";
    out.add(Notice, Check::UnnamedRegion, problem, remedy);
}

fn is_alike(one: Duration, other: Duration) -> bool {
    one.abs_diff(other) <= (FAR / 4).max(one / 10)
}
