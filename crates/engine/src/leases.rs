//! Keep-alive and time-to-live: the lease operations that need no journal entry. Grants and
//! revocations are commands.
//!
//! An acknowledged renewal is a promise that the lease lives for its whole time from then on. It is
//! mostly kept in the leader's memory only, so three things uphold it:
//!
//! * Only the leader ends leases, and by the same clock that takes the renewals
//!   (`commit/lease_clock.rs`).
//! * A lease's first renewal in an epoch goes through the journal, and the next leader gives such a
//!   lease its full time. That covers all renewals before its epoch.
//! * A leader that was replaced may still grant renewals, of which its successor never hears. So a
//!   renewal is acknowledged only after the journal has shown that the epoch had not ended.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use basics::EngineError;
use bytes::Bytes;
use futures::future::{Either, select};
use state::{Command, LeaseId, Reply, State, View};

use crate::commit::{Renewal, Shared};
use crate::replication::{DriverHandle, DriverSlot, LeaseRequest, LeaseResponse};
use crate::status::Role;

/// The commit loop copies the keys of a lease up to this size, in which each counts a little more
/// than its bytes.
const MAX_COPIED_KEYS: usize = 256 << 10;

/// The keys that are attached to a lease.
#[derive(Clone, Debug)]
pub enum LeaseKeys {
    /// Copies of them, sorted.
    Copied(Vec<Bytes>),
    /// They are too many to copy. [`state::Selection::Leased`] finds them in this view.
    InView(Arc<View>),
}

impl LeaseKeys {
    fn of(state: &State, id: LeaseId) -> Self {
        let mut copies = Vec::new();
        let mut bytes = 0;
        for key in state.leases().keys(id) {
            bytes += size_of::<Bytes>() + key.len();
            if bytes > MAX_COPIED_KEYS {
                return Self::InView(Arc::new(state.view()));
            }
            copies.push(Bytes::copy_from_slice(key));
        }
        Self::Copied(copies)
    }
}

/// The result of [`Leases::time_to_live`].
#[derive(Clone, Debug)]
pub struct LeaseStatus {
    /// The remaining seconds; 0 once the lease has expired.
    pub ttl: i64,
    /// The granted seconds.
    pub granted_ttl: i64,
    /// The attached keys, if they were asked for.
    pub keys: LeaseKeys,
}

/// Access to the deadlines of leases, from [`Engine::leases`](crate::Engine::leases). A standalone
/// member uses its lease clock directly; in a cluster the requests go to the leader's.
#[derive(Clone, Copy)]
pub struct Leases<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) driver: &'a DriverSlot,
}

