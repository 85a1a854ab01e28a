//! Watches the other hosts for a promotion while the primary does not answer.
//!
//! A session on a standby survives its promotion, and can write from then on. So the connections
//! are opened while the failover is still to come. Afterwards each needs only its set-up, which is
//! one round trip instead of seven with TLS and a password.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::{sleep, timeout};

use crate::address::Address;
use crate::lifetime::{self, Lifetime};
use crate::link::{Link, Purpose};
use crate::lookout::{Lookout, Primary};

/// The pause between two questions to a standby.
const POLL_PAUSE: Duration = Duration::from_millis(50);

/// A standby that takes longer to answer gets a new connection.
const POLL_TIMEOUT: Duration = Duration::from_millis(2500);

/// The pause before a host that has failed is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The watch ends when no request has been overdue for this long. It must outlast the gaps between
/// a request that has timed out and the next.
const LINGER: Duration = Duration::from_secs(3);

/// A host that has been promoted, and the connections to it.
struct Promoted {
    position: usize,
    lifetime: Lifetime,
    links: Vec<Link>,
}

/// Watches whenever a request is overdue, with `connections` to each standby. Never ends.
pub(crate) async fn run(lookout: &Lookout, address: &Address, connections: usize) {
    loop {
        lookout.alarm().await;
        let primary = lookout.primary().expect("only a known primary's requests become overdue");

        let mut scouts: FuturesUnordered<_> = (0..address.hosts.len())
            .filter(|position| *position != primary.position)
            .map(|position| scout(address, position, primary, connections))
            .collect();
        tokio::select! {
            Some(Promoted { position, lifetime, links }) = scouts.next() => {
                let host = &address.hosts[position];
                let timeline = lifetime.timeline;
                tracing::warn!(%host, timeline, "a standby of the database has been promoted");

                // The spares come first, because the news wakes those who need them.
                lookout.keep(links);
                lookout.found(position, lifetime);
            }
            () = lookout.promotion(primary.lifetime) => {}
            () = lookout.calm(LINGER) => {}
        }
    }
}

/// Completes when the host at `position` has succeeded `primary`.
async fn scout(address: &Address, position: usize, primary: Primary, count: usize) -> Promoted {
    loop {
        let pause = match watch_host(address, position, count).await {
            Some(found) if found.lifetime.succeeds(primary.lifetime) => return found,
            // The host is a former primary, or another way to the present one.
            Some(_) => LINGER,
            None => RETRY_PAUSE,
        };
        sleep(pause).await;
    }
}

/// Waits until the host is a primary that tells its timeline; `None` if its connection fails.
async fn watch_host(address: &Address, position: usize, count: usize) -> Option<Promoted> {
    let link = Link::open_host(address, position, Purpose::Unchecked).await.ok()?;
    let client = link.client();
    let ask = || async { timeout(POLL_TIMEOUT, lifetime::of(&client)).await.ok()?.ok()? };

    let mut links = vec![link];
    let mut lifetime = ask().await?;
    let promotion = async {
        while lifetime.timeline == 0 {
            sleep(POLL_PAUSE).await;
            lifetime = ask().await?;
        }
        Some(())
    };

    // Only a standby gets further connections, so the primary's limit is never touched.
    tokio::select! {
        biased;
        promoted = promotion => promoted?,
        never = open_more(address, position, count - 1, &mut links) => match never {},
    }
    Some(Promoted { position, lifetime, links })
}

async fn open_more(
    address: &Address,
    position: usize,
    count: usize,
    links: &mut Vec<Link>,
) -> Infallible {
    let mut opening: FuturesUnordered<_> =
        (0..count).map(|_| Link::open_host(address, position, Purpose::Unchecked)).collect();
    while let Some(opened) = opening.next().await {
        links.extend(opened.ok());
    }
    pending().await
}
