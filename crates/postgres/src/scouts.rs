//! Watches the hosts of an address while a request is overdue, and decides when to leave the
//! primary.
//!
//! A promotion alone is no reason to leave. The standby may have been promoted for a drill, and a
//! member that went there while the others stay would begin a second history. So all of this must
//! hold:
//!
//! * Another host has the same tables and a higher timeline, passes the checks of a connection, and
//!   has what this process has seen acknowledged.
//! * A request is overdue at this moment.
//! * For a while the old primary has not been *fit*: on a connection that is opened for this, it
//!   has not answered, or is a standby, or has lost all the standbys that its commits wait for.
//!
//! A session on a standby survives its promotion, and can write from then on. So the connections
//! are opened while the failover is still to come. Afterwards each needs only its set-up, which is
//! one round trip instead of seven with TLS and a password.

use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use address::postgres::{Address, Durability};
use futures::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::database::Database;
use crate::failure::{Failure, FailureKind};
use crate::guarantee::inspect_server;
use crate::lifetime::{self, Lifetime};
use crate::link::{Link, Purpose};
use crate::lookout::Primary;
use crate::query::SqlResult;

/// The pause between two questions to a standby.
const POLL_PAUSE: Duration = Duration::from_millis(50);

/// A server that takes longer to answer gets a new connection.
const POLL_TIMEOUT: Duration = Duration::from_millis(2500);

/// The pause between two questions to the primary, and before a host that has failed is tried
/// again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// That pause after a failure that needs an operator, such as a refused login.
const REFUSAL_PAUSE: Duration = Duration::from_secs(30);

/// The primary is left when it has not been fit for this long and this many round trips, which are
/// those of a new connection and one question.
const UNFIT_FOR: Duration = Duration::from_secs(1);
const UNFIT_ROUND_TRIPS: u32 = 8;

/// The watch ends when no request has been overdue for this long. It must outlast the gaps between
/// a request that has timed out and the next.
const LINGER: Duration = Duration::from_secs(3);

/// A host that takes writes, and the connections to it.
struct Writable {
    position: usize,
    lifetime: Lifetime,
    links: Vec<Link>,
}

/// One period in which requests to a primary are overdue.
struct Watch<'a> {
    database: &'a Database,
    primary: Primary,
    /// The connections to keep to each standby.
    connections: usize,
    /// When the primary was last found fit, or else when the watch began.
    last_fit: Mutex<Instant>,
    /// Set once a refusal has been logged, by any watch.
    has_warned: &'a AtomicBool,
}

/// Watches whenever a request is overdue, with `connections` to each standby. Never ends.
pub(crate) async fn run(database: &Database, connections: usize) {
    let Database { lookout, address, .. } = database;
    let has_warned = &AtomicBool::new(false);
    loop {
        lookout.alarm().await;
        let primary = lookout.primary().expect("only a known primary's requests become overdue");
        let last_fit = Mutex::new(Instant::now());
        let watch = &Watch { database, primary, connections, last_fit, has_warned };

        let mut scouts: FuturesUnordered<_> = (0..address.hosts.len())
            .filter(|position| *position != primary.position)
            .map(|position| watch.scout(position))
            .collect();
        tokio::select! {
            Some(Writable { position, lifetime, links }) = scouts.next() => {
                let host = &address.hosts[position];
                let timeline = lifetime.timeline;
                tracing::warn!(%host, timeline, "leaving the database's primary for its successor");

                // The spares come first, because the news wakes those who need them.
                let distance = links[0].distance();
                lookout.keep(links);
                lookout.found(position, lifetime, distance);
            }
            never = watch.examine_primary() => match never {},
            () = lookout.promotion(primary.lifetime) => {}
            () = lookout.calm(LINGER) => {}
        }
        drop(scouts);

        // The requests to the old primary need a moment to end, and say nothing of the new one.
        sleep(RETRY_PAUSE).await;
    }
}

