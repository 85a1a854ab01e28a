//! Finds the account that a client's certificate opens, without trying all accounts.
//!
//! Each account is filed under *clues*: what a certificate that it trusts would say about itself.
//! A clue only selects candidates. The account's [`Trust`] decides.
//!
//! Where several accounts trust a certificate, the module `claims` chooses between them.
//!
//! Another account can make its clients *guests*, with `clients.of`. A guest must ask for that
//! account by name, and cannot be passed on to a third.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use tls::{Certificate, Seconds, VerifyError};

use super::chain::{lineage, steps};
use super::claims::{self, Choice, Claim, Knowing};
use super::rules::{Trust, read};
use crate::authority;
use crate::contents::Contents;
use crate::edits::Edits;
use crate::id::AccountId;
use crate::name::Name;
use crate::record::Account;

/// The most accounts that a [`Search::Narrow`] tries for one issuer. Each costs a signature check,
/// and the client chooses what its certificate says.
const MAX_CANDIDATES: usize = 16;
/// The most certificates that a client may present.
const MAX_CHAIN: usize = 8;

/// How much work the search for a certificate's account may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// Gives up with [`Refusal::TooManyCandidates`] if many CAs have the name of an issuer.
    Narrow,
    /// Checks a signature for every CA that has the name of an issuer.
    Wide,
}

