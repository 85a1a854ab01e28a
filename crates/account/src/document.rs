//! What an operator declares about an account.
//!
//! The derived serialization is the catalogue's stored format (`docs/internals/format.md`), with
//! plain bytes and seconds. The YAML and JSON that people write has units, and is read by the
//! `admin` crate.

use serde::{Deserialize, Serialize};

use crate::name::Name;

const DAY: u64 = 24 * 60 * 60;

/// The declared settings of an account, with every default filled in. So a later release that has
/// other defaults changes no existing account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// Unique in the service.
    pub name: Name,
    /// The clients that are trusted beside those with a certificate that the service has issued.
    pub clients: Clients,
    /// The size of the data at which writes are refused.
    pub quota_bytes: u64,
    /// The memory that its keys, leases, users and roles may take on a host. `None` leaves that to
    /// the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// Its share of a host.
    pub throughput: Throughput,
    /// The number of hosts that keep it in memory, in each of its regions. The journal's durability
    /// does not depend on it.
    pub copies: usize,
    /// The regions in which it runs. Empty means on any hosts, and near the journal if it can.
    pub regions: Vec<String>,
    /// The backend in which it is to be. `None` leaves it where it is, and puts a new account where
    /// there is room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<String>,
    /// For how long its writes gather under load. `None` leaves that to the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gather_writes_ms: Option<u64>,
    /// How far its archive may lag. `None` leaves that to the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_lag_seconds: Option<u64>,
    /// How long the past is kept.
    pub retention: Retention,
    /// The account cannot be deleted. This is stored under a key of its own, by
    /// [`Change::Protection`](crate::Change::Protection), because a host that does not know a field
    /// drops it whenever it writes the account's record.
    #[serde(skip)]
    pub is_protected: bool,
}

/// Client certificates of the operator's own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clients {
    /// Single certificates in PEM, at most two, so that one can be replaced while the other works.
    pub certificates: Vec<String>,
    /// One or more CAs in PEM, whose client certificates are trusted.
    pub ca: Option<String>,
    /// If not empty, a certificate from `ca` must have one of these common names. Accounts can
    /// share a CA only if they have no name in common.
    pub names: Vec<String>,
    /// Another account, whose clients may use this one too if they ask for it by its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<Name>,
    /// A client that asks for the account by its name needs no certificate, but only one of the
    /// account's users and its password.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub passwords: bool,
}

impl Clients {
    /// True if these have every certificate, CA and name of `other`, as they are written there.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        let has_ca = |ca: &String| self.ca.as_ref().is_some_and(|own| own.contains(ca.trim()));
        let has_names = self.names.is_empty()
            || (!other.admits_whole_ca() && other.names.iter().all(|it| self.names.contains(it)));
        let has_pins = other.certificates.iter().all(|it| self.certificates.contains(it));
        has_pins && has_names && other.ca.as_ref().is_none_or(has_ca)
    }

    /// True if every client certificate of `ca` is trusted, whatever its common name.
    #[must_use]
    pub fn admits_whole_ca(&self) -> bool {
        self.ca.is_some() && self.names.is_empty()
    }
}

/// Bounds on the rate of an account, in small requests a second. Large ones count as several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Throughput {
    /// Up to this rate the account is served before those that are above their floors.
    pub floor: u32,
    /// Above this rate its requests wait, even on an idle host.
    pub ceiling: Option<u32>,
}

/// How long an account's past is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Old revisions are compacted after this time; with 0, only by clients.
    pub history_seconds: u64,
    /// How far the archive goes back; `None` is the hosts' `--archive-retention`.
    pub backup_seconds: Option<u64>,
    /// How long the account can be brought back after it was deleted.
    pub deleted_seconds: u64,
}

impl Document {
    /// The document that has only a name.
    #[must_use]
    pub fn new(name: Name) -> Self {
        Self {
            name,
            clients: Clients::default(),
            quota_bytes: 2 << 30,
            memory_bytes: None,
            throughput: Throughput { floor: 100, ceiling: None },
            copies: 1,
            regions: Vec::new(),
            backend: None,
            gather_writes_ms: None,
            archive_lag_seconds: None,
            retention: Retention {
                history_seconds: 60 * 60,
                backup_seconds: None,
                deleted_seconds: 7 * DAY,
            },
            is_protected: false,
        }
    }
}
