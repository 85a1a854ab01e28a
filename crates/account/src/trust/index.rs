//! Finds the account that a client's certificate opens, without trying all accounts.
//!
//! Each account is filed under *clues*: what a certificate that it trusts would say about itself.
//! A clue only selects candidates. The account's [`Trust`] decides.
//!
//! A certificate belongs to one account. Another account can make its clients *guests*, with
//! `clients.of`. A guest must ask for that account by name, and cannot be passed on to a third.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use tls::{Certificate, Seconds, VerifyError};

use super::rules::{Trust, read};
use crate::authority;
use crate::contents::Contents;
use crate::id::AccountId;
use crate::name::Name;
use crate::record::Account;

/// The most accounts that are tried for one client. Each costs a signature check, and the client
/// chooses what its certificate says.
const MAX_CANDIDATES: usize = 16;
/// The most certificates that a client may present.
const MAX_CHAIN: usize = 8;

/// What the active accounts trust, as of the last [`Index::update`].
#[derive(Debug, Default)]
pub struct Index {
    entries: HashMap<AccountId, Entry>,
    by_name: HashMap<Name, AccountId>,
    /// The key is the hash of a [`Clue`]. A collision only adds a candidate.
    by_clue: HashMap<u64, BTreeSet<AccountId>>,
    hasher: RandomState,
}

#[derive(Debug)]
struct Entry {
    account: Arc<Account>,
    trust: Trust,
}

impl Entry {
    /// The account whose clients are guests of this one.
    fn guests_of(&self) -> Option<&Name> {
        self.account.document.clients.of.as_ref()
    }
}

#[derive(Hash)]
enum Clue<'a> {
    /// The certificate is exactly this one.
    Whole(&'a [u8]),
    /// Its chain names this issuer.
    Issuer {
        subject: &'a [u8],
        /// Tells apart CAs with the same subject: kubeadm calls every one `etcd-ca`. It is empty
        /// for a CA that has no key id, and `None` for a certificate that names none.
        key_id: Option<&'a [u8]>,
        /// Tells apart accounts that share a CA. `None` for those that admit every name.
        common_name: Option<&'a str>,
    },
}

/// Why a client opens no account. This is for the host's log, and never for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The server name is not that of an active account.
    #[error("no active account is called {0:?}; see 'meridian account list'")]
    NoSuchAccount(String),
    /// The account that was named, or the one whose CA the certificate names, does not trust it.
    #[error("for the account {0}, its {1}")]
    NotTrusted(Name, VerifyError),
    /// No active account knows the certificate with this subject, or its issuer.
    #[error(
        "no active account trusts its certificate ({subject}) or its issuer ({issuer}); \
         get one with 'meridian account credentials'"
    )]
    Unknown {
        /// The certificate's subject.
        subject: String,
        /// Its issuer.
        issuer: String,
    },
    /// These two accounts both trust it.
    #[error(
        "the accounts {0} and {1} both trust its certificate; give each its own CA, \
         or clients.names with no name in common"
    )]
    Ambiguous(Name, Name),
    /// The client has no certificate, and this account does not take passwords.
    #[error("the account {0} does not have clients.passwords, so its clients need a certificate")]
    NoCertificate(Name),
    /// Too many accounts have a CA with the name of its issuer.
    #[error(
        "more than {MAX_CANDIDATES} accounts have a CA with the name of its issuer; \
         sign it again with an authority key identifier"
    )]
    TooManyCandidates,
    /// There is no certificate, there are too many, or one cannot be parsed.
    #[error("it must present 1 to {MAX_CHAIN} certificates, all of which can be parsed")]
    Malformed,
}

/// Why a certificate of an account no longer opens it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lapse {
    /// It has expired, or is not valid yet.
    OutOfDate,
    /// It was revoked, or the CA that has issued it.
    Revoked,
}

impl Index {
    /// Follows a change of the catalogue. Only the accounts whose trust has changed are parsed.
    /// Returns those that may no longer admit a client that they admitted before.
    pub fn update(&mut self, contents: &Contents) -> Vec<AccountId> {
        let mut outdated = Vec::new();
        for (id, entry) in &mut self.entries {
            match contents.account_by_id(*id) {
                Some(now) if Arc::ptr_eq(now, &entry.account) => {}
                Some(now) if trusts_the_same(now, &entry.account) => {
                    entry.account = Arc::clone(now)
                }
                _ => outdated.push(*id),
            }
        }
        let names: HashSet<&Name> =
            outdated.iter().map(|id| self.entries[id].account.name()).collect();
        let loses_guests = |entry: &Entry| entry.guests_of().is_some_and(|it| names.contains(it));
        let hosts = self.entries.iter().filter(|(_, entry)| loses_guests(entry));
        let hosts: Vec<AccountId> = hosts.map(|(id, _)| *id).collect();
        for id in &outdated {
            self.remove(*id);
        }

        for account in contents.accounts() {
            if account.takes_clients() && !self.entries.contains_key(&account.id) {
                self.insert(account);
            }
        }
        outdated.extend(hosts);
        outdated
    }

