//! A host as the catalogue stores it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What a host has published about itself, and what the others have found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// Its `--name`, which is also that of its member in each account.
    pub name: String,
    /// Where other hosts reach it.
    pub peer_url: String,
    /// Where clients reach it.
    pub client_urls: Vec<String>,
    /// Its `--region`; empty if it has none.
    pub region: String,
    /// The program's version.
    pub version: String,
    /// The commit that the program is built from; `None` if it does not tell that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// A random number for each start, so that a verdict on one process cannot hit the next.
    pub process: u64,
    /// Whether it runs.
    pub presence: Presence,
    /// The operator wants no accounts on it. This outlasts a restart.
    pub is_drained: bool,
    /// It has `--observer`, so its members never lead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_observer: bool,
    /// By how much its round trip to the journal is longer than that of the nearest host. It is
    /// coarse, and seldom changes. `None` if its release does not measure that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detour_ms: Option<u32>,
    /// Why it was marked down although its process runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ailment: Option<HostFault>,
    /// The addresses that it has for the backends, by their names and without parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub backends: BTreeMap<String, String>,
}

/// Why a host that runs cannot serve its accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostFault {
    /// It cannot read from the journals' backend.
    Database,
    /// The disk of its data directory is full, fails or hangs.
    Disk,
}

/// Whether a host runs, as far as the service knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// It runs.
    Up,
    /// Another host cannot reach it. It keeps its accounts for a moment, in which it can answer by
    /// setting itself up again.
    Suspected,
    /// It is shutting down, and hands over its accounts.
    Leaving,
    /// It has stopped, has not answered, or cannot serve.
    Down,
}

impl Host {
    /// A host that is up, and has published nothing but its name.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            peer_url: String::new(),
            client_urls: Vec::new(),
            region: String::new(),
            version: String::new(),
            commit: None,
            process: 0,
            presence: Presence::Up,
            is_drained: false,
            is_observer: false,
            detour_ms: None,
            ailment: None,
            backends: BTreeMap::new(),
        }
    }

    /// True if it is down, and not merely for a [`HostFault`], with which its process goes on.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.presence == Presence::Down && self.ailment.is_none()
    }

    /// True unless it is known to be stopping or stopped.
    #[must_use]
    pub fn is_running(&self) -> bool {
        matches!(self.presence, Presence::Up | Presence::Suspected)
    }
}
