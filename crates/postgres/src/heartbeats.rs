//! The task that keeps a process in its database's registry, over a connection of its own. A
//! heartbeat waits for the standbys, so it would hold up the reads of any other connection.
//! `continuity` explains what the registry is for.

use std::future::pending;
use std::time::Duration;

use basics::Backoff;
use futures::future::OptionFuture;
use journal::remote::Role;
use tokio::time::{Instant, sleep, timeout};

use crate::database::Database;
use crate::failure::{Failure, FailureKind};
use crate::lifetime::Lifetime;
use crate::link::Link;
use crate::query::SqlResult;

/// The pauses after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// The pause between two looks at a lifetime that has no verdict yet.
const LOOK_PAUSE: Duration = Duration::from_millis(50);

/// How soon a closed connection is noticed between two heartbeats.
const CLOSED_CHECK: Duration = Duration::from_secs(1);

/// A heartbeat that waits for a standby keeps its session when it is given up, so that is rare.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(600);

/// Never ends.
pub(crate) async fn run(database: &Database) {
    let interval = database.options.heartbeat_interval;
    let mut backoff = BACKOFF;
    loop {
        let failover = database.lookout.failover();
        let connected = tokio::select! {
            connected = database.connect(Role::Background) => connected,
            () = failover => continue,
        };

        let failure = match connected {
            Ok(link) => {
                // A compatible database tells no lifetime.
                let Some(lifetime) = link.lifetime.or(database.continuity.present()) else {
                    drop(link);
                    return pending().await;
                };
                let mut has_looked = false;
                let beating = beat(database, &link, lifetime, interval, || {
                    has_looked = true;
                    backoff.reset();
                });
                let failure = tokio::select! {
                    Err(failure) = beating => Some(failure),
                    () = database.continuity.end_of(lifetime) => None,
                };
                if has_looked {
                    database.continuity.hear_out(&link, lifetime).await;
                }
                let Some(failure) = failure else { continue };
                failure
            }
            Err(failure) => failure,
        };

        // The connections that clients wait for report the same failure.
        tracing::debug!(%failure, "cannot send a heartbeat to the database");

        // Writes wait for the verdict on a new server, which this task must not put off.
        let known = database.continuity.present();
        let change = OptionFuture::from(known.map(|known| database.continuity.end_of(known)));
        tokio::select! {
            () = sleep(backoff.next_pause()) => {}
            Some(()) = change => {}
        }
    }
}

/// Looks at the registry and commits a heartbeat, round after round.
async fn beat(
    Database { continuity, .. }: &Database,
    link: &Link,
    lifetime: Lifetime,
    interval: Duration,
    mut after_round: impl FnMut(),
) -> SqlResult<!> {
    if link.lifetime != Some(lifetime) {
        return Err(Failure::new(FailureKind::Absent, "the server has no journal"));
    }
    continuity.listen(link, lifetime).await?;
    loop {
        while !continuity.look(link, lifetime).await? {
            sleep(LOOK_PAUSE).await;
        }

        let late = |_| Failure::new(FailureKind::Unreachable, "a heartbeat has had no answer");
        timeout(HEARTBEAT_TIMEOUT, continuity.heartbeat(link, lifetime)).await.map_err(late)??;
        after_round();

        let began = Instant::now();
        while began.elapsed() < interval && !link.is_closed() {
            sleep(CLOSED_CHECK.min(interval)).await;
        }
    }
}
