//! Finds the primary among the hosts of an address.
//!
//! A former primary that comes back takes itself for the primary, and may be first in the list. Its
//! timeline gives it away, but only beside that of its successor. So whoever does not know the
//! primary asks all hosts at once, which is also the quickest way to one that is last in the list.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::{Instant, timeout_at};

use crate::address::Address;
use crate::link::{ATTEMPT_DELAY, Link, Purpose, all_failed, first_of, positions};
use crate::lookout::Lookout;
use crate::query::SqlResult;

/// How long the other hosts are waited for if a primary has lost its standbys. That is how a former
/// one looks, and it could not commit meanwhile anyway.
const DOUBT: Duration = Duration::from_secs(5);

/// Tries the known primary, and the other hosts only if that fails or is slow.
pub(crate) async fn in_turn(
    address: &Address,
    lookout: &Lookout,
    purpose: Purpose,
) -> SqlResult<Link> {
    let known = lookout.primary().map(|primary| primary.position);
    let mut positions = positions(address);
    positions.sort_by_key(|position| Some(*position) != known);
    first_of(positions.into_iter().map(|position| attempt(address, lookout, position, purpose)))
        .await
}

/// Tries all hosts at once. Of the primaries that answer in time, takes the one with the highest
/// timeline, and otherwise the first in the order of the hosts.
pub(crate) async fn among_all(
    address: &Address,
    lookout: &Lookout,
    purpose: Purpose,
) -> SqlResult<Link> {
    let positions = positions(address);
    let rank = |link: &Link| positions.iter().position(|position| *position == link.position);
    let mut running: FuturesUnordered<_> =
        positions.iter().map(|position| attempt(address, lookout, *position, purpose)).collect();

    let mut failures = Vec::new();
    let mut best = loop {
        match running.next().await {
            Some((_, Ok(link))) => break link,
            Some((host, Err(failure))) => failures.push((host, failure)),
            None => return Err(all_failed(&failures)),
        }
    };

    let mut deadline = Instant::now() + patience(&best);
    while let Ok(Some((_, opened))) = timeout_at(deadline, running.next()).await {
        let Ok(link) = opened else { continue };
        if succeeds(&link, &best) || (!succeeds(&best, &link) && rank(&link) < rank(&best)) {
            deadline = Instant::now() + patience(&link);
            best = link;
        }
    }
    Ok(best)
}

async fn attempt(
    address: &Address,
    lookout: &Lookout,
    position: usize,
    purpose: Purpose,
) -> (String, SqlResult<Link>) {
    let opened = Link::open_host(address, position, purpose).await;
    let accepted = opened.and_then(|link| lookout.refuse_former(&link).map(|()| link));
    (address.hosts[position].to_string(), accepted)
}

/// How long to wait for a better server than that of `link`.
fn patience(link: &Link) -> Duration {
    if link.lacks_standby { DOUBT } else { ATTEMPT_DELAY }
}

fn succeeds(link: &Link, other: &Link) -> bool {
    link.lifetime.zip(other.lifetime).is_some_and(|(one, other)| one.succeeds(other))
}
