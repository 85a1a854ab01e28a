//! What hosts publish about the size of accounts and about their own load.
//!
//! These are records of their own, so that a host of a release without them leaves them alone, and
//! so that a change of a figure wakes nobody who follows the accounts or the hosts. The figures are
//! coarse, and are written only when they have changed much.

use serde::{Deserialize, Serialize};

/// What is known of an account's size, and of its attempts to find a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Footprint {
    /// `None` until it has served on a host that measures it.
    pub size: Option<Size>,
    /// The memory that its data needs, in bytes. A load that has found no room raises it too.
    pub data_memory: u64,
    /// The memory that its clients took when it last served.
    pub client_memory: u64,
    /// The memory that its data took when it was first measured.
    pub first_memory: u64,
    /// The hosts that have had no room for it or have passed it on, the earliest first. They come
    /// after the others in the placement, in this order.
    pub declined_by: Vec<String>,
    /// The process that is loading it after the crash of its host. If that process ends without
    /// taking this back, the account is the likely cause.
    pub trial: Option<u64>,
    /// How many such trials in a row have failed, without the one that is noted.
    pub failed_trials: u32,
    /// What it has of the memory of a crowded host, while it is loaded there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<Claim>,
}

/// The memory that a host has granted to the data of an account, and grants again after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Claim {
    /// The name of that host.
    pub host: String,
    /// The size up to which the data may grow.
    pub bytes: u64,
    /// What the data takes beyond that.
    pub excess: u64,
}

/// The size of an account's store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    /// The bytes that count against its quota.
    pub bytes: u64,
    /// The number of its keys.
    pub keys: u64,
}

/// What one process of a host has, and what it carries. A process that stops in order removes the
/// record, so one whose process no longer runs shows a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostLoad {
    /// See [`Host::process`](crate::Host::process).
    pub process: u64,
    /// Its memory for accounts, in bytes; `None` without a limit.
    pub room: Option<u64>,
    /// The part of it that accounts have claimed.
    pub claimed: u64,
    /// The work that it does, in small requests a second.
    pub units: u64,
    /// Accounts have been waiting for their share of it for a long time.
    pub is_congested: bool,
}

impl Footprint {
    /// The memory that the account takes while it serves.
    #[must_use]
    pub const fn memory(&self) -> u64 {
        self.data_memory + self.client_memory
    }

    /// The same, after a trial that its host has survived.
    #[must_use]
    pub fn acquitted(&self) -> Self {
        Self { trial: None, failed_trials: 0, ..self.clone() }
    }

    /// Puts `host` last in the placement.
    pub fn decline(&mut self, host: &str) {
        self.declined_by.retain(|other| other != host);
        self.declined_by.push(host.to_owned());
    }
}

impl HostLoad {
    /// The memory that no account has claimed.
    #[must_use]
    pub fn free(&self) -> u64 {
        self.room.map_or(u64::MAX, |room| room.saturating_sub(self.claimed))
    }
}
