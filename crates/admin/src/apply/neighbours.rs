//! Finds the few accounts whose trust could overlap that of another.
//!
//! [`account::trust::overlap`] decides, but it parses certificates and checks signatures, and a
//! thousand accounts are half a million pairs. Two can overlap only if they have a key in common or
//! one has the issuer of the other's certificate, and only for a client name that both admit. So
//! accounts are filed under those. Naming too many is harmless, and nothing is ever taken out.

use std::collections::{BTreeSet, HashMap};

use account::{Account, Clients, Name};
use tls::Certificate;

/// What ties a certificate to others.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Tie {
    /// It has this public key.
    Key(Vec<u8>),
    /// It is a CA with this subject.
    Signs(Vec<u8>),
    /// It was signed by another certificate with this subject.
    SignedBy(Vec<u8>),
}

/// The common name of a client; `None` stands for all.
type Admitted = Option<String>;

/// What the ties of an account were made from, and those ties.
struct Filed {
    clients: Clients,
    authorities: Vec<String>,
    ties: Vec<(Tie, Admitted)>,
}

/// An index of what accounts trust.
#[derive(Default)]
pub(super) struct Neighbours {
    filed: HashMap<Name, Filed>,
    by_tie: HashMap<Tie, HashMap<Admitted, Vec<Name>>>,
}

impl Neighbours {
    /// Files an account, unless it is filed with the same trust already.
    pub(super) fn add(&mut self, account: &Account) {
        let clients = &account.document.clients;
        let authorities = || account.authorities.iter().map(|authority| &authority.certificate);
        let is_same = |it: &Filed| it.clients == *clients && authorities().eq(&it.authorities);
        if self.filed.get(account.name()).is_some_and(is_same) {
            return;
        }

        let ties = ties(account);
        for (tie, admitted) in ties.iter().cloned() {
            let names = self.by_tie.entry(tie).or_default().entry(admitted).or_default();
            names.push(account.name().clone());
        }
        let authorities = authorities().cloned().collect();
        let filed = Filed { clients: clients.clone(), authorities, ties };
        self.filed.insert(account.name().clone(), filed);
    }

    /// The other accounts that could overlap with the one last filed as `name`.
    pub(super) fn of(&self, name: &Name) -> BTreeSet<&Name> {
        let mut found = BTreeSet::new();
        for (tie, admitted) in self.filed.get(name).iter().flat_map(|filed| &filed.ties) {
            let counterpart = match tie.clone() {
                Tie::Key(key) => Tie::Key(key),
                Tie::Signs(subject) => Tie::SignedBy(subject),
                Tie::SignedBy(subject) => Tie::Signs(subject),
            };
            let Some(by_admitted) = self.by_tie.get(&counterpart) else { continue };
            if admitted.is_none() {
                found.extend(by_admitted.values().flatten());
            } else {
                found.extend(by_admitted.get(admitted).into_iter().flatten());
                found.extend(by_admitted.get(&None).into_iter().flatten());
            }
        }
        found.remove(name);
        found
    }
}

fn ties(account: &Account) -> Vec<(Tie, Admitted)> {
    let Clients { certificates, ca, names, of: _, passwords: _ } = &account.document.clients;
    let mut ties = Vec::new();

    for authority in &account.authorities {
        for_each_in(&authority.certificate, |own| ties.extend(as_ca(own).map(|tie| (tie, None))));
    }

    for_each_in(&certificates.concat(), |pinned| {
        let name = pinned.subject().common_name().unwrap_or_default();
        ties.push((Tie::Key(pinned.public_key().to_vec()), None));
        ties.extend(to_issuer(pinned).map(|tie| (tie, Some(name))));
    });

    let admitted: Vec<Admitted> =
        if names.is_empty() { vec![None] } else { names.iter().cloned().map(Some).collect() };
    for_each_in(ca.as_deref().unwrap_or_default(), |ca| {
        for tie in as_ca(ca).into_iter().chain(to_issuer(ca)) {
            ties.extend(admitted.iter().map(|name| (tie.clone(), name.clone())));
        }
    });
    ties
}

fn as_ca(ca: &Certificate<'_>) -> [Tie; 2] {
    [Tie::Key(ca.public_key().to_vec()), Tie::Signs(ca.subject().encoded().to_vec())]
}

/// `None` for a certificate that has signed itself. kubeadm gives the CA of every cluster the same
/// subject, which would otherwise tie them all together.
fn to_issuer(certificate: &Certificate<'_>) -> Option<Tie> {
    let issuer = certificate.issuer().encoded();
    (!certificate.is_signed_by(certificate)).then(|| Tie::SignedBy(issuer.to_vec()))
}

fn for_each_in(pem: &str, mut visit: impl FnMut(&Certificate<'_>)) {
    for der in tls::certificates(pem.as_bytes()).unwrap_or_default().all {
        if let Ok(certificate) = Certificate::parse(&der) {
            visit(&certificate);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use account::{AccountId, Document, KeyPair, authority, trust};

    use super::*;

    fn pinning(issuer: &KeyPair, user: &str) -> Clients {
        let issued = authority::issue_client(issuer, user, Duration::from_secs(60)).unwrap();
        Clients { certificates: vec![issued.certificate], ..Clients::default() }
    }

    fn trusting(ca: &KeyPair, names: &[&str]) -> Clients {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        Clients { ca: Some(ca.certificate.clone()), names, ..Clients::default() }
    }

    #[test]
    fn the_neighbours_are_the_accounts_that_overlap() {
        let ca = |id| authority::of_account(AccountId(id)).unwrap();
        let [own, shared, namesake, other_namesake] = [1, 2, 3, 3].map(ca);
        let pinned = pinning(&shared, "anna");
        let all_clients = [
            Clients::default(),
            pinning(&own, "root"),
            trusting(&own, &["x"]),
            pinned.clone(),
            pinned,
            pinning(&shared, "ben"),
            trusting(&shared, &["anna"]),
            trusting(&shared, &["carl", "dora"]),
            trusting(&shared, &["dora"]),
            trusting(&shared, &[]),
            trusting(&namesake, &[]),
            trusting(&other_namesake, &[]),
        ];
        let mut accounts = Vec::new();
        for (number, clients) in all_clients.into_iter().enumerate() {
            let document = Document::new(format!("a{number}").parse().unwrap());
            accounts.push(Account::new(Document { clients, ..document }, 0));
        }
        accounts[0].authorities = vec![own];

        let mut neighbours = Neighbours::default();
        accounts.iter().for_each(|account| neighbours.add(account));
        for account in &accounts {
            let others = accounts.iter().filter(|other| other.id != account.id);
            let overlapping = others.filter(|other| trust::overlap(account, other).is_some());
            let expected: BTreeSet<&Name> = overlapping.map(Account::name).collect();
            assert_eq!(neighbours.of(account.name()), expected, "{}", account.name());
        }
        assert_eq!(neighbours.of(accounts[0].name()).len(), 2);
    }
}
