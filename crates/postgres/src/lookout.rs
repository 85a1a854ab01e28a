//! Knows which host is the primary, and frees the requests that wait for a former one.
//!
//! A primary that vanishes with its region closes no connection and refuses none. Its requests
//! would wait for their timeouts, which double, and a new connection for the silent host, long
//! after a standby was promoted. So a request that is overdue has the hosts watched. Once it is
//! decided that a successor takes over, all requests to the old primary end with an unknown
//! outcome, and the next ones take the connections that were opened for the watch.
//!
//! Of two servers that both commit, no check of a connection can tell the right one. A member that
//! changed sides would fork the history, which is why `scouts.rs` leaves no primary that works.

use std::future::pending;
use std::time::Duration;

use address::postgres::Address;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::failure::{Failure, FailureKind};
use crate::lifetime::Lifetime;
use crate::link::Link;
use crate::query::SqlResult;

/// A request is overdue when it takes this much longer than its round trips.
const OVERDUE: Duration = Duration::from_millis(300);

/// The round trips of a new connection with TLS and a password.
const CONNECT_ROUND_TRIPS: u32 = 8;

/// For how long a connection that nobody has used counts as fresh.
const FRESH_FOR: Duration = Duration::from_secs(10);

/// The server that takes the writes, as far as is known.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Primary {
    /// The index of its host in the address.
    pub(crate) position: usize,
    pub(crate) lifetime: Lifetime,
    /// The quickest round trip that a connection to it has had at its set-up.
    pub(crate) distance: Duration,
}

/// A connection that was opened before it was needed.
pub(crate) struct Spare {
    link: Link,
    since: Instant,
}

impl Spare {
    pub(crate) fn new(link: Link) -> Self {
        Self { link, since: Instant::now() }
    }

    /// The connection, unless it has been idle for so long that a new one is the better bet.
    pub(crate) fn into_fresh(self) -> Option<Link> {
        (self.since.elapsed() < FRESH_FOR && !self.link.is_closed()).then_some(self.link)
    }
}

/// What the connections of one journal or pool know about the hosts of their address.
pub(crate) struct Lookout {
    has_other_hosts: bool,
    /// `None` until a server has told its lifetime.
    primary: watch::Sender<Option<Primary>>,
    /// The number of requests that are overdue.
    overdue: watch::Sender<usize>,
    /// Connections to the primary that are not set up yet.
    spares: Mutex<Vec<Spare>>,
}

/// Counts a request as overdue until it is dropped.
struct Overdue<'a>(&'a watch::Sender<usize>);

impl Drop for Overdue<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

impl Lookout {
    pub(crate) fn new(address: &Address) -> Self {
        Self {
            has_other_hosts: address.hosts.len() > 1,
            primary: watch::Sender::new(None),
            overdue: watch::Sender::new(0),
            spares: Mutex::default(),
        }
    }

    pub(crate) fn primary(&self) -> Option<Primary> {
        *self.primary.borrow()
    }

    /// Refuses a server that another host has replaced, or that lacks the journal which another
    /// has. The primary's own host may go back to an earlier state: it was restored or emptied
    /// then, which the member has to find out.
    pub(crate) fn refuse_former(&self, link: &Link) -> SqlResult<()> {
        let Some(primary) = self.primary().filter(|it| it.position != link.position) else {
            return Ok(());
        };
        let Some(lifetime) = link.lifetime else {
            let why = "lacks the journal's tables, which another host has had: bring that one back";
            return Err(Failure::new(FailureKind::ReadOnly, why));
        };
        if !primary.lifetime.succeeds(lifetime) {
            return Ok(());
        }
        let why = format!(
            "is a former primary (its timeline is {}, and another host was promoted to {}): make \
             it a standby; if it is meant to take over again, restart the members",
            lifetime.timeline, primary.lifetime.timeline
        );
        Err(Failure::new(FailureKind::ReadOnly, why))
    }

    /// Notes that the host at `position` takes the writes.
    pub(crate) fn found(&self, position: usize, lifetime: Lifetime, distance: Duration) {
        self.primary.send_if_modified(|primary| match primary {
            Some(known) if known.position == position && known.lifetime == lifetime => {
                known.distance = distance.min(known.distance);
                false
            }
            Some(known) if known.position != position && known.lifetime.succeeds(lifetime) => false,
            _ => {
                *primary = Some(Primary { position, lifetime, distance });
                true
            }
        });
    }

    /// Replaces the spare connections.
    pub(crate) fn keep(&self, links: impl IntoIterator<Item = Link>) {
        *self.spares.lock() = links.into_iter().map(Spare::new).collect();
    }

    /// A spare connection. Those that are no longer fresh are closed.
    pub(crate) fn take_spare(&self) -> Option<Link> {
        let mut spares = self.spares.lock();
        std::iter::from_fn(|| spares.pop()).find_map(Spare::into_fresh)
    }

    /// True if another server has been promoted in place of that of `link`.
    pub(crate) fn is_replaced(&self, link: &Link) -> bool {
        let both = self.primary().zip(link.lifetime);
        both.is_some_and(|(primary, lifetime)| primary.lifetime.succeeds(lifetime))
    }

    /// Awaits an answer over `link`, unless its server is replaced first.
    pub(crate) async fn unless_replaced<T>(
        &self,
        link: &Link,
        answer: impl Future<Output = T>,
    ) -> SqlResult<T> {
        tokio::select! {
            biased;
            answer = answer => Ok(answer),
            () = self.replacement(link.lifetime, 2 * link.distance()) => Err(replaced()),
        }
    }

    /// Completes when the primary that is known now has been replaced. For a caller that is trying
    /// to connect.
    pub(crate) fn failover(&self) -> impl Future<Output = ()> + Send + '_ {
        let primary = self.primary();
        let expected = primary.map_or(Duration::ZERO, |it| CONNECT_ROUND_TRIPS * it.distance);
        self.replacement(primary.map(|primary| primary.lifetime), expected)
    }

    async fn replacement(&self, of: Option<Lifetime>, expected: Duration) {
        let Some(of) = of else { return pending().await };
        if !self.has_other_hosts || of.timeline == 0 {
            return pending().await;
        }

        tokio::select! {
            () = self.promotion(of) => {}
            never = self.count_as_overdue(OVERDUE + expected) => match never {},
        }
    }

    async fn count_as_overdue(&self, after: Duration) -> ! {
        sleep(after).await;
        self.overdue.send_modify(|count| *count += 1);
        let _counted = Overdue(&self.overdue);
        pending().await
    }

    /// Completes once the primary is a server that succeeds the one with the lifetime `of`.
    pub(crate) async fn promotion(&self, of: Lifetime) {
        let mut primary = self.primary.subscribe();
        drop(primary.wait_for(|primary| primary.is_some_and(|it| it.lifetime.succeeds(of))).await);
    }

    pub(crate) fn has_overdue(&self) -> bool {
        *self.overdue.borrow() > 0
    }

    /// Completes once a request is overdue.
    pub(crate) async fn alarm(&self) {
        drop(self.overdue.subscribe().wait_for(|count| *count > 0).await);
    }

    /// Completes once no request has been overdue for `span`.
    pub(crate) async fn calm(&self, span: Duration) {
        let mut overdue = self.overdue.subscribe();
        loop {
            drop(overdue.wait_for(|count| *count == 0).await);
            if tokio::time::timeout(span, overdue.changed()).await.is_err() {
                return;
            }
        }
    }
}

/// The failure of a request to a server that is no longer the primary.
pub(crate) fn replaced() -> Failure {
    Failure::new(FailureKind::Replaced, "another server has been promoted")
}
