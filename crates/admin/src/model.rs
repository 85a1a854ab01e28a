//! The bodies of requests and answers.
//!
//! `openapi.yaml` is generated from these types, so their doc comments are read by the API's users.
//! Hosts and commands of different releases read these, so a field that is added needs a default.
//! Times are in RFC 3339.

use std::collections::BTreeMap;
use std::fmt;

use account::{AccountId, Presence};
use budget::MemoryBudget;
use serde::{Deserialize, Serialize};

use crate::document::{FieldChange, Written};
use crate::jobs::JobView;

/// What documents change, or would change.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Plan {
    /// Nothing was changed.
    pub dry_run: bool,
    /// One for each document, in their order.
    pub accounts: Vec<PlannedAccount>,
    /// What is accepted, but has no effect in this service as it is now, and each host that has not
    /// confirmed a change of clients.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
}

/// What one document changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct PlannedAccount {
    /// The account's name.
    #[cfg_attr(test, schemars(with = "crate::schemas::Name"))]
    pub name: String,
    /// What happens to it.
    pub action: Action,
    /// For a new account, where it differs from the defaults.
    pub changes: Vec<FieldChange>,
}

/// What a document does to its account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum Action {
    /// The account is new.
    Create,
    /// It gets other settings.
    Change,
    /// It is as the document says.
    Keep,
}

/// All accounts of the service.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AccountList {
    /// In the order of their names.
    pub accounts: Vec<AccountView>,
    /// The hosts that have not said what they have loaded, each with the reason.
    pub silent_hosts: BTreeMap<String, String>,
    /// Why the list may be incomplete or out of date.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
}

/// An account with its state and use. It has no secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Account"))]
pub struct AccountView {
    /// Its name.
    #[cfg_attr(test, schemars(with = "crate::schemas::Name"))]
    pub name: String,
    /// Names its journal, archive and folders.
    #[cfg_attr(test, schemars(with = "String"))]
    pub id: AccountId,
    /// Its state in one word.
    pub state: AccountState,
    /// What is declared.
    pub document: Written,
    /// When it was created.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub created: String,
    /// If it is deleted, until when it can be brought back, at least.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub erase_at: Option<String>,
    /// Where its clients connect.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub endpoints: Vec<String>,
    /// The URLs of the hosts that keep it in memory for the clients that enter there.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub preferred_endpoints: Vec<String>,
    /// It has an encryption key.
    pub is_encrypted: bool,
    /// The certificates that were issued before the last rotation are still trusted.
    pub is_rotating: bool,
    /// Stands for the CA that signs now. It changes when a rotation begins, when all certificates
    /// are revoked, and with the CAs of the hosts, so whoever holds credentials should then get new
    /// ones.
    #[serde(default)]
    pub signer: Option<String>,
    /// As a host has last published it, which is all that is known while it is not loaded.
    #[serde(default)]
    pub last_size: Option<LastSize>,
    /// The backend that has its journal.
    #[serde(default)]
    pub backend: Option<String>,
    /// The backend to which it is moving.
    #[serde(default)]
    pub moving_to: Option<String>,
    /// The hosts that are meant to run it, the first choice first.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub placement: Vec<String>,
    /// The regions that it declares, and then any others in which it runs.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "crate::model::Regions"))]
    pub regions: Vec<RegionView>,
    /// Its member on each host that has one.
    pub members: BTreeMap<String, ResidentReport>,
    /// Its warm followers on further hosts, by the host's name.
    #[serde(default)]
    pub followers: BTreeMap<String, ResidentReport>,
    /// Its jobs that run or are overdue.
    #[serde(default)]
    pub jobs: Vec<JobView>,
    /// Why this may be incomplete or out of date, and what holds up its erasure or its move. After
    /// a change that takes access away, also each host that has not confirmed it.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
}

/// The size of an account that need not be loaded.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct LastSize {
    /// What counts against the quota.
    pub size_bytes: u64,
    /// The number of keys.
    pub keys: u64,
}

impl AccountView {
    /// Its present size, or else the last one that is known.
    #[must_use]
    pub fn size(&self) -> Option<LastSize> {
        let present = self.store().map(|it| LastSize { size_bytes: it.size_bytes, keys: it.keys });
        present.or(self.last_size)
    }

