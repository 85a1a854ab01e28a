//! The slow work beside the copier: checkpoints, retention and postponed trims.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::checkpoint;
use super::context::Context;
use super::retention::Retention;
use crate::catalog::{Catalog, Timeline};
use crate::error::Error;
use crate::name::{Kind, Name, Point};

/// The longest time between two listings.
const PERIOD: Duration = Duration::from_secs(300);
/// The pause after a failure, in copy intervals.
const RETRY_INTERVALS: u32 = 10;

/// The outcome of a round.
enum Next {
    /// A checkpoint may be due after this many more bytes.
    After(u64),
    /// The timeline was deleted, or a copy of the cluster has continued it.
    LeaveTimeline,
}

/// Maintains the archive. Returns when the current timeline cannot be continued.
pub(super) async fn run(context: &Context) {
    loop {
        match round(context).await {
            Ok(Next::LeaveTimeline) => return,
            Ok(Next::After(bytes)) => wait(context, bytes, period(context.options.retention)).await,
            Err(error) => {
                context.report("maintain the archive", &error);
                wait(context, u64::MAX, context.options.interval * RETRY_INTERVALS).await;
            }
        }
    }
}

fn period(retention: Retention) -> Duration {
    match retention {
        Retention::Age(age) => PERIOD.min(age / 4),
        Retention::Checkpoints(_) | Retention::Unlimited => PERIOD,
    }
}

/// Waits until `bytes` more are uploaded, the key changes or `limit` has passed, and trims the journal meanwhile.
async fn wait(context: &Context, bytes: u64, limit: Duration) {
    let uploaded = || context.stats.lock().uploaded_bytes;
    let (began, before, key) = (Instant::now(), uploaded(), context.store.key());
    loop {
        sleep(context.options.interval).await;
        if let Err(error) = context.journal.trim_postponed().await {
            tracing::warn!(%error, "cannot trim the journal behind the archive");
        }
        if uploaded() - before >= bytes || began.elapsed() >= limit || context.store.key() != key {
            return;
        }
    }
}

async fn round(context: &Context) -> Result<Next, Error> {
    context.owner.claim(&context.store).await?;
    // A listing is not atomic: it is complete only up to the head at its beginning.
    let head = context.head();
    let catalog = context.store.catalog().await?;
    context.stats.lock().stored_bytes = catalog.bytes();
    let Some(timeline) = catalog.timeline(head.timeline) else { return Ok(Next::LeaveTimeline) };
    let listed = timeline.head().link;
    if listed > context.head().link && !context.journal_has(listed).await? {
        return Ok(Next::LeaveTimeline);
    }
    // Deletions come first, to make room in a full store. A store that forbids them still gets checkpoints.
    if let Err(error) = delete_obsolete(context, &catalog, timeline).await {
        context.report("delete expired objects", &error);
    }
    let remaining = bytes_until_checkpoint(context, timeline, head);
    if remaining == 0 {
        checkpoint::upload(context, &catalog, head.timeline).await?;
    }
    Ok(Next::After(remaining))
}

/// Checkpoints are spaced by their own size, so they cost about as much as the entries do, whatever the size of the state.
fn bytes_until_checkpoint(context: &Context, timeline: &Timeline, head: Point) -> u64 {
    let newest = timeline.newest_checkpoint();
    // Without a new checkpoint, clear text or a retired key would never expire.
    if newest.key != context.store.key() {
        return 0;
    }
    match timeline.chain(newest.end.link.slot, head.link) {
        Ok(steps) => {
            // A merged segment can begin before the checkpoint.
            let after = steps.iter().filter(|step| step.segment.after.slot >= newest.end.link.slot);
            let since = after.map(|step| step.segment.bytes).sum();
            newest.bytes.max(context.options.checkpoint_after).saturating_sub(since)
        }
        Err(error) => {
            tracing::warn!(%error, "objects were removed from the archive; writing a new checkpoint");
            0
        }
    }
}

async fn delete_obsolete(
    context: &Context,
    catalog: &Catalog,
    own: &Timeline,
) -> Result<(), Error> {
    let expired = context.options.retention.expired(catalog, own, context.now());
    let (checkpoints, mut rest): (Vec<Name>, Vec<Name>) =
        expired.into_iter().partition(|name| matches!(name.kind, Kind::Checkpoint { .. }));
    // In this order, an interruption leaves no checkpoint without its parts and segments.
    context.store.delete_all(checkpoints).await?;
    rest.append(&mut context.replaced.lock());
    context.store.delete_all(rest).await
}
