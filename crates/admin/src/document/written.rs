//! Writes a document so that reading it gives the same document.

use account::{Account, Clients, Document, Throughput};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::units::{duration_text, size_text};

/// A document in the form that people write, with every default filled in and no file names. Its
/// JSON is what the API takes and gives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The account's name.
    pub name: String,
    /// The operator's certificates, in PEM.
    pub clients: Clients,
    /// A size with its unit.
    pub quota: String,
    /// Its budget on a host, with a unit. It is left out unless it is set, as `protected` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<String>,
    /// Requests a second.
    pub throughput: Throughput,
    /// The number of hosts that keep it in memory.
    pub copies: usize,
    /// The preferred one first.
    pub regions: Vec<String>,
    /// The name of its backend. It is left out unless it is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<String>,
    /// For how long its writes gather. It is left out unless it is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gather_writes: Option<String>,
    /// How far its archive may lag. It is left out unless it is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_lag: Option<String>,
    /// How long the past is kept.
    pub retention: WrittenRetention,
    /// It cannot be deleted. A host of an earlier release refuses the field, so it is left out
    /// unless it is set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub protected: bool,
    /// `clients.ca` is a limited administrator's, and stays so in an account that is created from
    /// this document. It is left out unless it is set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub limited_ca: bool,
}

/// How a document comes to have no `clients.names`, which admits every certificate of its CA.
/// Whether that is meant depends on what the account admits now, so the service decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoNames {
    /// The field is left out.
    Omitted,
    /// The field is an empty list, or null.
    Empty,
    /// It has `clients.unrestricted: true`.
    Intended,
}

/// [`account::Retention`] as durations with units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenRetention {
    /// For old revisions.
    pub history: String,
    /// For the archive.
    pub backup: Option<String>,
    /// For the account after its deletion.
    pub deleted: String,
}

impl From<&Document> for Written {
    fn from(document: &Document) -> Self {
        let retention = &document.retention;
        Self {
            name: document.name.to_string(),
            clients: document.clients.clone(),
            memory: document.memory_bytes.map(size_text),
            quota: size_text(document.quota_bytes),
            throughput: document.throughput,
            copies: document.copies,
            regions: document.regions.clone(),
            backend: document.backend.clone(),
            gather_writes: document.gather_writes_ms.map(|pause| format!("{pause}ms")),
            archive_lag: document.archive_lag_seconds.map(duration_text),
            retention: WrittenRetention {
                history: duration_text(retention.history_seconds),
                backup: retention.backup_seconds.map(duration_text),
                deleted: duration_text(retention.deleted_seconds),
            },
            protected: document.is_protected,
            limited_ca: false,
        }
    }
}

impl From<&Account> for Written {
    fn from(account: &Account) -> Self {
        let has_ca = account.document.clients.ca.is_some();
        Self {
            limited_ca: has_ca && account.trusted_since.has_limited(),
            ..Self::from(&account.document)
        }
    }
}

impl Written {
    /// The document as JSON, in which a CA without names is written as `no_names` says.
    #[must_use]
    pub fn to_json(&self, no_names: NoNames) -> Value {
        let mut document = json!(self);
        if self.clients.admits_whole_ca()
            && let Some(clients) = document["clients"].as_object_mut()
        {
            match no_names {
                NoNames::Omitted => drop(clients.remove("names")),
                NoNames::Empty => {}
                NoNames::Intended => drop(clients.insert("unrestricted".into(), true.into())),
            }
        }
        document
    }

    /// The document as YAML, without the fields that are empty.
    ///
    /// The operator's own texts are written as in JSON, which YAML includes. Without quotes, the
    /// name `010` would be read back as a number.
    #[must_use]
    pub fn to_yaml(&self) -> String {
        let mut lines = vec![format!("name: {}", json!(self.name))];

        let Clients { certificates, ca, names, of, passwords } = &self.clients;
        if self.clients != Clients::default() {
            lines.push("clients:".into());
        }
        if !certificates.is_empty() {
            lines.push("  certificates:".into());
        }
        for pem in certificates {
            lines.push("    - |".into());
            lines.extend(pem.lines().map(|line| format!("      {line}")));
        }
        if let Some(pem) = ca {
            lines.push("  ca: |".into());
            lines.extend(pem.lines().map(|line| format!("    {line}")));
        }
        if !names.is_empty() {
            lines.push(format!("  names: {}", json!(names)));
        }
        lines.extend(of.as_ref().map(|account| format!("  of: {}", json!(account))));
        lines.extend(passwords.then(|| "  passwords: true".into()));

        lines.push(format!("quota: {}", self.quota));
        lines.extend(self.memory.as_ref().map(|memory| format!("memory: {memory}")));
        lines.push("throughput:".into());
        lines.push(format!("  floor: {}", self.throughput.floor));
        lines.extend(self.throughput.ceiling.map(|ceiling| format!("  ceiling: {ceiling}")));
        lines.push(format!("copies: {}", self.copies));
        if !self.regions.is_empty() {
            lines.push(format!("regions: {}", json!(self.regions)));
        }
        lines.extend(self.backend.as_ref().map(|name| format!("backend: {}", json!(name))));
        lines.extend(self.gather_writes.as_ref().map(|pause| format!("gather_writes: {pause}")));
        lines.extend(self.archive_lag.as_ref().map(|lag| format!("archive_lag: {lag}")));

        let WrittenRetention { history, backup, deleted } = &self.retention;
        lines.push("retention:".into());
        lines.push(format!("  history: {history}"));
        lines.extend(backup.as_ref().map(|backup| format!("  backup: {backup}")));
        lines.push(format!("  deleted: {deleted}"));
        lines.extend(self.protected.then(|| "protected: true".into()));
        lines.extend(self.limited_ca.then(|| "limited_ca: true".into()));
        lines.join("\n")
    }
}
