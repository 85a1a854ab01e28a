//! Rules for the members of a cluster, its leader and its level.

use std::collections::BTreeSet;
use std::time::Duration;

use engine::level::held_back;
use engine::replication::Role;
use state::{Level, Member, MemberId};
use wire::doctor::Severity::{self, Critical, Notice, Warning};

use super::format::{latency, quoted};
use crate::check::Check;
use crate::facts::{Runtime, Settings};
use crate::findings::Findings;
use crate::subject::Subject;

const MAX_LAG_ENTRIES: u64 = 1000;
/// Several times the longest distance on Earth, and longer than a change of leader takes.
const MAX_LAG: Duration = Duration::from_secs(5);

pub(super) fn check(settings: &Settings, runtime: &Runtime, out: &mut Findings) {
    for (id, member) in runtime.status.cluster.members() {
        if member.name.is_empty() {
            let remedy = format!("Start it, or run `etcdctl member remove {:x}`.", id.0);
            out.about(&Subject::Member(format!("{:x}", id.0)));
            out.add(Warning, Check::Unstarted, "It was added but has never started.", remedy);
        } else {
            check_started(*id, member, settings, runtime, out);
        }
    }
    check_upgrade(runtime, out.about(&Subject::Cluster));
}

fn check_started(
    id: MemberId,
    member: &Member,
    settings: &Settings,
    runtime: &Runtime,
    out: &mut Findings,
) {
    let Runtime { status, survey, .. } = runtime;
    let listed = member.peer_urls.join(",");
    let hex = format!("{:x}", id.0);
    out.about(&Subject::Member(member.name.clone()));

    match survey.unreachable(id) {
        Some(why) if id == status.member => {
            let own = settings.peer_urls.join(",");
            let problem =
                format!("It runs at {own}, but the other members call it at {listed}: {why}.");
            let remedy = format!("Run `etcdctl member update {hex} --peer-urls={}`.", quoted(own));
            out.add(Warning, Check::PeerUrl, problem, remedy);
        }
        Some(why) => {
            let remedy = format!(
                "Start it, or restart it if it hangs. If it runs at another address, run `etcdctl \
                 member update {hex} --peer-urls=URL`; if it is gone for good, `etcdctl member \
                 remove {hex}`."
            );
            let problem = format!("It does not answer at {listed}: {why}.");
            // The others serve on, but this member's clients fail. A command that asks it in vain
            // finds the same, so the verdict does not depend on which endpoints are asked.
            out.add(severity(runtime, id, Critical), Check::Unreachable, problem, remedy);
        }
        None => check_lag(id, runtime, out),
    }

    if member.learner {
        let problem = "It is a learner, so it refuses writes and linearizable reads.";
        out.add(Notice, Check::Learner, problem, format!("Run `etcdctl member promote {hex}`."));
    }
}

/// Nobody depends on an observer but its own clients, so its trouble is only a notice to the other
/// members.
fn severity(runtime: &Runtime, about: MemberId, usual: Severity) -> Severity {
    let is_other = about != runtime.status.member;
    if is_other && runtime.is_observer(about) { Notice } else { usual }
}

fn check_lag(id: MemberId, runtime: &Runtime, out: &mut Findings) {
    let is_own = id == runtime.status.member;
    let severity = severity(runtime, id, Warning);
    let remedy = "Check its processor load, and its network to the database and the leader.";

    let position = if is_own { Some(&runtime.position) } else { runtime.survey.position(id) };
    let entries = position.map_or(0, |position| runtime.survey.lag(position));
    if entries > MAX_LAG_ENTRIES {
        return out.add(severity, Check::Lag, format!("It is {entries} entries behind."), remedy);
    }

    let Some(standing) = runtime.standing(id) else { return };
    let Some(lag) = standing.lag.filter(|lag| *lag >= MAX_LAG) else { return };
    let lag = latency(lag.as_secs_f64());
    if standing.is_connected {
        out.add(severity, Check::Lag, format!("It has entries {lag} after the leader."), remedy);
    } else if !is_own {
        // The member itself finds this under the same check, in `check_leader`.
        let problem = format!("It has been cut off from the leader for {lag}.");
        let remedy = "Check its network to the leader's peer URL. Its log has the error.";
        out.add(severity, Check::Leader, problem, remedy);
    }
}

