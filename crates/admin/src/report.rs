//! The diagnosis of a service, as the API sends it and the commands read it.

use std::collections::{BTreeMap, BTreeSet};

use account::{HostLoad, capacity};
use basics::without_error_numbers;
use diagnosis::{Report, Verdict, complete_subject};
use serde::{Deserialize, Serialize};
use wire::doctor::{Finding, Severity};

use crate::jobs::JobView;
use crate::model::{AccountState, MemoryUse, RegionView};

/// What is wrong with a service, and its hosts and accounts at a glance.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Diagnosis {
    /// That of the worst finding.
    pub verdict: Verdict,
    /// The host that was asked, and has asked the others.
    pub examined_by: String,
    /// True if that host's `/readyz` would answer 200.
    #[serde(rename = "ready")]
    pub is_ready: bool,
    /// The caller may look only at some accounts, so all that concerns the hosts is left empty.
    #[serde(default)]
    pub is_limited: bool,
    /// The most urgent comes first.
    pub findings: Vec<Finding>,
    /// `None` while that host has not opened the catalogue.
    pub backend: Option<Backend>,
    /// The state of the service's keys, as that host has found it. Empty without encryption.
    #[serde(default)]
    pub encryption: Vec<Detail>,
    /// In the order of their names.
    pub hosts: Vec<HostRow>,
    /// In the order of their names.
    pub accounts: Vec<AccountRow>,
    /// The jobs that run, and then those that are overdue.
    #[serde(default)]
    pub jobs: Vec<JobView>,
}

impl Diagnosis {
    /// The report that the commands print, as they do for a server. The host that was asked has
    /// sorted and merged the findings already.
    pub fn report(&self) -> Report {
        let answered = self.hosts.iter().filter(|host| host.loaded.is_some());
        let names: BTreeSet<_> =
            answered.map(|host| &host.name).chain([&self.examined_by]).collect();
        let mut findings = self.findings.clone();
        for finding in &mut findings {
            complete_subject(finding);
            finding.problem = without_error_numbers(&finding.problem);
        }

        let examined = match self.is_limited {
            true => vec!["the service".to_owned()],
            false => names.iter().map(|name| format!("host {name}")).collect(),
        };
        Report { examined, findings, verdict: Some(self.verdict) }
    }
}

/// Where a host keeps the stores. Holds no credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Backend {
    /// "file", "PostgreSQL", "Cosmos DB" or "bucket".
    #[cfg_attr(test, schemars(extend("enum" = ["file", "PostgreSQL", "Cosmos DB", "bucket"])))]
    pub journal: String,
    /// A directory, or a URL without credentials.
    pub place: String,
    /// The URL of `--archive`.
    pub archive: Option<String>,
    /// The host has an `--encryption-config`.
    pub is_encrypted: bool,
}

/// One line about encryption, as the status of a single server has it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Detail {
    /// `encryption`, `rotation`, `key` or `warning`.
    #[cfg_attr(test, schemars(extend("enum" = ["encryption", "rotation", "key", "warning"])))]
    pub name: String,
    /// For people.
    pub text: String,
}

/// A host at a glance.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HostRow {
    /// Its `--name`.
    pub name: String,
    /// `up`, `drained`, `suspected`, `leaving`, `down`, or `silent` if it should answer and does
    /// not.
    #[cfg_attr(test, schemars(with = "crate::schemas::HostState"))]
    pub state: String,
    /// Empty if it has none.
    pub region: String,
    /// Its members never lead.
    #[serde(default)]
    pub is_observer: bool,
    /// Its round trip to the journal; `None` if it has not answered, or is the only host.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "crate::schemas::Distance"))]
    pub journal_distance_seconds: Option<f64>,
    /// Its release.
    pub version: String,
    /// Where clients reach it.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub client_urls: Vec<String>,
    /// The active accounts that are placed on it.
    pub placed: usize,
    /// The accounts that it has in memory; `None` unless it has answered.
    pub loaded: Option<usize>,
    /// The connections of their clients; `None` unless it has answered.
    pub connections: Option<u64>,
    /// The memory of its accounts; `None` unless it has answered.
    #[serde(default)]
    pub memory: Option<HostMemory>,
}

/// The memory that a host has for accounts.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct HostMemory {
    /// What the data and the clients of its accounts take now.
    pub used_bytes: u64,
    /// The most that they may claim; `None` without a limit.
    pub room_bytes: Option<u64>,
    /// What they have claimed or reserved, within 2 % of the room; `None` without a limit.
    pub claimed_bytes: Option<u64>,
    /// So much is claimed that the host has the finding `host-memory`.
    pub is_crowded: bool,
}

impl HostMemory {
    /// `load` is what the host has published. Without a limit it does not keep that up to date.
    pub(crate) fn of(load: Option<&HostLoad>, members: impl Iterator<Item = MemoryUse>) -> Self {
        let load = load.filter(|load| load.room.is_some());
        Self {
            used_bytes: members.map(|member| member.data_bytes + member.client_bytes).sum(),
            room_bytes: load.and_then(|load| load.room),
            claimed_bytes: load.map(|load| load.claimed),
            is_crowded: load.is_some_and(capacity::is_crowded),
        }
    }
}

/// An account at a glance.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AccountRow {
    /// Its name.
    #[cfg_attr(test, schemars(with = "crate::schemas::Name"))]
    pub name: String,
    /// Its state in one word.
    pub state: AccountState,
    /// That of its own findings, and of the critical ones of its hosts and the database.
    pub verdict: Verdict,
    /// The checks of its own findings, each with its highest severity. Only for the metrics.
    #[serde(skip)]
    pub(crate) checks: BTreeMap<String, Severity>,
    /// The hosts on which it is placed.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub hosts: Vec<String>,
    /// The regions that it declares, and then any others in which it runs.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "crate::model::Regions"))]
    pub regions: Vec<RegionView>,
    /// As declared.
    pub quota_bytes: u64,
    /// `None` unless a host serves it now.
    #[serde(rename = "use")]
    pub usage: Option<Use>,
}

/// The size and the load of an account. The counts begin when a host loads it.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Use {
    /// What counts against the quota.
    pub size_bytes: u64,
    /// The number of keys.
    pub keys: u64,
    /// The present revision.
    pub revision: i64,
    /// The open connections of clients.
    pub connections: u64,
    /// The open watchers.
    pub watchers: u64,
    /// The calls that have begun.
    pub requests: u64,
    /// The calls that could not be served.
    pub errors: u64,
    /// The requests that have waited for their share.
    pub delayed_requests: u64,
    /// The sum of those waits.
    pub delay_seconds: f64,
    /// The age of the oldest write that the archive lacks; `None` unless this member archives.
    pub archive_lag_seconds: Option<f64>,
}