    /// Its store as the leader has it, or else as another member does.
    #[must_use]
    pub fn store(&self) -> Option<&StoreReport> {
        let stores = self
            .members
            .values()
            .chain(self.followers.values())
            .filter_map(|member| member.store.as_ref());
        stores.max_by_key(|store| (store.is_leader, store.revision))
    }

    /// The connections of its clients, as far as its hosts have answered.
    #[must_use]
    pub fn connections(&self) -> Option<u64> {
        let connections =
            self.members.values().chain(self.followers.values()).map(|member| member.connections);
        (self.state != AccountState::Unknown).then(|| connections.sum())
    }
}

/// The state of an account, from its record and from what the hosts report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum AccountState {
    /// No client has connected yet, so it has no store.
    New,
    /// No host has it in memory. The next client makes one load it.
    Unloaded,
    /// A host is starting its member.
    Loading,
    /// No host admits it yet: none has the room, or it is suspected of having ended hosts.
    Waiting,
    /// A host serves it.
    Serving,
    /// Only observers are known to serve it, so it takes no writes.
    Leaderless,
    /// Its member has stopped or could not start, or its store is missing.
    Failed,
    /// No host of its regions runs.
    Unplaced,
    /// The operator has closed it to all clients.
    Suspended,
    /// Its store is being filled from an archive or a snapshot.
    Filling,
    /// It can be brought back.
    Deleted,
    /// Its data is being removed.
    Erasing,
    /// Its host has not answered, or a later release has named a state.
    #[serde(other)]
    Unknown,
}

impl AccountState {
    /// The word that JSON has for it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Unloaded => "unloaded",
            Self::Loading => "loading",
            Self::Waiting => "waiting",
            Self::Serving => "serving",
            Self::Leaderless => "leaderless",
            Self::Failed => "failed",
            Self::Unplaced => "unplaced",
            Self::Suspended => "suspended",
            Self::Filling => "filling",
            Self::Deleted => "deleted",
            Self::Erasing => "erasing",
            Self::Unknown => "unknown",
        }
    }
}

/// An account in one region.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct RegionView {
    /// The `--region` of its hosts.
    pub name: String,
    /// Its state in one word.
    pub state: RegionState,
    /// The hosts there that are meant to run the account, or still do.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub hosts: Vec<String>,
    /// The member that leads is there.
    pub has_leader: bool,
    /// The round trip from the nearest of those hosts to the journal.
    #[cfg_attr(test, schemars(with = "crate::schemas::Distance"))]
    pub journal_distance_seconds: Option<f64>,
    /// How much later than the leader the slowest member there has a write.
    #[cfg_attr(test, schemars(with = "crate::schemas::Lag"))]
    pub lag_seconds: Option<f64>,
}

/// What the copies of an account in one region are doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum RegionState {
    /// A copy serves.
    Serving,
    /// A copy is loading. Another region serves the clients meanwhile, if one can.
    Copying,
    /// The account no longer belongs there, and its copies are handing over their clients.
    Draining,
    /// No host there has it in memory, because it has no clients.
    Unloaded,
    /// No host there runs and takes accounts.
    NoHost,
    /// Its copy has stopped or could not start.
    Failed,
    /// Its host has not answered, or a later release has named a state.
    #[serde(other)]
    Unknown,
}

impl RegionState {
    /// The word that JSON has for it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Serving => "serving",
            Self::Copying => "copying",
            Self::Draining => "draining",
            Self::Unloaded => "unloaded",
            Self::NoHost => "no_host",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }
}

/// What one host has loaded.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct HostReport {
    /// The host's name.
    pub host: String,
    /// Its members of accounts. An account whose store is missing counts as one that has failed.
    pub residents: Vec<ResidentReport>,
    /// By account id, what holds up each of its erasures that has failed or is slow.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "BTreeMap<String, String>"))]
    pub erasures: BTreeMap<AccountId, String>,
    /// By account id, why each of its moves to another backend has failed.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "BTreeMap<String, String>"))]
    pub moves: BTreeMap<AccountId, String>,
    /// Its jobs for accounts that run or are overdue.
    #[serde(default)]
    pub jobs: Vec<JobView>,
    /// Its round trip to the journal.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "crate::schemas::Distance"))]
    pub journal_distance_seconds: Option<f64>,
}

