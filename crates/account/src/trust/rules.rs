//! What one account trusts: its own CAs, pinned certificates, and CAs of the operator's.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateDer;
use tls::{Cause, Certificate, Purpose, Roots, Seconds, VerifyError};

use crate::document::Clients;
use crate::record::Account;
use crate::serial::Serial;

/// One certificate is in use, and the other one replaces it.
const MAX_PINNED: usize = 2;
/// Every host keeps every account's CAs in memory, so a system's bundle does not belong here.
const MAX_AUTHORITIES: usize = 8;
const MAX_NAMES: usize = 64;

/// The client certificates that open one account.
#[derive(Debug, Default)]
pub struct Trust {
    pub(super) pinned: Vec<CertificateDer<'static>>,
    pub(super) signers: Vec<Signer>,
    revoked: BTreeSet<Serial>,
}

/// A CA whose certificates are trusted.
#[derive(Debug)]
pub(super) struct Signer {
    pub(super) certificate: CertificateDer<'static>,
    /// The common names that are admitted. Empty means all.
    pub(super) names: Vec<String>,
}

/// A fault in the `clients` of a document. The text names the field and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ClientsError(String);

/// Checks that a host can use all of `clients`.
///
/// # Errors
/// A text is not the PEM of a certificate or has a private key, or a list is too long.
pub fn check_clients(clients: &Clients) -> Result<(), ClientsError> {
    let refuse = |why: String| Err(ClientsError(why));

    if clients.certificates.len() > MAX_PINNED {
        return refuse(format!(
            "clients.certificates has {} entries, and at most {MAX_PINNED} are allowed: remove \
             the oldest, or trust their CA with clients.ca",
            clients.certificates.len()
        ));
    }
    for (at, text) in clients.certificates.iter().enumerate() {
        let field = format!("entry {} of clients.certificates", at + 1);
        if check_pem(&field, text)? > 1 {
            return refuse(format!(
                "{field} has several certificates: give only the client's own, without its CAs"
            ));
        }
    }

    match &clients.ca {
        Some(text) if check_pem("clients.ca", text)? > MAX_AUTHORITIES => {
            return refuse(format!(
                "clients.ca has more than {MAX_AUTHORITIES} certificates: give only the CAs that \
                 sign this account's clients"
            ));
        }
        None if !clients.names.is_empty() => {
            return refuse("clients.names limits clients.ca: add that, or remove it".to_owned());
        }
        _ => {}
    }
    if clients.names.len() > MAX_NAMES || clients.names.iter().any(String::is_empty) {
        return refuse(format!("clients.names must have at most {MAX_NAMES} names, none empty"));
    }
    Ok(())
}

/// Returns the number of certificates in `text`.
fn check_pem(field: &str, text: &str) -> Result<usize, ClientsError> {
    // A document is shown to everybody who may list accounts.
    if text.contains("PRIVATE KEY-----") {
        return Err(ClientsError(format!("{field} has a private key: give only the certificate")));
    }

    let found = tls::certificates(text.as_bytes())
        .map_err(|error| ClientsError(format!("{field} {error}")))?;
    if let Some(why) = found.ignored.first() {
        return Err(ClientsError(format!("{field} is damaged: {why}")));
    }
    for der in &found.all {
        Certificate::parse(der)
            .map_err(|error| ClientsError(format!("{field} is damaged: {error}")))?;
    }
    Ok(found.all.len())
}

/// Explains why one credential would open both accounts; `None` if their documents show none.
#[must_use]
pub fn overlap(one: &Account, other: &Account) -> Option<String> {
    // The CAs that the service makes have random keys.
    let has_only_its_own = |account: &Account| account.document.clients == Clients::default();
    if has_only_its_own(one) && has_only_its_own(other) {
        return None;
    }
    Trust::of(one).overlap(&Trust::of(other))
}

impl Trust {
    /// Parses what `account` trusts. A text that cannot be parsed trusts nobody.
    #[must_use]
    pub fn of(account: &Account) -> Self {
        let clients = &account.document.clients;
        let pinned = clients.certificates.iter().filter_map(|text| read(text).next()).collect();

        let own = account.authorities.iter().flat_map(|authority| read(&authority.certificate));
        let mut signers: Vec<_> =
            own.map(|certificate| Signer { certificate, names: Vec::new() }).collect();
        for certificate in clients.ca.iter().flat_map(|text| read(text)) {
            signers.push(Signer { certificate, names: clients.names.clone() });
        }
        Self { pinned, signers, revoked: account.revoked_serials.clone() }
    }

    /// True if this very certificate was revoked.
    pub(super) fn has_revoked(&self, leaf: &Certificate<'_>) -> bool {
        self.revoked.contains(&Serial::of(leaf.serial()))
    }

    /// The issuer of `certificate`, if the account declares that for clients called `name`.
    pub(super) fn issuer_of(&self, certificate: &Certificate<'_>, name: &str) -> Option<&Signer> {
        self.signers.iter().find(|signer| signer.admits(name) && signer.covers(certificate))
    }

