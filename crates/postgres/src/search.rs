//! Finds the primary among the hosts of an address.
//!
//! A former primary that comes back takes itself for the primary, and may be first in the list. Its
//! timeline gives it away, but only beside that of its successor. So whoever does not know the
//! primary asks all hosts at once, which is also the quickest way to one that is last in the list.

use std::time::Duration;

use address::postgres::Address;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::continuity::{Choice, Continuity};
use crate::failure::{Failure, FailureKind};
use crate::link::{ATTEMPT_DELAY, Link, Purpose, all_failed, first_of, positions};
use crate::lookout::Lookout;
use crate::query::SqlResult;

/// How long the other hosts are waited for in any case, once a primary has answered.
const BRIEF_WAIT: Duration = Duration::from_millis(100);

/// The further wait for a host that may be the successor, and is merely far away.
const LONG_WAIT: Duration = Duration::from_secs(5);

/// The hosts that get the [`LONG_WAIT`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WaitFor {
    /// Those that accept a TCP connection, so that a lost region hardly delays a start.
    Reachable,
    /// All, because a wrong choice would stop the member.
    All,
}

/// A search for a primary that the process may use.
#[derive(Clone, Copy)]
pub(crate) struct Search<'a> {
    pub(crate) address: &'a Address,
    pub(crate) lookout: &'a Lookout,
    pub(crate) continuity: &'a Continuity,
    pub(crate) purpose: Purpose,
}

impl Search<'_> {
    /// Finds a primary for a process that has had one.
    pub(crate) async fn beginning_with_known(self) -> SqlResult<Link> {
        let link = self.in_turn().await?;
        let lifetimes = link.lifetime.zip(self.continuity.present());
        let is_expected = lifetimes.is_none_or(|(found, own)| found == own || found.succeeds(own));
        if is_expected || self.address.hosts.len() == 1 {
            return Ok(link);
        }

        // While this process had no server, the others may have gone over to another one.
        drop(link);
        self.among_all(WaitFor::Reachable).await
    }

    /// Tries the known primary, and the other hosts only if that fails or is slow. A successor
    /// counts only if it has failed: being slow is no reason to leave a primary (`scouts.rs`).
    async fn in_turn(self) -> SqlResult<Link> {
        let Self { address, lookout, .. } = self;
        let known = lookout.primary();
        let is_known = move |position: usize| known.is_some_and(|known| known.position == position);
        let mut positions = positions(address);
        positions.sort_by_key(|position| !is_known(*position));

        let has_failed = &watch::Sender::new(false);
        let ordered = |position: usize| async move {
            let (host, opened) = self.attempt(position).await;
            let lifetimes = opened.as_ref().ok().and_then(|link| link.lifetime).zip(known);
            if is_known(position) {
                has_failed.send_replace(opened.is_err());
            } else if lifetimes.is_some_and(|(found, known)| found.succeeds(known.lifetime)) {
                drop(has_failed.subscribe().wait_for(|has_failed| *has_failed).await);
            }
            (host, opened)
        };
        first_of(positions.into_iter().map(ordered)).await
    }

    /// Tries all hosts at once. Of the primaries that answer in time, takes the one that is or was
    /// last in use, and otherwise the first in the order of the hosts.
    pub(crate) async fn among_all(self, wait_for: WaitFor) -> SqlResult<Link> {
        let address = self.address;
        let positions = positions(address);
        let rank = |link: &Link| positions.iter().position(|position| *position == link.position);
        let has_primary = &watch::Sender::new(false);
        let limited = |position: usize| async move {
            let patience = async {
                drop(has_primary.subscribe().wait_for(|has_primary| *has_primary).await);
                sleep(BRIEF_WAIT).await;
                if wait_for == WaitFor::All || is_reachable(address, position).await {
                    sleep(LONG_WAIT).await;
                }
            };
            tokio::select! {
                ended = self.attempt(position) => Some(ended),
                () = patience => None,
            }
        };
        let mut running: FuturesUnordered<_> = positions.clone().into_iter().map(limited).collect();

        let mut failures = Vec::new();
        let mut best: Option<Link> = None;
        while let Some(ended) = running.next().await {
            match ended {
                Some((_, Ok(link))) => {
                    has_primary.send_replace(true);
                    best = Some(match best {
                        None => link,
                        Some(best) if rank(&link) < rank(&best) => {
                            self.choose(link, best, wait_for).await?
                        }
                        Some(best) => self.choose(best, link, wait_for).await?,
                    });
                }
                Some((host, Err(failure))) => failures.push((host, failure)),
                None => {}
            }
        }
        best.ok_or_else(|| all_failed(&failures))
    }

    async fn choose(self, first: Link, second: Link, wait_for: WaitFor) -> SqlResult<Link> {
        // The process has missed entries on its primary, and a successor has all that it has seen.
        let seeks_successor = wait_for == WaitFor::All && self.continuity.present().is_some();
        let choice = match (first.lifetime, second.lifetime) {
            (None, Some(_)) => return Ok(second),
            (_, None) => return Ok(first),
            (Some(one), Some(other)) if one == other => return Ok(first),
            (Some(one), Some(other)) if seeks_successor && one.succeeds(other) => Choice::First,
            (Some(one), Some(other)) if seeks_successor && other.succeeds(one) => Choice::Second,
            (Some(one), Some(other)) => {
                self.continuity.choose((&first, one), (&second, other)).await?
            }
        };

        let (chosen, ignored) = match choice {
            Choice::First => (first, second),
            Choice::Second => (second, first),
            Choice::Neither => {
                let why = format!(
                    "{} and {} are both primaries, and Meridian uses both: stop the one that does \
                     not count, or remove it from --journal",
                    first.host, second.host
                );
                return Err(Failure::new(FailureKind::ReadOnly, why));
            }
        };
        if succeeds(&ignored, &chosen) {
            let copy = &ignored.host;
            tracing::warn!(
                copy,
                "ignoring a promoted standby, because the primary is still in use"
            );
        }
        Ok(chosen)
    }

    async fn attempt(self, position: usize) -> (String, SqlResult<Link>) {
        let acceptable = async {
            let mut link = Link::open_host(self.address, position, self.purpose).await?;
            self.lookout.refuse_former(&link)?;
            self.continuity.check(&mut link).await?;
            Ok(link)
        };
        (self.address.hosts[position].to_string(), acceptable.await)
    }
}

/// True if the host accepts a TCP connection soon, or has a Unix socket.
async fn is_reachable(address: &Address, position: usize) -> bool {
    let host = &address.hosts[position];
    if host.name.starts_with('/') {
        return true;
    }
    let name = address.addresses[position].map_or_else(|| host.name.clone(), |ip| ip.to_string());
    let Ok(Ok(found)) = timeout(2 * ATTEMPT_DELAY, dns::resolve(&name, host.port)).await else {
        return false;
    };
    matches!(timeout(ATTEMPT_DELAY, TcpStream::connect(found.as_slice())).await, Ok(Ok(_)))
}

fn succeeds(link: &Link, other: &Link) -> bool {
    link.lifetime.zip(other.lifetime).is_some_and(|(one, other)| one.succeeds(other))
}
