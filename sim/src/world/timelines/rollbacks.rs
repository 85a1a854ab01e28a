//! The rollback of a running cluster, and its undoing.

use std::sync::Arc;

use futures::future::join_all;
use state::{Revision, State};
use tokio::time::sleep;

use super::bucket::Bucket;
use super::commands::{RolledBack, Terminal, perhaps_interrupted};
use super::context::Context;
use super::machine::Site;
use super::mishaps::stop;
use super::routines::{archived, await_archive, give_up, settle};

/// The operator goes back by at most so many of the revisions that clients have seen.
const REACH: usize = 200;

/// Rolls back, perhaps from two terminals or while a member is stopped. The state before must stay
/// restorable.
pub(super) async fn roll_back(context: &Arc<Context>, site: &mut Site) {
    let Some(archive) = site.archive.clone() else { return };
    // The Timeline service waits for this too. Right after a repair, the archive lacks it.
    let serving = context.network.of_site(site.id);
    let present = serving.iter().map(|it| it.engine.view().revision()).max();
    await_archive(context, site, present.unwrap_or(Revision::FIRST)).await;
    let known = context.ledger.known_up_to(archived(site).unwrap_or_default().revision);
    let recent = &known[known.len().saturating_sub(REACH)..];

    let mut earlier = Vec::new();
    for _ in 0..if context.chance(250) { 2 } else { 1 } {
        // The archive need not have the revision, which may be a drill's.
        let Some(revision) = context.pick(recent) else { return };
        let rebuilt = Terminal::new(context).rebuild_revision(&archive, revision).await;
        earlier.extend(rebuilt.map(|restored| restored.state));
    }
    if site.machines.len() > 1 && context.chance(300) {
        let at = context.below(site.machines.len());
        stop(context, &mut site.machines[at]).await;
    }

    context.counts().commands_overlapped += u64::from(earlier.len() > 1);
    let commands = earlier.into_iter().map(|earlier| run_command(context, site, earlier));
    let done: Vec<RolledBack> = join_all(commands).await.into_iter().flatten().collect();
    for rolled_back in done {
        let before = state_before(context, site, &archive, rolled_back).await;
        if context.chance(300) && run_command(context, site, before).await.is_some() {
            context.counts().rollbacks_undone += 1;
        }
    }
}

async fn run_command(context: &Arc<Context>, site: &Site, earlier: State) -> Option<RolledBack> {
    sleep(context.millis(0, 50)).await;
    let through = context.pick(&context.network.of_site(site.id))?;
    perhaps_interrupted(context, 100, Terminal::new(context).roll_back(&through, earlier)).await
}

async fn state_before(
    context: &Arc<Context>,
    site: &mut Site,
    archive: &Bucket,
    RolledBack { last, first }: RolledBack,
) -> State {
    settle(context, site).await;
    await_archive(context, site, first).await;

    match Terminal::new(context).rebuild_revision(&archive.copy(), last).await {
        Ok(restored) => restored.state,
        Err(error) => {
            give_up(format!("revision {last}, the last before a rollback, is lost: {error}")).await
        }
    }
}
