//! An account as the catalogue stores it.

use std::collections::BTreeSet;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::document::Document;
use crate::id::AccountId;
use crate::name::Name;
use crate::place::Place;
use crate::seniority::{Declaration, Seniority};
use crate::serial::Serial;

/// One revocation ends two CAs at most, and every host keeps every record in memory.
const MAX_REVOKED: usize = 2;
/// A further client takes the place of the oldest.
const MAX_KNOWN_CLIENTS: usize = 128;

/// The operator's document, and what the service has added to it. Times are Unix seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Never changes.
    pub id: AccountId,
    /// What the operator has declared.
    pub document: Document,
    /// When it was created.
    pub created: u64,
    /// Whether it serves.
    pub phase: Phase,
    /// Where its store is.
    #[serde(default, skip_serializing_if = "Place::is_default")]
    pub place: Place,
    /// Its store exists. From then on an empty journal means that data is missing, and no host
    /// creates the store again.
    pub is_founded: bool,
    /// The account's own CAs, which sign the certificates of `account credentials`. The first one
    /// signs, and all are trusted.
    pub authorities: Vec<KeyPair>,
    /// The certificates of its last revoked CAs, in PEM and the newest first. They admit nobody,
    /// and only tell a client that was shut out from a stranger.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revoked: Vec<String>,
    /// The single certificates that it no longer trusts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub revoked_serials: BTreeSet<Serial>,
    /// For each user, the issued certificate whose end is announced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub issued: Vec<IssuedCertificate>,
    /// When each part of its `clients` was declared.
    #[serde(default, skip_serializing_if = "Seniority::is_empty")]
    pub trusted_since: Seniority,
    /// The last clients that have connected with a chain of CAs, the newest last. They admit
    /// nobody, and only keep those clients from arriving at another account.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known_clients: Vec<KnownClient>,
    /// It takes no clients. All else goes on as for any account of its phase.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended: bool,
    /// An administrator of the whole service has suspended it, so no other may resume it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended_by_operator: bool,
    /// Encrypts its journal, checkpoints and archive. `None` while the service has no key with
    /// which to protect it in the catalogue.
    pub key: Option<AccountKey>,
    /// Its key came late, and its journal and checkpoints have been rewritten with it since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rewritten: bool,
    /// While it is [`Phase::Filling`], a random number of the one branch or restore that may write
    /// to its store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filler: Option<u64>,
}

/// A client that an account has admitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownClient {
    /// A hash of its name and its issuer's key.
    pub id: String,
    /// The same for the keys of the CAs further up that it has presented.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub above: Vec<String>,
    /// The first revision to remove anything from the account's `clients` since it was admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubted_at: Option<i64>,
}

/// One certificate of `account credentials`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedCertificate {
    /// Its common name.
    pub user: String,
    /// The number by which it is revoked.
    pub serial: Serial,
    /// The [`crate::authority::key_id`] of the CA that has signed it.
    pub issuer: String,
    /// When it became valid.
    pub not_before: i64,
    /// When it expires.
    pub not_after: i64,
}

/// The stages of an account's life.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "snake_case")]
pub enum Phase {
    /// Its store is being filled from an archive. No member may start meanwhile.
    Filling,
    /// It serves.
    Active,
    /// It serves no client, and keeps its name and its data.
    Deleted {
        /// When it was deleted.
        at: u64,
        /// `at` plus its retention: when it is erased if that clock was right and hosts run all
        /// the time.
        erase_at: u64,
        /// The seconds of the retention that hosts have seen pass. Only this decides on the
        /// erasure. A host that does not know the field drops it, which makes the erasure later.
        #[serde(default, skip_serializing_if = "is_zero")]
        waited: u64,
    },
    /// Its data is being removed, and it cannot be brought back.
    Erasing,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// A certificate and its private key, both in PEM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPair {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: Secret,
}

/// The encryption key of one account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountKey {
    /// 32 random bytes in base64.
    pub secret: Secret,
    /// The account has had data before it had this key, so unencrypted data must stay readable.
    pub came_late: bool,
}

impl AccountKey {
    /// A new key, from a generator that is fit for cryptography.
    #[must_use]
    pub fn random(came_late: bool) -> Self {
        let secret: [u8; 32] = rand::random();
        Self { secret: Secret(STANDARD.encode(secret)), came_late }
    }

    /// The key itself. It is empty if the record's text is not base64, and a member refuses to
    /// start with a key of the wrong length.
    #[must_use]
    pub fn bytes(&self) -> Vec<u8> {
        STANDARD.decode(&self.secret.0).unwrap_or_default()
    }
}

/// A text that `Debug` does not show.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

impl Account {
    /// An active account with a random id, whose store the first client creates.
    #[must_use]
    pub fn new(document: Document, created: u64) -> Self {
        Self {
            id: AccountId::random(),
            document,
            created,
            phase: Phase::Active,
            place: Place::default(),
            is_founded: false,
            authorities: Vec::new(),
            revoked: Vec::new(),
            revoked_serials: BTreeSet::new(),
            issued: Vec::new(),
            trusted_since: Seniority::default(),
            known_clients: Vec::new(),
            is_suspended: false,
            is_suspended_by_operator: false,
            key: None,
            is_rewritten: false,
            filler: None,
        }
    }

    /// This account with the document that a change to the catalogue gives it.
    #[must_use]
    pub fn with_document(&self, document: Document, by: Declaration) -> Self {
        let before = &self.document.clients;
        let now = &document.clients;

        // Only hashes are kept of the clients, so a removal puts all of them in doubt.
        let mut known_clients = self.known_clients.clone();
        if !now.includes(before) {
            for client in &mut known_clients {
                client.doubted_at.get_or_insert(by.revision);
            }
        }

        let trusted_since = self.trusted_since.after(before, now, by);
        Self { document, trusted_since, known_clients, ..self.clone() }
    }

    /// This account with a client that it has just admitted. `None` if that changes nothing.
    pub(crate) fn with_client(&self, id: String, above: Vec<String>) -> Option<Self> {
        let client = KnownClient { id, above, doubted_at: None };
        let has_it = |known: &KnownClient| {
            known.id == client.id
                && known.doubted_at.is_none()
                && known.above.len() >= client.above.len()
        };
        if self.known_clients.iter().any(has_it) {
            return None;
        }

        let mut known_clients = self.known_clients.clone();
        known_clients.retain(|known| known.id != client.id);
        known_clients.push(client);
        known_clients.drain(..known_clients.len().saturating_sub(MAX_KNOWN_CLIENTS));
        Some(Self { known_clients, ..self.clone() })
    }

    /// True if each further client takes the place of a known one.
    #[must_use]
    pub fn knows_most_clients(&self) -> bool {
        self.known_clients.len() >= MAX_KNOWN_CLIENTS
    }

    /// Revokes all of its CAs but the first `kept`.
    pub fn revoke_authorities(&mut self, kept: usize) {
        let revoked = self.authorities.drain(kept..).map(|authority| authority.certificate);
        self.revoked.splice(..0, revoked);
        self.revoked.truncate(MAX_REVOKED);
    }

    /// True if clients may connect to it.
    #[must_use]
    pub fn takes_clients(&self) -> bool {
        self.phase == Phase::Active && !self.is_suspended
    }

    /// True unless its journal and its checkpoints are known to be encrypted throughout.
    #[must_use]
    pub fn may_have_clear_text(&self) -> bool {
        self.key.as_ref().is_none_or(|key| key.came_late && !self.is_rewritten)
    }

    /// The declared name.
    #[must_use]
    pub fn name(&self) -> &Name {
        &self.document.name
    }
}
