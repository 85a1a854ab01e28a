//! Incidents after which the store goes on in a new timeline: a database that forgets, a repair and
//! a restore.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use backup::{Selection, Target};
use futures::future::join_all;
use state::Revision;
use tokio::time::sleep;

use super::bucket::Bucket;
use super::clock::MachineClock;
use super::commands::{Terminal, perhaps_interrupted};
use super::context::Context;
use super::machine::{Machine, Site};
use super::mishaps::{stop, wipe, wrong_time};
use super::network::Line;
use super::routines::{ATTEMPTS, await_archive, give_up, repair, settle};
use crate::machine::geography::Region;

/// What the members do while their database is replaced.
#[derive(Clone, Copy, Debug)]
enum Meanwhile {
    AllRun,
    OneIsDead,
    OneIsCutOff,
    AllAreTerminated,
    AllAreKilled,
}

const MEANWHILE: [(Meanwhile, u64); 5] = [
    (Meanwhile::AllRun, 2),
    (Meanwhile::OneIsDead, 1),
    (Meanwhile::OneIsCutOff, 1),
    (Meanwhile::AllAreTerminated, 2),
    (Meanwhile::AllAreKilled, 4),
];

/// Restarts the database, which loses nothing.
pub(super) async fn restart_database(context: &Context, site: &mut Site) {
    context.counts().database_restarts += 1;
    if context.chance(300) {
        site.kill_all().await;
    }
    site.database.restart(|_| {});
}

/// Replaces the database by a standby that lags or by a backup, and perhaps again while the members
/// come back.
pub(super) async fn fail_over(context: &Context, site: &mut Site) {
    fail_over_once(context, site).await;
    while context.chance(200) {
        site.machines.iter_mut().for_each(Machine::start);
        fail_over_once(context, site).await;
    }
}

/// Splits the site so that the leader is with the standby, and the others go on with the primary.
/// Then their half is lost.
pub(super) async fn fail_over_to_leader(context: &Context, site: &mut Site) {
    let Some(leader) = site.leader() else { return };
    leader.line.cut();
    let standby = site.database.copy();
    sleep(context.millis(1_000, 5_000)).await;

    for machine in &mut site.machines {
        if machine.line().is_some_and(Line::is_up) {
            machine.kill().await;
        }
    }
    go_back(context, site, &standby);

    // The leader may have an append under way, for a slot that is free again.
    site.machines.iter().flat_map(Machine::line).for_each(Line::mend);
    sleep(context.millis(0, 6_000)).await;
}

fn go_back(context: &Context, site: &Site, copy: &Bucket) {
    context.say(format_args!("the database goes back"));
    context.counts().failovers += 1;
    site.database.go_back_to(copy);
    let is_promotion = context.chance(600);
    site.database.restart(|it| if is_promotion { it.branch += 1 } else { it.place += 1 });

    if context.settings.home.is_some() {
        site.database.move_to(if context.chance(300) { Region::FAR } else { Region::HOME });
    }
}

async fn fail_over_once(context: &Context, site: &mut Site) {
    let backup = if context.chance(300) { site.backup.clone() } else { None };
    let standby = backup.unwrap_or_else(|| site.database.copy());
    // A killed member has not recorded its last moments, so a short lag is the hardest to notice.
    sleep(if context.chance(500) { context.millis(20, 300) } else { context.millis(300, 3_000) })
        .await;

    let meanwhile = context.weighted(&MEANWHILE);
    let one = context.below(site.machines.len());
    match meanwhile {
        Meanwhile::AllRun => {}
        Meanwhile::OneIsDead => site.machines[one].kill().await,
        Meanwhile::OneIsCutOff => site.machines[one].line().into_iter().for_each(Line::cut),
        Meanwhile::AllAreTerminated => site.terminate_all().await,
        Meanwhile::AllAreKilled => site.kill_all().await,
    }
    if context.chance(400) {
        let stopped = site.machines.iter_mut().filter(|machine| machine.line().is_none());
        stopped.for_each(|machine| wipe(context, machine));
    }

    go_back(context, site, &standby);

    sleep(context.millis(0, 3_000)).await;
    site.machines[one].line().into_iter().for_each(Line::mend);
}