/// What the accounts trust, as of the last [`Index::update`].
#[derive(Debug, Default)]
pub struct Index {
    entries: HashMap<AccountId, Entry>,
    by_name: HashMap<Name, AccountId>,
    /// The key is the hash of a [`Clue`]. A collision only adds a candidate.
    by_clue: HashMap<u64, BTreeSet<AccountId>>,
    hasher: RandomState,
    /// The edits of the catalogue up to the last update, so that the next one can skip them.
    edits: Edits,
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
    /// The account has admitted a client with this hash in its [`lineage`].
    Known(&'a str),
    /// The certificate opens the account with this name, whose clients are taken as guests.
    GuestOf(&'a Name),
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
         or clients.names with no name in common. If the client is new, or has a new issuer, it \
         may also connect once by its account's host name"
    )]
    Ambiguous(Name, Name),
    /// One account has admitted it before and no longer does, and another trusts its CA.
    #[error(
        "it was a client of the account {former}, so it does not get into {trusting} unasked; \
         declare it in the first, or have it name the second"
    )]
    OfAnother {
        /// The first of them.
        former: Name,
        /// The second.
        trusting: Name,
    },
    /// The client has named no account, and this one's claim on it needs the name.
    #[error(
        "no account declares the issuer ({issuer}) of its certificate ({subject}), and {account} \
         trusts a CA above that only for clients that name it. Have the client name its account, \
         or declare its issuer or its certificate there"
    )]
    OnlyByName {
        /// The account that trusts the CA above.
        account: Name,
        /// The certificate's subject.
        subject: String,
        /// Its issuer.
        issuer: String,
    },
    /// The client has no certificate, and this account does not take passwords.
    #[error("the account {0} does not have clients.passwords, so its clients need a certificate")]
    NoCertificate(Name),
    /// Too many accounts have a CA with the name of its issuer.
    #[error(
        "more than {MAX_CANDIDATES} accounts have a CA with the name of its issuer, and the host \
         is too busy to try all; sign it again with an authority key identifier"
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
    /// Follows a change of the catalogue. It usually looks only at the accounts whose records have
    /// changed, and parses those whose trust has. Returns the accounts that may no longer admit a
    /// client that they admitted before.
    pub fn update(&mut self, contents: &Contents) -> Vec<AccountId> {
        let edited = contents.edits().since(&self.edits).unwrap_or_else(|| {
            self.entries.keys().copied().chain(contents.accounts().map(|it| it.id)).collect()
        });
        self.edits = contents.edits().clone();

        let mut outdated = Vec::new();
        for id in &edited {
            let Some(entry) = self.entries.get_mut(id) else { continue };
            match contents.account_by_id(*id) {
                Some(now) if Arc::ptr_eq(now, &entry.account) => {}
                Some(now) if trusts_the_same(now, &entry.account) => {
                    entry.account = Arc::clone(now)
                }
                _ => outdated.push(*id),
            }
        }
        let hosts = self.with_guests_of(&outdated);
        for id in &outdated {
            self.remove(*id);
        }

        for account in edited.iter().filter_map(|id| contents.account_by_id(*id)) {
            if !self.entries.contains_key(&account.id) {
                self.insert(account);
            }
        }
        outdated.extend(hosts);
        outdated
    }

    /// The accounts that take the clients of one of `homes` as guests.
    fn with_guests_of(&self, homes: &[AccountId]) -> Vec<AccountId> {
        let clue = |id| self.hasher.hash_one(Clue::GuestOf(self.entries[id].account.name()));
        let filed = homes.iter().filter_map(|id| self.by_clue.get(&clue(id)));
        filed.flatten().copied().collect()
    }

    /// Checks a client that has asked for the account `name`.
    ///
    /// # Errors
    /// There is no such active account, it does not trust the client, or that belongs to another.
    pub fn open(
        &self,
        name: &str,
        chain: &[CertificateDer<'_>],
        now: Seconds,
        search: Search,
    ) -> Result<AccountId, Refusal> {
        let id = self.by_name.get(name).ok_or_else(|| Refusal::NoSuchAccount(name.to_owned()))?;
        let home = self.home(*id, chain, now)?;

        // The name must not let the clients of another account into one that trusts their root.
        let claims = self.claims(chain, Some(home), search)?;
        if claims.iter().all(|it| it.account == home) {
            return Ok(*id);
        }
        let knowing = self.knowing(lineage(&parse(chain)?).iter().take(1));
        let rival = claims::rival(&claims, knowing, home);
        rival.map_or(Ok(*id), |rival| Err(self.ambiguous(home, rival)))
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
        match self.entries.get(&id).map(|entry| &entry.account).filter(|it| it.takes_clients()) {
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
        let name = self.active(id)?.guests_of().ok_or(refusal)?;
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
        let entry = self.active(id)?;
        let refusal = |error| Refusal::NotTrusted(entry.account.name().clone(), error);
        entry.trust.verify(chain, now).map_err(refusal)
    }

    fn active(&self, id: AccountId) -> Result<&Entry, Refusal> {
        match self.entries.get(&id) {
            Some(entry) if entry.account.takes_clients() => Ok(entry),
            Some(entry) => Err(Refusal::NoSuchAccount(entry.account.name().to_string())),
            None => Err(Refusal::NoSuchAccount(id.to_string())),
        }
    }

    /// Finds the account of a client that has named none.
    ///
    /// # Errors
    /// The certificate belongs to no account, or that one is not active or does not trust it.
    pub fn find(
        &self,
        chain: &[CertificateDer<'_>],
        now: Seconds,
        search: Search,
    ) -> Result<AccountId, Refusal> {
        if let Some(id) = self.owner(chain, search)? {
            return self.verify_own(id, chain, now).map(|()| id);
        }
        let leaf = &parse(chain)?[0];
        Err(Refusal::Unknown {
            subject: leaf.subject().to_string(),
            issuer: leaf.issuer().to_string(),
        })
    }

    /// The account to which a certificate belongs.
    fn owner(
        &self,
        chain: &[CertificateDer<'_>],
        search: Search,
    ) -> Result<Option<AccountId>, Refusal> {
        let claims = self.claims(chain, None, search)?;
        let chain = parse(chain)?;
        let lineage = lineage(&chain);
        let name = |id: AccountId| self.entries[&id].account.name().clone();

        match claims::choose(claims, |steps| self.knowing(lineage.iter().take(steps))) {
            Choice::Nobody => Ok(None),
            Choice::Owner(id) => Ok(Some(id)),
            Choice::OnlyByName(id) => Err(Refusal::OnlyByName {
                account: name(id),
                subject: chain[0].subject().to_string(),
                issuer: chain[0].issuer().to_string(),
            }),
            Choice::Contested { nearest, other } => Err(self.ambiguous(other, nearest)),
            Choice::OfAnother { former, trusting } => {
                Err(Refusal::OfAnother { former: name(former), trusting: name(trusting) })
            }
        }
    }

    /// The accounts that know a client with any of these hashes of a [`lineage`].
    fn knowing<'a>(&self, hashes: impl Iterator<Item = &'a String>) -> Knowing {
        let mut knowing = Knowing::new();
        for hash in hashes {
            for account in self.filed(&Clue::Known(hash)) {
                let known = self.entries[&account].account.known_clients.iter();
                for client in known.filter(|it| it.id == *hash || it.above.contains(hash)) {
                    let until = knowing.entry(account).or_default();
                    *until = client.doubted_at.unwrap_or(i64::MAX).max(*until);
                }
            }
        }
        knowing
    }

    /// The claims on a certificate, the nearest first. `likely` is tried first for its issuer,
    /// which spares its clients the search.
    fn claims(
        &self,
        encoded: &[CertificateDer<'_>],
        likely: Option<AccountId>,
        search: Search,
    ) -> Result<Vec<Claim>, Refusal> {
        let chain = parse(encoded)?;
        let name = chain[0].subject().common_name().unwrap_or_default();
        let issuer = chain[0].issuer().common_name().unwrap_or_default();
        let likely = likely.or_else(|| authority::account_named_by(&issuer));

        let pin_of = |account: AccountId| {
            let Entry { account: record, trust } = &self.entries[&account];
            let since = record.trusted_since.of_certificate(&encoded[0]);
            let claim = Claim { account, since, distance: 0, is_limited: false };
            trust.pinned.contains(&encoded[0]).then_some(claim)
        };
        let mut claims = Vec::from_iter(self.filed(&Clue::Whole(&encoded[0])).filter_map(pin_of));

        for (nth, step) in steps(&chain).enumerate() {
            // Whoever declares a root that the client presents was found at the step before.
            let mut step = Vec::from_iter(step.into_iter().map(|at| &chain[at]));
            step.retain(|it| nth == 0 || !it.is_signed_by(it));

            let claim_of = |account: AccountId| {
                let Entry { account: record, trust } = self.entries.get(&account)?;
                let ca = &step.iter().find_map(|it| trust.issuer_of(it, &name))?.certificate;
                let ages = &record.trusted_since;
                let revisions = [ages.of_certificate(ca), ages.of_name(&name)];
                Some(Claim {
                    account,
                    since: revisions[0].max(revisions[1]),
                    distance: nth + 1,
                    is_limited: revisions.iter().any(|it| ages.is_limited(*it)),
                })
            };

            // No two accounts can declare one issuer for the same name.
            let of_likely = if nth == 0 { likely.and_then(claim_of) } else { None };
            if let Some(claim) = of_likely {
                claims.push(claim);
            } else {
                let candidates = self.candidates(&step, &name, search)?;
                claims.extend(candidates.into_iter().filter_map(claim_of));
            }
        }
        Ok(claims)
    }

    /// The account `id` with a note of this client of its own, unless it has that.
    #[must_use]
    pub fn with_client(
        &self,
        id: AccountId,
        chain: &[CertificateDer<'_>],
        at: Seconds,
    ) -> Option<Account> {
        // Most clients present no CA, and are spared the parsing.
        if chain.len() < 2 {
            return None;
        }

        let entry = self.entries.get(&id)?;
        let mut lineage = lineage(&parse(chain).ok()?).into_iter();
        let noted = entry.account.with_client(lineage.next()?, lineage.collect())?;
        entry.trust.verify(chain, at).is_ok().then_some(noted)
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
            && let Ok(id) = self.find(chain, when_valid, Search::Narrow)
        {
            return Some((id, Lapse::OutOfDate));
        }

        let has_revoked_it = |id: &AccountId| {
            let trust = &self.entries[id].trust;
            trust.has_revoked(leaf) && trust.verify_origin(chain, when_valid).is_ok()
        };
        if let Some(id) = self.owner(chain, Search::Narrow).ok()?.filter(has_revoked_it) {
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

    fn filed(&self, clue: &Clue<'_>) -> impl Iterator<Item = AccountId> + use<'_> {
        self.by_clue.get(&self.hasher.hash_one(clue)).into_iter().flatten().copied()
    }

    /// The accounts that may declare an issuer of these certificates, for a client called `name`.
    fn candidates(
        &self,
        certificates: &[&Certificate<'_>],
        name: &str,
        search: Search,
    ) -> Result<BTreeSet<AccountId>, Refusal> {
        let most = if search == Search::Narrow { MAX_CANDIDATES } else { self.entries.len() };
        let mut candidates = BTreeSet::new();
        for certificate in certificates {
            let subject = certificate.issuer().encoded();
            let key_ids = match certificate.authority_key_id() {
                [] => vec![None],
                key_id => vec![Some(key_id), Some(&[][..])],
            };
            for key_id in key_ids {
                for common_name in [None, Some(name)] {
                    let filed = self.filed(&Clue::Issuer { subject, key_id, common_name });
                    candidates.extend(filed.take(most + 1));
                }
            }
        }
        if candidates.len() > most {
            return Err(Refusal::TooManyCandidates);
        }
        Ok(candidates)
    }

    fn insert(&mut self, account: &Arc<Account>) {
        let trust = Trust::of(account);
        for clue in self.clues(account, &trust) {
            self.by_clue.entry(clue).or_default().insert(account.id);
        }
        self.by_name.insert(account.name().clone(), account.id);
        self.entries.insert(account.id, Entry { account: Arc::clone(account), trust });
    }

    fn remove(&mut self, id: AccountId) {
        let Some(entry) = self.entries.remove(&id) else { return };
        self.by_name.remove(entry.account.name());
        for clue in self.clues(&entry.account, &entry.trust) {
            let Some(filed) = self.by_clue.get_mut(&clue) else { continue };
            filed.remove(&id);
            if filed.is_empty() {
                self.by_clue.remove(&clue);
            }
        }
    }

    /// The hashes of the clues under which an account is filed.
    fn clues(&self, account: &Account, trust: &Trust) -> Vec<u64> {
        let mut clues: Vec<_> = trust.pinned.iter().map(|der| Clue::Whole(der)).collect();
        for client in &account.known_clients {
            clues.extend(client.above.iter().chain([&client.id]).map(|hash| Clue::Known(hash)));
        }
        clues.extend(account.document.clients.of.iter().map(Clue::GuestOf));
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
        && one.known_clients == other.known_clients
        && one.authorities == other.authorities
}
