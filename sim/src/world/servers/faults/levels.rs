//! Mixed-version clusters. Members are upgraded, rolled back and finally upgraded again, with a
//! held level standing in for the previous release. Learners are added with the command that the
//! newest level introduced.

use state::{Command, Level, MemberId};

use super::nemesis;
use crate::machine::addresses::peer_url;
use crate::member::machine::Member;
use crate::plan::Deployment;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::{Nanos, SECOND};
use crate::world::servers::world::World;

/// The level of the previous release.
const HELD: Level = Level::FIRST;
/// The delay between adding a learner and starting it.
const LEARNER_START_DELAY: Nanos = 2 * SECOND;
/// The interval between attempts to promote learners.
const PROMOTE_INTERVAL: Nanos = 2 * SECOND;

/// The schedule of upgrades and rollbacks.
pub(crate) struct Levels {
    rng: Rng,
    next: Nanos,
    /// The time of the next promotion attempt after the faults are healed.
    promote_at: Nanos,
    /// Upgrades per thousand replacements in the early, middle and late phase.
    forward: [u64; 3],
}

impl Levels {
    pub(crate) fn new(mut rng: Rng, active: bool) -> Self {
        let next = if active { rng.below(6 * SECOND) } else { Nanos::MAX };
        let forward = [rng.between(300, 1000), rng.below(500), rng.between(950, 1000)];
        Self { rng, next, promote_at: 0, forward }
    }

    /// Picks the initial level of a member.
    pub(crate) fn draw(&mut self) -> Level {
        if self.rng.chance(600) { HELD } else { Level::NEWEST }
    }

    fn replaced_by(&mut self, now: Nanos, length: Nanos) -> Level {
        let stage = (now * 4 / length.max(1)).min(3);
        let forward = self.forward[[0, 1, 2, 2][stage as usize]];
        if self.rng.chance(forward) { Level::NEWEST } else { HELD }
    }
}

/// Replaces a member or changes the learners, if that is due.
pub(crate) fn step(world: &mut World, levels: &mut Levels, now: Nanos) {
    if now < levels.next {
        return;
    }
    levels.next = now + levels.rng.below(3 * SECOND);
    if levels.rng.chance(200) {
        return change_learners(world, levels, now);
    }
    let at = levels.rng.below(world.members.len() as u64) as usize;
    let level = levels.replaced_by(now, world.plan.length.as_nanos() as Nanos);
    let member = &mut world.members[at];
    if member.is_removed() || member.spec.level == level {
        return;
    }
    member.spec.level = level;
    let node = member.node;
    world.net.0.lock().counts.level_changes += 1;
    world.record(node, format_args!("is replaced by one of level {level}"));
    if levels.rng.chance(700) {
        nemesis::terminate(world, at);
    } else if world.members[at].is_running() {
        world.members[at].crash(false);
        world.members[at].restart_at = Some(now + levels.rng.below(5 * SECOND));
    }
}

fn change_learners(world: &mut World, levels: &mut Levels, now: Nanos) {
    if levels.rng.chance(300) || world.members.len() >= 7 {
        return promote_learners(world);
    }
    let node = Node(world.members.len() as u8 + 1);
    let member = MemberId(100 + u64::from(node.0));
    let peer_urls = vec![peer_url(node)];
    if !commit(world, Command::LearnerAdd { member, peer_urls, max_learners: 5 }, true) {
        return;
    }
    let folder = world.folder.path();
    let mut added = Member::new(node, &world.net, &world.database, folder, &world.server_config);
    added.restart_at = Some(now + LEARNER_START_DELAY);
    added.spec.level = levels.draw();
    world.members.push(added);
    world.workload.endpoints.lock().push(node);
    world.record(node, format_args!("joins, as a learner if the cluster's level allows it"));
}

/// Commits a command through a running member. Returns false if there is none.
fn commit(world: &World, command: Command, counts: bool) -> bool {
    let mut running = world.members.iter().filter(|member| !member.is_removed());
    let found = running.find_map(|one| Some((one.node, one.running.as_ref()?, one.engine()?)));
    let Some((node, running, engine)) = found else { return false };
    let net = world.net.clone();
    running.host.spawn(async move {
        let done = engine.commit(command.clone()).await;
        let added = matches!(&done, Ok(outcome) if outcome.result.is_ok());
        let mut net = net.0.lock();
        net.counts.learners += u64::from(added && counts);
        net.trace.record(node, format_args!("{command:?} returned {done:?}"));
    });
    true
}

fn promote_learners(world: &World) {
    let mut engines = world.members.iter().filter_map(Member::engine);
    let Some(engine) = engines.next() else { return };
    let cluster = engine.status().cluster;
    let learners = cluster.members().iter().filter(|(_, member)| member.learner);
    for member in learners.map(|(id, _)| *id).collect::<Vec<_>>() {
        commit(world, Command::MemberPromote { member }, false);
    }
}

/// Promotes all learners, because the final checks call every member and learners refuse most
/// calls.
pub(crate) fn promote_all(world: &World, levels: &mut Levels) {
    let now = world.now();
    if world.kind == Deployment::Mixed && now >= levels.promote_at {
        levels.promote_at = now + PROMOTE_INTERVAL;
        promote_learners(world);
    }
}