fn check_upgrade(runtime: &Runtime, out: &mut Findings) {
    let cluster = &runtime.status.cluster;
    let others = cluster.members().keys().filter_map(|id| runtime.survey.position(*id));
    let positions = others.chain([&runtime.position]).filter(|it| !it.version.is_empty());
    let versions: BTreeSet<&str> = positions.map(|position| position.version.as_str()).collect();
    if versions.len() > 1 {
        let versions = Vec::from_iter(versions).join(", ");
        let problem = format!("The members run different versions: {versions}.");
        out.add(Notice, Check::Versions, problem, "Finish the upgrade.");
    }

    if let Some(version) = cluster.downgrade() {
        let problem = format!("A downgrade to {version} is in progress.");
        out.add(Notice, Check::Downgrade, problem, "Finish it, or run `etcdctl downgrade cancel`.");
    }

    let is_standalone = cluster.members().is_empty();
    let holder = if is_standalone && runtime.level < Level::NEWEST {
        Some(format!("--hold-level {}", runtime.level))
    } else {
        held_back(cluster, Level::NEWEST)
    };
    if let Some(holder) = holder {
        let problem =
            format!("The level is held back by {holder}. Requests that need more are refused.");
        let remedy = "When the upgrade has proved itself, run all members on the new version and \
                      without --hold-level.";
        out.add(Notice, Check::Level, problem, remedy);
    }
}

/// For a member whose journal answers.
pub(super) fn check_leader(runtime: &Runtime, out: &mut Findings) {
    let status = &runtime.status;
    let is_cut_off = runtime.standing(status.member).is_some_and(|own| !own.is_connected);
    if runtime.is_observer(status.member) && (is_cut_off || status.leader == MemberId(0)) {
        return check_lone_observer(runtime, out);
    }

    match status.role {
        Role::Detached => check_detached(runtime, out),
        // Nobody can claim the lead then, and the finding about the journal has the remedy.
        _ if status.journal_is_full => {}
        Role::Leader | Role::Follower | Role::Candidate if status.leader == MemberId(0) => out.add(
            Critical,
            Check::Leader,
            "This member has no leader, so writes wait.",
            "An election takes a few seconds. If this lasts, check the journal's storage and this \
             member's log: `journalctl -u meridian`.",
        ),
        Role::Leader | Role::Follower | Role::Candidate => {}
    }
}

/// An observer neither takes over nor appends, so without a leader its writes wait.
fn check_lone_observer(runtime: &Runtime, out: &mut Findings) {
    let could_lead = |(id, member): (&MemberId, &Member)| {
        let is_absent = member.name.is_empty() || runtime.survey.unreachable(*id).is_some();
        !is_absent && !member.learner && !runtime.is_observer(*id)
    };
    if runtime.status.cluster.members().iter().any(could_lead) {
        let problem = "This observer reaches no leader, so its writes wait.";
        let remedy = "An election takes a few seconds. If this lasts, check the network to the \
                      leader's peer URL. This member's log has the error.";
        out.add(Critical, Check::Leader, problem, remedy);
    } else {
        let problem = "No member that can lead answers, and observers never do, so writes wait.";
        let remedy = "Start a member without --observer, or restart this one without it. If such a \
                      member runs, fix the network to it.";
        out.add(Critical, Check::OnlyObservers, problem, remedy);
    }
}

fn check_detached(runtime: &Runtime, out: &mut Findings) {
    let leader = runtime.status.cluster.leader().unwrap_or_default();
    let remedy = if runtime.survey.unreachable(leader).is_some() {
        "See the finding `unreachable` about the leader."
    } else {
        "The leader answers but does not take the connection. The logs of both have the reason."
    };
    let problem = "This member cannot reach the leader, so its writes are slow.";
    out.add(Warning, Check::Leader, problem, remedy);
}