/// The member of one account on one host.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Resident"))]
pub struct ResidentReport {
    /// The account's id.
    #[cfg_attr(test, schemars(with = "String"))]
    pub id: AccountId,
    /// The account's name; empty if its record has gone.
    pub name: String,
    /// What the member does.
    pub state: ResidentState,
    /// Why it has failed.
    pub failure: Option<String>,
    /// Why it is not admitted yet, in the state `loading`, or lacks its backend, in `serving`.
    #[serde(default)]
    pub obstacle: Option<String>,
    /// It is a warm follower, which its host keeps only while it has memory to spare.
    #[serde(default)]
    pub is_spare: bool,
    /// Known only while it serves.
    #[serde(default)]
    pub memory: Option<MemoryUse>,
    /// The open connections of clients.
    pub connections: u64,
    /// Known only while it serves.
    pub store: Option<StoreReport>,
    /// The delays since it was loaded.
    pub throttling: Throttling,
}

/// The memory of one account on one host.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct MemoryUse {
    /// That of its keys, leases, users and roles.
    pub data_bytes: u64,
    /// The most that these may take; `None` without a limit.
    pub data_limit_bytes: Option<u64>,
    /// That of its connections, calls and watchers.
    pub client_bytes: u64,
    /// The most that these may take; `None` without a limit.
    pub client_limit_bytes: Option<u64>,
    /// How often one of those has been refused.
    pub refusals: u64,
}

impl From<&MemoryBudget> for MemoryUse {
    fn from(budget: &MemoryBudget) -> Self {
        let has_limit = budget.pool().has_limit();
        let is_declared = budget.limit() < budget.pool().default_limit();
        Self {
            data_bytes: budget.data_bytes(),
            data_limit_bytes: (has_limit || is_declared).then(|| budget.limit()),
            client_bytes: budget.client_bytes(),
            client_limit_bytes: has_limit.then(|| budget.clients_limit()),
            refusals: budget.refusals(),
        }
    }
}

/// The stages of a member on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum ResidentState {
    /// It is starting.
    Loading,
    /// It serves.
    Serving,
    /// It is stopping in order.
    Leaving,
    /// It has stopped by itself, or could not start.
    Failed,
}

impl ResidentState {
    /// The word that JSON has for it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Loading => "loading",
            Self::Serving => "serving",
            Self::Leaving => "leaving",
            Self::Failed => "failed",
        }
    }
}

/// A store as one member has it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct StoreReport {
    /// This member leads.
    pub is_leader: bool,
    /// How much later than the leader it has a write; `None` if it is the only member.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "crate::schemas::Lag"))]
    pub lag_seconds: Option<f64>,
    /// The newest revision.
    pub revision: i64,
    /// The number of keys.
    pub keys: u64,
    /// The size that counts against the quota.
    pub size_bytes: u64,
    /// `NOSPACE` and `CORRUPT`, as etcd calls them.
    #[cfg_attr(test, schemars(with = "Vec<crate::schemas::Alarm>"))]
    pub alarms: Vec<String>,
    /// Known only to the leader, and only if the service has an archive.
    pub backup: Option<BackupReport>,
    /// Known only in Azure Cosmos DB.
    #[serde(default)]
    pub spending: Option<SpendingReport>,
}

/// What a member has used of its backend since it was loaded.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct SpendingReport {
    /// The requests for the account's journal and checkpoints.
    pub requests: u64,
    /// What the backend has charged for them.
    pub request_units: f64,
    /// The mean of the last nine seconds.
    pub request_units_per_second: f64,
}

/// How far the continuous backup is.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct BackupReport {
    /// The newest revision that can be restored.
    pub revision: i64,
    /// The age of the oldest write that the archive lacks.
    pub lag_seconds: f64,
    /// The last failure, unless something was uploaded after it.
    pub failure: Option<String>,
}

/// How an account's requests were held back.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Throttling {
    /// The number of waits that have ended.
    pub delayed: u64,
    /// The sum of those waits.
    pub delay_seconds: f64,
    /// The requests and responses that wait now.
    pub waiting: u64,
    /// The requests that were refused because too many waited.
    pub refused: u64,
}