    /// True if the account trusts the certificates that this one has signed.
    #[must_use]
    pub fn is_signer(&self, certificate: &CertificateDer<'_>) -> bool {
        self.signers.iter().any(|signer| signer.certificate == *certificate)
    }

    /// Checks what a client has presented: its certificate, then intermediate CAs in any order.
    ///
    /// # Errors
    /// The certificate does not open this account at the time `now`.
    pub fn verify(&self, chain: &[CertificateDer<'_>], now: Seconds) -> Result<(), VerifyError> {
        self.verify_origin(chain, now)?;
        match chain.first().and_then(|leaf| Certificate::parse(leaf).ok()) {
            Some(leaf) if self.has_revoked(&leaf) => {
                Err(VerifyError::new(Cause::NotPermitted, Some(&leaf), "it was revoked"))
            }
            _ => Ok(()),
        }
    }

    /// As [`Trust::verify`], whether or not the certificate itself was revoked.
    ///
    /// # Errors
    /// The certificate is none of this account's at the time `now`.
    pub fn verify_origin(
        &self,
        chain: &[CertificateDer<'_>],
        now: Seconds,
    ) -> Result<(), VerifyError> {
        let presented: Vec<_> = chain.iter().collect();

        // A pinned certificate is a root only for itself. Many self-signed ones are marked as CAs,
        // and could otherwise sign certificates in the name of any user.
        if let Some(pinned) = self.pinned.iter().find(|pinned| Some(*pinned) == chain.first()) {
            return roots([pinned]).verify(&presented, Purpose::Client, now).map(drop);
        }

        let all = roots(self.signers.iter().map(|signer| &signer.certificate));
        let leaf = all.verify(&presented, Purpose::Client, now)?;
        let name = leaf.subject().common_name().unwrap_or_default();
        if self.signers.iter().all(|signer| signer.admits(&name)) {
            return Ok(());
        }

        let admitting = self.signers.iter().filter(|signer| signer.admits(&name));
        let admitting = roots(admitting.map(|signer| &signer.certificate));
        admitting.verify(&presented, Purpose::Client, now).map(drop).map_err(|_| {
            let why = "its common name is not among the account's clients.names";
            VerifyError::new(Cause::NotPermitted, Some(&leaf), why)
        })
    }

    /// Explains why one credential would be trusted by both. Dates are ignored, since an overlap
    /// may begin later.
    #[must_use]
    pub fn overlap(&self, other: &Self) -> Option<String> {
        self.reaches_into(other).or_else(|| other.reaches_into(self))
    }

    fn reaches_into(&self, other: &Self) -> Option<String> {
        for pinned in parsed(&self.pinned) {
            let name = pinned.subject().common_name().unwrap_or_default();
            let is_pinned_too =
                parsed(&other.pinned).any(|theirs| theirs.public_key() == pinned.public_key());
            let mut admitting = other.signers.iter().filter(|signer| signer.admits(&name));
            if is_pinned_too || admitting.any(|signer| signer.covers(&pinned)) {
                return Some(format!(
                    "both trust the certificate ({}): give each account its own",
                    pinned.subject()
                ));
            }
        }

        for signer in &self.signers {
            let Ok(ca) = Certificate::parse(&signer.certificate) else { continue };
            let mut sharing = other.signers.iter().filter(|theirs| theirs.shares_a_name(signer));
            if sharing.any(|theirs| theirs.covers(&ca)) {
                return Some(format!(
                    "both trust clients of the CA ({}): give each account its own CA, or \
                     clients.names with no name in common",
                    ca.subject()
                ));
            }
        }
        None
    }
}

impl Signer {
    fn admits(&self, name: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|admitted| admitted == name)
    }

    fn shares_a_name(&self, other: &Self) -> bool {
        self.names.is_empty() || self.names.iter().any(|name| other.admits(name))
    }

    /// Returns true if `certificate` has this CA's key, or its signature.
    fn covers(&self, certificate: &Certificate<'_>) -> bool {
        Certificate::parse(&self.certificate).is_ok_and(|ca| {
            ca.public_key() == certificate.public_key() || certificate.is_signed_by(&ca)
        })
    }
}

pub(super) fn read(text: &str) -> impl Iterator<Item = CertificateDer<'static>> + use<> {
    tls::certificates(text.as_bytes()).unwrap_or_default().all.into_iter()
}

fn parsed<'a>(all: &'a [CertificateDer<'static>]) -> impl Iterator<Item = Certificate<'a>> {
    all.iter().filter_map(|der| Certificate::parse(der).ok())
}

/// Built for each verification, which costs little beside the signature, so that an account holds
/// each certificate only once.
fn roots<'a>(certificates: impl IntoIterator<Item = &'a CertificateDer<'static>>) -> Roots {
    let mut roots = Roots::default();
    for certificate in certificates {
        // A malformed certificate is left out, and so trusts nobody.
        roots.add(certificate.clone()).ok();
    }
    roots
}