/// Repairs a sound store on one stopped member, or on two at once, while the others run.
pub(super) async fn repair_needlessly(context: &Arc<Context>, site: &mut Site) {
    let count = if context.chance(250) { 2 } else { 1 };
    let first = context.below(site.machines.len());
    let mut stopped: Vec<&mut Machine> = site.machines.iter_mut().skip(first).take(count).collect();
    for machine in &mut stopped {
        stop(context, machine).await;
    }
    sleep(context.millis(0, 1_500)).await;

    context.counts().commands_overlapped += u64::from(stopped.len() > 1);
    join_all(stopped.iter().map(|machine| repair(context, machine))).await;
}

/// Restores into the journal of the running cluster.
pub(super) async fn replace(context: &Arc<Context>, site: &mut Site) {
    let Some(archive) = site.archive.clone() else { return };
    await_archive(context, site, Revision::FIRST).await;

    let terminal = Terminal::new(context);
    let selection = choose_state(context, &terminal, &archive).await;
    let command = terminal.replace(&archive, selection, &site.machines[0].spec);
    perhaps_interrupted(context, 800, command).await;
}

/// Replaces production by a restore. The operator may not like the result, and restore again.
pub(super) async fn restore(context: &Arc<Context>, site: &mut Site) {
    let Some(mut archive) = site.archive.clone() else { return };
    await_archive(context, site, Revision::FIRST).await;
    if context.chance(300) {
        context.counts().restores_from_old_copy += 1;
        archive = archive.copy();
        sleep(context.millis(500, 3_000)).await;
    }

    loop {
        // With the last choice, the old members still run when the new ones start.
        match context.below(3) {
            0 => site.kill_all().await,
            1 => site.terminate_all().await,
            _ => {}
        }

        // A restore without the archive leaves no trace in it for the next one.
        let is_last = context.chance(500);
        let continued = (is_last || context.chance(300)).then(|| archive.clone());
        let mut restored =
            Site::new(context, restored_database(context, &archive).await, continued);
        settle(context, &mut restored).await;
        context.production.store(restored.id, Relaxed);
        std::mem::replace(site, restored).kill_all().await;

        if is_last {
            return;
        }
        sleep(context.millis(500, 2_000)).await;
    }
}

/// Restores beside production, and lets clients try the result.
pub(super) async fn drill(context: &Arc<Context>, site: &mut Site) {
    let Some(archive) = site.archive.clone() else { return };
    await_archive(context, site, Revision::FIRST).await;
    context.counts().drills += 1;

    // The command says to start a drill without the archive, which is easily overlooked.
    let database = restored_database(context, &archive).await;
    let mut drill = Site::new(context, database, context.chance(400).then_some(archive));
    settle(context, &mut drill).await;
    sleep(context.millis(500, 2_000)).await;
    drill.terminate_all().await;
}

/// Restores some state of the archive into a new database, and runs the command again until it
/// succeeds.
async fn restored_database(context: &Arc<Context>, archive: &Bucket) -> Bucket {
    let clock = MachineClock::default();
    if context.chance(100) {
        clock.error.store(wrong_time(context), Relaxed);
    }

    let mut database = Bucket::default();
    for _ in 0..ATTEMPTS {
        let terminal = Terminal::new(context);
        let selection = choose_state(context, &terminal, archive).await;
        let command = terminal.restore(archive, selection, &database, &clock);
        if perhaps_interrupted(context, 800, command).await.is_some() {
            return database;
        }

        // A command that was killed after its last write has filled the journal, and the next is
        // refused.
        if Terminal::new(context).holds_cluster(&database).await {
            database = Bucket::default();
        }
    }
    give_up(format!("restore fails {ATTEMPTS} times")).await
}

/// Chooses the newest state, or the end or an earlier revision of any timeline.
async fn choose_state(context: &Context, terminal: &Terminal, archive: &Bucket) -> Selection {
    let catalog = terminal.open_archive(archive).catalog().await;
    let timelines: Vec<_> = catalog.iter().flat_map(backup::Catalog::timelines).collect();
    let Some(timeline) = context.pick(&timelines).filter(|_| context.chance(600)) else {
        return Selection::default();
    };

    let segment = context.pick(timeline.segments()).filter(|_| context.chance(500));
    let target = segment.map_or(Target::Latest, |segment| Target::Revision(segment.end.revision));
    Selection { target, timeline: Some(timeline.id()) }
}