impl Watch<'_> {
    /// Keeps `last_fit` current.
    async fn examine_primary(&self) -> ! {
        loop {
            let Err(failure) = self.question_primary().await;

            // A server that turns this connection away may well serve the others.
            let is_alive = !failure.is_transient() || failure.is_out_of_connections();
            if is_alive {
                *self.last_fit.lock() = Instant::now() + REFUSAL_PAUSE;
            }
            sleep(if is_alive { REFUSAL_PAUSE } else { RETRY_PAUSE }).await;
        }
    }

    async fn question_primary(&self) -> SqlResult<!> {
        let address = &self.database.address;
        let link = Link::open_host(address, self.primary.position, Purpose::Unchecked).await?;
        let client = link.client();
        loop {
            if !in_time(inspect_server(&client, true, Durability::Detect)).await?.lacks_standby {
                *self.last_fit.lock() = Instant::now();
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// True if a successor may be used now.
    fn may_leave(&self) -> bool {
        let needed = UNFIT_FOR + self.primary.distance * UNFIT_ROUND_TRIPS;
        self.last_fit.lock().elapsed() >= needed && self.database.lookout.has_overdue()
    }

    /// Completes when the host at `position` is to take the primary's place.
    async fn scout(&self, position: usize) -> Writable {
        loop {
            let pause = match self.find_successor(position).await {
                Ok(Some(successor)) => return successor,
                // The host is a former primary, or another way to the present one.
                Ok(None) => LINGER,
                Err(failure) if failure.is_transient() => RETRY_PAUSE,
                Err(why) => {
                    if !self.has_warned.swap(true, Ordering::Relaxed) {
                        let host = &self.database.address.hosts[position];
                        tracing::warn!(%host, %why, "cannot use this host after a failover");
                    }
                    // The promoted server's settings are often corrected a moment later.
                    if why.kind == FailureKind::Unsafe { UNFIT_FOR } else { REFUSAL_PAUSE }
                }
            };
            sleep(pause).await;
        }
    }

    async fn find_successor(&self, position: usize) -> SqlResult<Option<Writable>> {
        let Database { address, options, continuity, .. } = self.database;
        let mut found = until_writable(address, position, self.connections).await?;
        if !found.lifetime.succeeds(self.primary.lifetime) {
            return Ok(None);
        }

        // The primary may come back during the set-up, so it is judged before and after.
        loop {
            if self.may_leave() {
                in_time(found.links[0].set_up(address, options.unsafe_no_fsync)).await?;
                continuity.check(&mut found.links[0]).await?;
                if self.may_leave() {
                    return Ok(Some(found));
                }
            }
            sleep(POLL_PAUSE).await;
        }
    }
}

/// Waits until the host is a primary that tells its timeline, with up to `count` connections.
async fn until_writable(address: &Address, position: usize, count: usize) -> SqlResult<Writable> {
    let link = Link::open_host(address, position, Purpose::Unchecked).await?;
    let client = link.client();
    let ask = || async {
        let no_tables = || Failure::new(FailureKind::Unreachable, "it has no journal");
        in_time(lifetime::of(&client)).await?.ok_or_else(no_tables)
    };

    let mut links = vec![link];
    let mut lifetime = ask().await?;
    let promotion = async {
        while lifetime.timeline == 0 {
            sleep(POLL_PAUSE).await;
            lifetime = ask().await?;
        }
        SqlResult::Ok(())
    };

    // Only a standby gets further connections, so a primary's limit is not touched.
    tokio::select! {
        biased;
        promoted = promotion => promoted?,
        never = open_more(address, position, count - 1, &mut links) => match never {},
    }
    Ok(Writable { position, lifetime, links })
}

async fn open_more(address: &Address, position: usize, count: usize, links: &mut Vec<Link>) -> ! {
    let mut opening: FuturesUnordered<_> =
        (0..count).map(|_| Link::open_host(address, position, Purpose::Unchecked)).collect();
    while let Some(opened) = opening.next().await {
        links.extend(opened.ok());
    }
    pending().await
}

async fn in_time<T>(answer: impl Future<Output = SqlResult<T>>) -> SqlResult<T> {
    let late = |_| Failure::new(FailureKind::Unreachable, "no answer in time");
    timeout(POLL_TIMEOUT, answer).await.map_err(late)?
}
