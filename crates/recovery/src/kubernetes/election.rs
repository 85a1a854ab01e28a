//! The Lease by which the replicas of a controller elect their leader, as client-go uses it.
//!
//! A candidate takes a Lease that has no holder, or that has not changed for its duration. A leader
//! that finds another holder stops before that duration is over.

use std::time::Duration;

use bytes::Bytes;
use state::Timestamp;

use super::objects::{LeaseSpec, Object, Time};

/// Kubernetes' default, which is many renewals of a rollback.
const MIN_SECONDS: i32 = 15;

/// One version of such a Lease.
pub(crate) struct Election {
    object: Object,
    spec: LeaseSpec,
}

impl Election {
    /// `None` unless the value of a Lease can be read and has been acquired. Those that only show
    /// that something runs never are.
    pub(crate) fn read(value: &[u8]) -> Option<Self> {
        let object = Object::read(value)?;
        let spec: LeaseSpec = object.spec()?;
        spec.acquire_time.is_some().then_some(Self { object, spec })
    }

    pub(crate) fn duration(&self) -> Duration {
        Duration::from_secs(self.spec.lease_duration_seconds().max(0).unsigned_abs().into())
    }

    pub(crate) fn is_held(&self) -> bool {
        !self.spec.holder_identity().is_empty()
    }

    pub(crate) fn is_held_by(&self, holder: &str) -> bool {
        self.spec.holder_identity() == holder
    }

    /// The value after `holder` has taken or renewed it.
    pub(crate) fn held_by(mut self, holder: &str, now: Timestamp) -> Bytes {
        let nanos = (now.0 % 1_000 * 1_000_000) as i32;
        self.spec.renew_time = Some(Time { seconds: (now.0 / 1_000).cast_signed(), nanos });
        self.spec.holder_identity = Some(holder.to_owned());
        self.spec.lease_duration_seconds = self.spec.lease_duration_seconds.max(Some(MIN_SECONDS));
        self.object.with_spec(&self.spec).into()
    }

    /// The value after its holder has given it up.
    pub(crate) fn released(mut self) -> Bytes {
        self.spec.holder_identity = Some(String::new());
        self.object.with_spec(&self.spec).into()
    }
}
