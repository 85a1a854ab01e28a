//! Since when an account has declared each of its certificates, CAs and client names.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use tls::Certificate;

use crate::document::Clients;

/// The key of a `clients.ca` without names. No common name is empty.
const ALL_NAMES: &str = "";

/// Revisions of the catalogue. What an earlier release has written is not listed, and counts as 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Seniority {
    /// By [`key_of`].
    keys: BTreeMap<String, i64>,
    names: BTreeMap<String, i64>,
    /// Which of these revisions are changes by a limited administrator.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    limited: BTreeSet<i64>,
}

/// The change to the catalogue that gives an account a document.
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    /// The revision of the catalogue that the change makes.
    pub revision: i64,
    /// True if its administrator may not change every account.
    pub is_limited: bool,
}

impl Seniority {
    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.names.is_empty()
    }

    /// The seniority once the account's clients have changed from `before` to `now`.
    /// What the account has trusted before keeps its age.
    #[must_use]
    pub fn after(&self, before: &Clients, now: &Clients, by: Declaration) -> Self {
        if before == now {
            return self.clone();
        }

        let revision = by.revision;
        let former = Vec::from_iter(keys(before));
        let age_of_key = |key: String| {
            let since = former.contains(&key).then(|| self.keys.get(&key).copied().unwrap_or(0));
            (key, since.unwrap_or(revision))
        };
        let age_of_name = |name: &str| {
            let was_admitted = before.admits_whole_ca() || before.names.iter().any(|it| it == name);
            (name.to_owned(), if was_admitted { self.of_name(name) } else { revision })
        };

        // A CA that is opened to all names has had some of them for longer.
        let mut names = Vec::from_iter(now.names.iter().map(String::as_str));
        if now.admits_whole_ca() {
            if before.admits_whole_ca() {
                names.extend(self.names.keys().map(String::as_str));
            }
            names.extend(before.names.iter().map(String::as_str));
            names.push(ALL_NAMES);
        }
        let keys = BTreeMap::from_iter(keys(now).map(age_of_key));
        let names = BTreeMap::from_iter(names.into_iter().map(age_of_name));

        let is_limited = |it: &i64| self.is_limited(*it) || (*it == revision && by.is_limited);
        let limited = keys.values().chain(names.values()).copied().filter(is_limited).collect();
        Self { keys, names, limited }
    }

    /// True if a limited administrator has declared any of what the account trusts now.
    #[must_use]
    pub fn has_limited(&self) -> bool {
        !self.limited.is_empty()
    }

    /// True if a limited administrator has made the declaration of this revision.
    pub(crate) fn is_limited(&self, revision: i64) -> bool {
        self.limited.contains(&revision)
    }

    pub(crate) fn of_certificate(&self, certificate: &CertificateDer<'_>) -> i64 {
        key_of(certificate).and_then(|key| self.keys.get(&key).copied()).unwrap_or(0)
    }

    pub(crate) fn of_name(&self, name: &str) -> i64 {
        self.names.get(name).or_else(|| self.names.get(ALL_NAMES)).copied().unwrap_or(0)
    }
}

fn keys(clients: &Clients) -> impl Iterator<Item = String> {
    let texts = clients.certificates.iter().chain(&clients.ca);
    let all = texts.flat_map(|text| tls::certificates(text.as_bytes()).unwrap_or_default().all);
    all.filter_map(|der| key_of(&der))
}

/// A hash of the public key, so that a certificate which is renewed keeps its age.
fn key_of(certificate: &CertificateDer<'_>) -> Option<String> {
    let hash = digest(&SHA256, Certificate::parse(certificate).ok()?.public_key());
    Some(STANDARD.encode(&hash.as_ref()[..18]))
}