impl Leases<'_> {
    /// Resets a lease to its full TTL and returns that in seconds; 0 if the lease does not exist.
    ///
    /// # Errors
    /// If the engine is stopping, or the leader or the journal does not respond in time.
    pub async fn keep_alive(self, id: LeaseId) -> Result<i64, EngineError> {
        if self.shared.inbox.is_closed() {
            return Err(EngineError::Stopped);
        }

        if let Some(driver) = self.driver.get() {
            return self.renew_at_leader(&driver, id).await;
        }

        // A standalone member has no successor to fear, and needs no request to its journal.
        if let Some(ttl) = self.try_renew(id) {
            return Ok(ttl);
        }

        // The lease has expired, but the client hears of that only when the revocation is durable.
        // A restart before then would bring the lease back.
        let after_revocation = async {
            loop {
                // This is created before the look at the lease, so that no revocation is missed in
                // between.
                let removed = self.shared.leases.removed();
                if let Some(ttl) = self.try_renew(id) {
                    return ttl;
                }
                removed.await;
            }
        };
        tokio::time::timeout(self.shared.options.request_timeout, after_revocation)
            .await
            .map_err(|_| EngineError::Timeout)
    }

    /// Lets no lease expire on this member any more, because it is about to stop and takes no
    /// renewals. Whoever leads next ends them.
    pub fn stop_expiry(self) {
        self.shared.leases.stop();
    }

    /// The response to a renewal by the local clock; `None` while the lease is expiring.
    fn try_renew(self, id: LeaseId) -> Option<i64> {
        match self.shared.leases.renew(id, self.shared.clock.monotonic()) {
            Renewal::Renewed(ttl) => Some(ttl),
            Renewal::Absent => Some(0),
            Renewal::Expiring => None,
        }
    }

    async fn renew_at_leader(self, driver: &DriverHandle, id: LeaseId) -> Result<i64, EngineError> {
        let current_epoch = || self.shared.status.lock().epoch;
        let epoch = current_epoch();
        let response = driver.lease_request(LeaseRequest::Renew(id)).await?;

        // For a far member, the leader has made the check below.
        if let LeaseResponse::Renewed(seconds) = response {
            return Ok(seconds);
        }

        if basics::planted("renewal-unchecked")
            && let LeaseResponse::Seconds(Some(seconds)) = response
        {
            return Ok(seconds);
        }
        if let LeaseResponse::Seconds(seconds) = response {
            // The journal is asked after the response, so it shows whatever happened before it.
            driver.catch_up().await?;
            match seconds {
                // The epoch has lasted, so its leader granted the renewal. The next epoch starts
                // after the renewal and resets the lease.
                Some(seconds) if current_epoch() == epoch => return Ok(seconds),
                Some(_) => {}
                // The leader wants the renewal in the journal, or has missed a grant by a detached
                // member, unless the state has no such lease either.
                None => {
                    let ttl = self.shared.inspect(move |state| state.leases().ttl(id)).await?;
                    if ttl.is_none() {
                        return Ok(0);
                    }
                }
            }
        }

        // Without a reliable response from the leader, the renewal goes through the journal, where
        // every leader sees it.
        match self.shared.commit_internal(Command::LeaseRenew { ids: vec![id] }).await?.result {
            Ok(Reply::LeaseRenew(seconds)) => Ok(seconds.first().copied().unwrap_or(0)),
            _ => Err(EngineError::Timeout),
        }
    }

    /// The remaining TTL of a lease; `None` if it does not exist.
    ///
    /// # Errors
    /// As [`Leases::keep_alive`].
    pub async fn time_to_live(
        self,
        id: LeaseId,
        with_keys: bool,
    ) -> Result<Option<LeaseStatus>, EngineError> {
        let Some(driver) = self.driver.get() else {
            let found = self.find(id, with_keys).await?;
            let remaining = self.shared.leases.remaining(id, self.shared.clock.monotonic());
            return Ok(found.map(|it| LeaseStatus { ttl: remaining.unwrap_or(it.ttl), ..it }));
        };

        // A leader that has been replaced knows nothing of the latest renewals, so its successor is
        // asked in turn.
        let current_epoch = || self.shared.status.lock().epoch;
        loop {
            let epoch = current_epoch();
            let status = self.status_at_leader(&driver, id, with_keys).await?;
            if current_epoch() == epoch {
                return Ok(status);
            }
        }
    }

    /// A lease with the time that the leader gives it. This catches up with the journal, and so
    /// with any later epoch.
    async fn status_at_leader(
        self,
        driver: &DriverHandle,
        id: LeaseId,
        with_keys: bool,
    ) -> Result<Option<LeaseStatus>, EngineError> {
        // Each of the two takes a round trip, so they overlap. A lease that does not exist needs no
        // answer from the leader.
        let found = self.find(id, with_keys);
        let remaining = async {
            // This member's own clock will answer, and must have the renewals of all others.
            let role = self.shared.status.lock().role;
            if role != Role::Follower {
                driver.catch_up().await?;
            }
            driver.lease_request(LeaseRequest::Remaining(id)).await
        };
        let (found, response) = match select(pin!(found), pin!(remaining)).await {
            Either::Left((Ok(Some(found)), remaining)) => (Some(found), remaining.await),
            Either::Left((none_or_error, _)) => return none_or_error,
            Either::Right((response, found)) => (found.await?, response),
        };
        let Some(found) = found else { return Ok(None) };

        // The state says that the lease exists. If the leader cannot say for how long, the granted
        // time is reported.
        match response? {
            LeaseResponse::Seconds(Some(ttl)) => Ok(Some(LeaseStatus { ttl, ..found })),
            _ => Ok(Some(found)),
        }
    }

    /// A lease as the state has it, which is with all of its time left.
    async fn find(self, id: LeaseId, with_keys: bool) -> Result<Option<LeaseStatus>, EngineError> {
        if let Some(driver) = self.driver.get() {
            // Another member may have granted the lease a moment ago.
            driver.catch_up().await?;
        }

        let found = self.shared.inspect(move |state| {
            let ttl = state.leases().ttl(id)?;
            let keys =
                if with_keys { LeaseKeys::of(state, id) } else { LeaseKeys::Copied(Vec::new()) };
            Some(LeaseStatus { ttl, granted_ttl: ttl, keys })
        });
        found.await
    }

    /// All leases, ordered by the leader's deadlines if it can be reached.
    pub async fn list(self) -> Vec<LeaseId> {
        let Some(driver) = self.driver.get() else { return self.by_expiry() };

        // In a partition only the journal has the grants of all members. As in etcd, an outage does
        // not make the list fail.
        let caught_up =
            tokio::time::timeout(self.shared.options.request_timeout / 4, driver.catch_up());
        let (response, caught_up) =
            tokio::join!(driver.lease_request(LeaseRequest::Leases), caught_up);
        let Ok(LeaseResponse::Leases(mut leases)) = response else { return self.by_expiry() };
        if matches!(caught_up, Ok(Ok(()))) {
            let mut unlisted = BTreeSet::from_iter(self.by_expiry());
            leases.retain(|id| unlisted.remove(id));
            leases.extend(unlisted);
        }
        leases
    }

    /// All leases, ordered by this member's own deadlines.
    #[must_use]
    pub fn by_expiry(self) -> Vec<LeaseId> {
        self.shared.leases.by_expiry()
    }

    /// A positive id for a grant that names none.
    #[must_use]
    pub fn random_id(self) -> LeaseId {
        LeaseId(rand::random_range(1..i64::MAX))
    }
}