/// All hosts that the catalogue knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HostList {
    /// In the order of their names.
    pub hosts: Vec<HostView>,
    /// Why the list may be out of date.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
}

/// A host with its load.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct HostView {
    /// Its name.
    pub name: String,
    /// Whether it runs.
    #[cfg_attr(test, schemars(with = "crate::schemas::Presence"))]
    pub presence: Presence,
    /// It is to have no accounts.
    pub is_drained: bool,
    /// Empty if it has none.
    pub region: String,
    /// Its members never lead.
    #[serde(default)]
    pub is_observer: bool,
    /// Its round trip to the journal; `None` if it has not answered, or is the only host.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "crate::schemas::Distance"))]
    pub journal_distance_seconds: Option<f64>,
    /// The version of its program.
    pub version: String,
    /// The commit that its program is built from. Releases before 0.2.0 do not tell it.
    #[serde(default)]
    pub commit: Option<String>,
    /// The highest level that it can apply. A host on files has none, and one that is down may not.
    #[serde(default)]
    pub level: Option<u32>,
    /// Where clients reach it.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub client_urls: Vec<String>,
    /// Where other hosts reach it.
    pub peer_url: String,
    /// The number of accounts that it is meant to run, loaded or not.
    pub placed: u64,
    /// The number of members that run on it; `None` if it is down or silent.
    pub loaded: Option<u64>,
    /// The connections of those members' clients.
    pub connections: Option<u64>,
    /// Why it has not said what it has loaded, although it is not down.
    pub silence: Option<String>,
}

/// Asks for a client certificate.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct CredentialsRequest {
    /// The certificate's common name; by default `root`. If it is empty, the client has to log in.
    #[cfg_attr(test, schemars(extend("default" = "root")))]
    pub user: Option<String>,
    /// A duration with a unit; by default a year.
    #[cfg_attr(test, schemars(extend("default" = "365d")))]
    pub valid_for: Option<String>,
    /// Sign with a new CA, and go on trusting the old one until it is revoked.
    pub rotate: bool,
}

/// What a client needs to connect to an account.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Credentials {
    /// The certificate's common name.
    pub user: String,
    /// Its serial number, by which it can be revoked.
    #[serde(default)]
    pub serial: String,
    /// When the certificate expires.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub expires: String,
    /// Where to connect.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub endpoints: Vec<String>,
    /// The CA of the hosts, in PEM; `None` if they have the operator's `--cert-file`.
    pub ca: Option<String>,
    /// The client's certificate, in PEM.
    pub certificate: String,
    /// Its private key, in PEM. The service keeps no copy.
    pub key: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Asks that certificates be no longer trusted. It has exactly one of its fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Revocation {
    /// Many of those that the service has issued.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issued: Option<Issued>,
    /// The one that the service has issued with this serial number, in hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    /// This one, in PEM and with any intermediate CAs, whoever has issued it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
}

/// The CAs of the service, which sign the certificates of its hosts.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Authority {
    /// What clients must trust, in PEM. During a rotation these are two CAs.
    pub ca: String,
    /// The last step of the rotation that is under way; `None` if there is none.
    pub rotation: Option<RotationStep>,
    /// The hosts show clients the operator's `--cert-file`, so only the hosts use these CAs.
    pub is_internal: bool,
}

/// Asks for a step in the rotation of the service's CA.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct RotationRequest {
    /// The step.
    pub step: RotationStep,
}

/// The steps of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum RotationStep {
    /// Make a new CA, and trust both.
    Begin,
    /// Sign with the new one. Every client must trust it by now.
    Switch,
    /// Forget the old one.
    Finish,
    /// Go back to the old one, and forget the new.
    Cancel,
}

/// A choice among the certificates that the service has issued for an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum Issued {
    /// Those from before the last rotation.
    Old,
    /// Every one so far.
    All,
}

/// The regions that an account declares, and then any others in which it runs.
#[cfg(test)]
#[derive(schemars::JsonSchema)]
#[allow(dead_code, reason = "it only names a schema, like the types of `schemas`")]
pub(crate) struct Regions(Vec<RegionView>);
