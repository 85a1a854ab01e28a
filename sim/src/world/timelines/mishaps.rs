//! Incidents that should cost the store no history.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use server::member::MemberError;
use tokio::time::{sleep, timeout};

use super::bucket::Bucket;
use super::context::Context;
use super::machine::{Machine, Site};
use super::member::Spec;
use super::routines::{Patience, check_archive, give_up};
use crate::machine::objects::{NO_SUCH_KEY, UNAVAILABLE};
use crate::runtime::capture;

/// A member that is cut off ends the streams that require a leader after about four election
/// time-outs of one second.
const STEP_DOWN_WITHIN: Duration = Duration::from_secs(8);
/// The errors of a clock, in milliseconds: a minute, two hours and a month.
const CLOCK_ERRORS: [i64; 3] = [60_000, 7_200_000, 2_592_000_000];

/// Kills or terminates a member, which comes back with its data directory, an old copy of it, or
/// none.
pub(super) async fn restart(context: &Arc<Context>, site: &mut Site) {
    let at = context.below(site.machines.len());
    let machine = &mut site.machines[at];
    let old_copy = machine.backup.take().unwrap_or_else(|| machine.copy_directory());
    sleep(context.millis(0, 2_000)).await;
    stop(context, machine).await;

    match context.below(3) {
        0 => wipe(context, machine),
        1 => {
            context.counts().directories_copied += 1;
            machine.replace_directory(old_copy);
        }
        _ => {}
    }
}

/// Kills or terminates a member.
pub(super) async fn stop(context: &Context, machine: &mut Machine) {
    if context.chance(400) { machine.kill().await } else { machine.terminate().await }
}

pub(super) fn wipe(context: &Context, machine: &mut Machine) {
    context.say(format_args!("wipe {}", machine.spec.label()));
    context.counts().directories_lost += 1;
    machine.replace_directory(context.new_folder());
}

/// Cuts the leader off from all but its clients, whose watches must then end.
pub(super) async fn isolate_leader(context: &Context, site: &Site) {
    let Some(leader) = site.leader() else { return };
    context.counts().isolations_with_clients += 1;
    leader.line.cut();

    let ended = timeout(STEP_DOWN_WITHIN, leader.engine.cluster().leader_gone()).await;
    if leader.is_open() && (ended.is_err() || leader.is_leader()) {
        capture::fail(format!(
            "{} is cut off from database and peers, and still leads after {STEP_DOWN_WITHIN:?}",
            leader.label
        ));
    }
    if leader.is_open() {
        leader.line.mend();
    }
}

/// Starts a second process with a member's flags, and a copy of its data directory or none. One of
/// the two must end.
pub(super) async fn start_twin(context: &Context, site: &mut Site) {
    let at = context.below(site.machines.len());
    let original = &mut site.machines[at];
    let folder = if context.chance(500) { original.copy_directory() } else { context.new_folder() };
    let mut twin = Machine::new(Spec { folder, ..original.spec.clone() });
    context.counts().twins += 1;
    twin.start();

    let patience = Patience::new();
    while original.exit().await.is_none() && twin.exit().await.is_none() {
        patience.wait(|| format!("two processes run as {}", twin.spec.label())).await;
    }
    stop(context, &mut twin).await;
}

/// Adds a member with `--initial-cluster-state existing` and a mistyped token, which names an empty
/// journal.
pub(super) async fn join_with_wrong_token(context: &Context, site: &Site) {
    let mut joiner = Machine::new(Spec {
        site: context.unique(),
        database: Bucket::default(),
        archive: None,
        folder: context.new_folder(),
        is_joining: true,
        ..site.machines[0].spec.clone()
    });
    joiner.start();

    let patience = Patience::new();
    loop {
        if joiner.endpoint().is_some() {
            return give_up("a member that was to join has founded an empty store".to_owned())
                .await;
        }
        if let Some(MemberError::Refused(why)) = joiner.exit().await {
            context.counts().wrong_tokens +=
                u64::from(why.to_string().contains("holds no cluster"));
            return;
        }
        patience.wait(|| "a member with a wrong token neither starts nor exits".to_owned()).await;
    }
}

/// Makes the clock of a machine wrong, or sets it right again.
pub(super) fn set_clock(context: &Context, site: &Site) {
    let spec = &site.machines[context.below(site.machines.len())].spec;
    let error = match spec.clock.error.load(Relaxed) {
        0 => wrong_time(context),
        _ => 0,
    };
    context.say(format_args!("the clock of {} is wrong by {error} ms", spec.label()));
    spec.clock.error.store(error, Relaxed);
}

/// An error for a clock, in milliseconds.
pub(super) fn wrong_time(context: &Context) -> i64 {
    context.counts().clock_jumps += 1;
    // With a round error, two timelines that begin at different times could get the same revision.
    let error = CLOCK_ERRORS[context.below(CLOCK_ERRORS.len())] + context.below(60_000) as i64;
    if context.chance(500) { error } else { -error }
}

/// Adds a key. The next incident comes while the members rotate to it.
pub(super) fn rotate_key(context: &Context) {
    if !context.keys.lock().is_empty() {
        context.counts().key_rotations += 1;
        context.add_key();
    }
}

/// Has the archive refuse every write for a while. What counts as archived must still be there.
pub(super) async fn refuse_archive(context: &Arc<Context>, site: &Site) {
    let Some(archive) = &site.archive else { return };
    context.counts().archive_refusals += 1;
    archive.refuse_writes(Some(if context.chance(700) { NO_SUCH_KEY } else { UNAVAILABLE }));
    sleep(context.millis(2_000, 4_000)).await;

    check_archive(context, site).await;
    archive.refuse_writes(None);
}