    /// Checks a client that has asked for the account `name`.
    ///
    /// # Errors
    /// There is no such active account, it does not trust the client, or another one does too.
    pub fn open(
        &self,
        name: &str,
        chain: &[CertificateDer<'_>],
        now: Seconds,
    ) -> Result<AccountId, Refusal> {
        let id = self.by_name.get(name).ok_or_else(|| Refusal::NoSuchAccount(name.to_owned()))?;
        let home = self.home(*id, chain, now)?;

        // The documents do not show every overlap: one account may trust a root, and another a CA
        // two steps below it. The name must not let that one's clients into the first.
        let mut others = self.candidates(chain, &parse(chain)?)?;
        others.remove(&home);
        match others.into_iter().find(|other| self.verify_own(*other, chain, now).is_ok()) {
            Some(other) => Err(self.ambiguous(home, other)),
            None => Ok(*id),
        }
    }

    /// The account `name`, if it admits a client without a certificate.
    #[must_use]
    pub fn open_for_password(&self, name: &str) -> Option<AccountId> {
        let id = *self.by_name.get(name)?;
        self.verify(id, &[], 0).is_ok().then_some(id)
    }

    /// Checks that the account `id` is active and admits the client, as its own or as a guest. An
    /// empty `chain` stands for a client that has to log in with a password.
    ///
    /// # Errors
    /// It is not, or it does not.
    pub fn verify(
        &self,
        id: AccountId,
        chain: &[CertificateDer<'_>],
        now: Seconds,
    ) -> Result<(), Refusal> {
        match self.entries.get(&id).map(|entry| &entry.account) {
            Some(account) if chain.is_empty() && account.document.clients.passwords => Ok(()),
            Some(account) if chain.is_empty() => {
                Err(Refusal::NoCertificate(account.name().clone()))
            }
            _ => self.home(id, chain, now).map(drop),
        }
    }

    /// The account to which a client of `id` belongs: `id` itself, or the one whose guest it is.
    fn home(
        &self,
        id: AccountId,
        chain: &[CertificateDer<'_>],
        now: Seconds,
    ) -> Result<AccountId, Refusal> {
        let Err(refusal) = self.verify_own(id, chain, now) else { return Ok(id) };
        let name = self.entries.get(&id).and_then(Entry::guests_of).ok_or(refusal)?;
        let home =
            self.by_name.get(name).ok_or_else(|| Refusal::NoSuchAccount(name.to_string()))?;
        self.verify_own(*home, chain, now).map(|()| *home)
    }

    fn verify_own(
        &self,
        id: AccountId,
        chain: &[CertificateDer<'_>],
        now: Seconds,
    ) -> Result<(), Refusal> {
        let entry = self.entries.get(&id).ok_or_else(|| Refusal::NoSuchAccount(id.to_string()))?;
        let refusal = |error| Refusal::NotTrusted(entry.account.name().clone(), error);
        entry.trust.verify(chain, now).map_err(refusal)
    }

    /// Finds the account of a client that has named none.
    ///
    /// # Errors
    /// No active account trusts the client, or more than one does.
    pub fn find(&self, chain: &[CertificateDer<'_>], now: Seconds) -> Result<AccountId, Refusal> {
        let parsed = parse(chain)?;

        let mut found = None;
        let mut refusal = None;
        for id in self.candidates(chain, &parsed)? {
            match (self.verify_own(id, chain, now), found) {
                (Ok(()), None) => found = Some(id),
                (Ok(()), Some(first)) => return Err(self.ambiguous(first, id)),
                (Err(why), _) => refusal = Some(why),
            }
        }

        found.ok_or_else(|| {
            refusal.unwrap_or_else(|| Refusal::Unknown {
                subject: parsed[0].subject().to_string(),
                issuer: parsed[0].issuer().to_string(),
            })
        })
    }

    /// Finds the account to which a refused certificate belongs, or `None` for a stranger's. What
    /// a certificate says of itself never decides that: only a signature or a pin does.
    #[must_use]
    pub fn lapsed(&self, chain: &[CertificateDer<'_>], now: Seconds) -> Option<(AccountId, Lapse)> {
        let parsed = parse(chain).ok()?;
        let leaf = &parsed[0];

        let (not_before, not_after) = leaf.validity();
        let when_valid = now.max(not_before).min(not_after);
        if when_valid != now
            && let Ok(id) = self.find(chain, when_valid)
        {
            return Some((id, Lapse::OutOfDate));
        }

        let has_revoked_it = |id: &AccountId| {
            let trust = &self.entries[id].trust;
            trust.has_revoked(leaf) && trust.verify_origin(chain, when_valid).is_ok()
        };
        if let Some(id) = self.candidates(chain, &parsed).ok()?.into_iter().find(has_revoked_it) {
            return Some((id, Lapse::Revoked));
        }

        let id = authority::account_named_by(&leaf.issuer().common_name()?)?;
        let mut revoked = self.entries.get(&id)?.account.revoked.iter().flat_map(|pem| read(pem));
        let is_revoked =
            revoked.any(|der| Certificate::parse(&der).is_ok_and(|ca| leaf.is_signed_by(&ca)));
        is_revoked.then_some((id, Lapse::Revoked))
    }

    fn ambiguous(&self, one: AccountId, other: AccountId) -> Refusal {
        let name = |id: AccountId| self.entries[&id].account.name().clone();
        Refusal::Ambiguous(name(one), name(other))
    }

    fn candidates(
        &self,
        encoded: &[CertificateDer<'_>],
        chain: &[Certificate<'_>],
    ) -> Result<BTreeSet<AccountId>, Refusal> {
        let name = chain[0].subject().common_name().unwrap_or_default();
        let mut clues = vec![Clue::Whole(&encoded[0])];
        for certificate in chain {
            let subject = certificate.issuer().encoded();
            let key_ids = match certificate.authority_key_id() {
                [] => vec![None],
                key_id => vec![Some(key_id), Some(&[][..])],
            };
            for key_id in key_ids {
                clues.push(Clue::Issuer { subject, key_id, common_name: None });
                clues.push(Clue::Issuer { subject, key_id, common_name: Some(&name) });
            }
        }

        let mut candidates = BTreeSet::new();
        for clue in clues {
            let filed = self.by_clue.get(&self.hasher.hash_one(clue));
            candidates.extend(filed.into_iter().flatten().take(MAX_CANDIDATES + 1));
        }
        if candidates.len() > MAX_CANDIDATES {
            return Err(Refusal::TooManyCandidates);
        }
        Ok(candidates)
    }

    fn insert(&mut self, account: &Arc<Account>) {
        let trust = Trust::of(account);
        for clue in self.clues(&trust) {
            self.by_clue.entry(clue).or_default().insert(account.id);
        }
        self.by_name.insert(account.name().clone(), account.id);
        self.entries.insert(account.id, Entry { account: Arc::clone(account), trust });
    }

    fn remove(&mut self, id: AccountId) {
        let Some(entry) = self.entries.remove(&id) else { return };
        self.by_name.remove(entry.account.name());
        for clue in self.clues(&entry.trust) {
            let Some(filed) = self.by_clue.get_mut(&clue) else { continue };
            filed.remove(&id);
            if filed.is_empty() {
                self.by_clue.remove(&clue);
            }
        }
    }

    /// The hashes of the clues under which an account with this trust is filed.
    fn clues(&self, trust: &Trust) -> Vec<u64> {
        let mut clues: Vec<_> = trust.pinned.iter().map(|der| Clue::Whole(der)).collect();
        for signer in &trust.signers {
            let Ok(ca) = Certificate::parse(&signer.certificate) else { continue };
            let subject = ca.subject().encoded();
            for key_id in [None, Some(ca.subject_key_id())] {
                if signer.names.is_empty() {
                    clues.push(Clue::Issuer { subject, key_id, common_name: None });
                }
                for name in &signer.names {
                    clues.push(Clue::Issuer { subject, key_id, common_name: Some(name) });
                }
            }
        }
        clues.into_iter().map(|clue| self.hasher.hash_one(clue)).collect()
    }
}

fn parse<'a>(chain: &'a [CertificateDer<'_>]) -> Result<Vec<Certificate<'a>>, Refusal> {
    if !(1..=MAX_CHAIN).contains(&chain.len()) {
        return Err(Refusal::Malformed);
    }
    chain.iter().map(|der| Certificate::parse(der).map_err(|_| Refusal::Malformed)).collect()
}

fn trusts_the_same(one: &Account, other: &Account) -> bool {
    one.takes_clients() == other.takes_clients()
        && one.revoked_serials == other.revoked_serials
        && one.name() == other.name()
        && one.document.clients == other.document.clients
        && one.authorities == other.authorities
}
