//! Finds a new write region while the old one is silent.
//!
//! A region that is lost answers nothing, not even that it no longer takes writes. Requests to it
//! would wait for their timeouts, which double, and the account is otherwise read once a minute.
//! So while a request is overdue, the account is read several times a second. When it names another
//! write region, the waiting requests end with an unknown outcome, and their callers repeat them.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::{Mutex, MutexGuard, Notify};
use tokio::time::{sleep, timeout};

use crate::failure::{Failure, FailureKind};

/// A request is overdue after this long.
const OVERDUE: Duration = Duration::from_millis(500);

/// The least time between the beginnings of two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The limit of one check, with the new client that it may open. Checks overlap, because the
/// account's own address may lead to the silent region until the failover.
const CHECK_TIMEOUT: Duration = Duration::from_secs(8);

/// Connects the requests of a container with the task that looks for a new write region.
#[derive(Default)]
pub(super) struct Suspicion {
    /// Signalled again and again while a request is overdue, and once by one that has failed.
    raised: Notify,
    changed: Notify,
    switching: Mutex<()>,
}

impl Suspicion {
    /// Awaits a request, unless its region is left first.
    pub(super) async fn unless_failed_over<T>(
        &self,
        answer: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        // This comes before the request picks its client, so that no change falls in between.
        let changed = self.changed.notified();
        let answer = tokio::select! {
            biased;
            answer = answer => answer,
            () = changed => {
                let why = "a region of the account has been left";
                return Err(Failure::new(FailureKind::Ambiguous, why));
            }
            never = self.raise_when_overdue() => match never {},
        };

        if answer.as_ref().is_err_and(|failure| failure.kind == FailureKind::Ambiguous) {
            self.raised.notify_one();
        }
        answer
    }

    async fn raise_when_overdue(&self) -> ! {
        sleep(OVERDUE).await;
        loop {
            self.raised.notify_one();
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Ends the requests that wait.
    pub(super) fn route_changed(&self) {
        self.changed.notify_waiters();
    }

    /// The right to open a client for a new write region; `None` while another check has it.
    pub(super) fn begin_switch(&self) -> Option<MutexGuard<'_, ()>> {
        self.switching.try_lock().ok()
    }

    /// Runs `check` while there is a suspicion. Never ends, and has no timer while there is none.
    pub(super) async fn look_out<F: Future<Output = ()>>(&self, check: impl Fn() -> F) {
        let mut checks = FuturesUnordered::new();
        let mut pause = Duration::ZERO;
        loop {
            let due = async move {
                sleep(pause).await;
                self.raised.notified().await;
            };
            tokio::pin!(due);
            loop {
                tokio::select! {
                    () = &mut due => break,
                    Some(_) = checks.next() => {}
                }
            }
            checks.push(timeout(CHECK_TIMEOUT, check()));
            pause = CHECK_INTERVAL;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_silent_request_ends_soon_after_the_failover_although_earlier_checks_hang() {
        let suspicion = &Suspicion::default();
        let failover = Instant::now() + Duration::from_secs(30);
        let check = || async move {
            if Instant::now() < failover {
                pending::<()>().await;
            }
            suspicion.route_changed();
        };

        let request = suspicion.unless_failed_over(pending::<Result<(), Failure>>());
        let answer = tokio::select! {
            answer = request => answer,
            () = suspicion.look_out(check) => unreachable!("the lookout never ends"),
        };
        assert_eq!(answer.map_err(|failure| failure.kind), Err(FailureKind::Ambiguous));
        assert!((failover..=failover + CHECK_INTERVAL).contains(&Instant::now()));
    }
}
