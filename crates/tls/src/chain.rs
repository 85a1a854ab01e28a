//! Builds and verifies certificate chains like Go's `Certificate.Verify`. All candidate issuers are
//! tried, so a renewed or cross-signed CA does not hide the one that leads to a root.

use std::collections::{HashMap, HashSet};

use rustls::pki_types::CertificateDer;

use crate::algorithm::Algorithm;
use crate::certificate::{Certificate, MalformedCertificate, Seconds};
use crate::error::{Cause, VerifyError, format_time};
use crate::extensions::Purpose;
use crate::key::KeyType;
use crate::policy;

/// Maximum comparisons of names with constraints per chain.
const MAX_COMPARISONS: usize = 250_000;
/// Maximum issuers tried in one verification, over all chains.
const MAX_CANDIDATES: usize = 100;
/// Maximum size of a peer's RSA key.
const MAX_RSA_BITS: usize = 8192;

/// The validity of that certificate of a presented chain which expires first. An issuer that has
/// expired before `now` does not count, because a chain that was accepted does not need it.
#[must_use]
pub fn first_to_expire(chain: &[CertificateDer<'_>], now: Seconds) -> Option<(Seconds, Seconds)> {
    let mut periods = chain.iter().filter_map(|der| Some(Certificate::parse(der).ok()?.validity()));
    let leaf = periods.next()?;
    let issuers = periods.filter(|(_, not_after)| *not_after >= now);
    std::iter::once(leaf).chain(issuers).min_by_key(|(_, not_after)| *not_after)
}

/// The certificates that are trusted, in the order in which they were added.
#[derive(Clone, Debug, Default)]
pub struct Roots {
    certificates: Vec<CertificateDer<'static>>,
    whole: HashSet<Vec<u8>>,
    by_subject: HashMap<Vec<u8>, Vec<usize>>,
}

impl Roots {
    /// Adds a trusted certificate.
    ///
    /// # Errors
    /// The certificate is malformed.
    pub fn add(
        &mut self,
        certificate: CertificateDer<'static>,
    ) -> Result<(), MalformedCertificate> {
        let subject = Certificate::parse(&certificate)?.subject.encoded().to_vec();
        if self.whole.insert(certificate.to_vec()) {
            self.by_subject.entry(subject).or_default().push(self.certificates.len());
            self.certificates.push(certificate);
        }
        Ok(())
    }

    /// Returns true if there is no trusted certificate.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.certificates.is_empty()
    }

    /// The subjects of all roots, in DER.
    pub fn subjects(&self) -> impl Iterator<Item = &[u8]> {
        let parsed = self.certificates.iter().filter_map(|der| Certificate::parse(der).ok());
        parsed.map(|certificate| certificate.subject.encoded())
    }

    fn named(&self, name: &[u8]) -> Vec<Certificate<'_>> {
        let found = self.by_subject.get(name).map_or(&[][..], Vec::as_slice);
        let found = found.iter().filter_map(|at| self.certificates.get(*at));
        found.filter_map(|der| Certificate::parse(der).ok()).collect()
    }

    /// Verifies that the first presented certificate has a chain to a root, valid for `purpose` at
    /// `now`, and returns it. The others are intermediates in any order.
    ///
    /// # Errors
    /// There is no valid chain.
    pub fn verify<'a>(
        &self,
        presented: &[&'a CertificateDer<'_>],
        purpose: Purpose,
        now: Seconds,
    ) -> Result<Certificate<'a>, VerifyError> {
        let mut all = read(presented)?.into_iter();
        let leaf =
            all.next().ok_or_else(|| VerifyError::new(Cause::Malformed, None, "it is missing"))?;
        let intermediates: Vec<_> = all.collect();

        let reject = |cause, why: &str| VerifyError::new(cause, Some(&leaf), why);
        check_dates(&leaf, now).map_err(|why| reject(Cause::Expired, &why))?;
        check_extensions(&leaf).map_err(|why| reject(Cause::NotPermitted, &why))?;

        let mut search = Search {
            roots: self,
            intermediates: &intermediates,
            purpose,
            now,
            candidates: 0,
            issuer_error: None,
            chain_error: None,
        };

        // A certificate that is trusted itself needs no issuer.
        let found = if self.whole.contains(leaf.whole) {
            search.is_valid_chain(&[&leaf])
        } else {
            search.extend(&[&leaf])
        };

        // Report the attempt that got furthest, since that is probably the chain that was meant.
        if !found {
            return Err(match (search.chain_error, search.issuer_error) {
                (Some(why), _) => reject(Cause::NotPermitted, &why),
                (None, Some(issuer_error)) => reject(Cause::UnknownAuthority, &issuer_error),
                (None, None) => {
                    let why = format!(
                        "its issuer ({}) is an unknown CA: trust that CA, or send the \
                         intermediate certificates",
                        leaf.issuer
                    );
                    reject(Cause::UnknownAuthority, &why)
                }
            });
        }

        if leaf.key.kind == KeyType::Unsupported {
            return Err(reject(Cause::NotPermitted, "its key type is not supported in TLS"));
        }
        Ok(leaf)
    }
}

/// Parses the presented certificates. Fails if any is malformed.
pub(crate) fn read<'a>(
    presented: &[&'a CertificateDer<'_>],
) -> Result<Vec<Certificate<'a>>, VerifyError> {
    let mut all = Vec::with_capacity(presented.len());
    for (at, der) in presented.iter().enumerate() {
        let reject = |why: &str| {
            let why = format!("certificate {} of the chain cannot be parsed: {why}", at + 1);
            VerifyError::new(Cause::Malformed, None, &why)
        };
        let certificate = Certificate::parse(der).map_err(|error| reject(&error.to_string()))?;
        if matches!(certificate.key.kind, KeyType::Rsa(bits) if bits > MAX_RSA_BITS) {
            return Err(reject("its RSA key has more than 8192 bits"));
        }
        all.push(certificate);
    }
    Ok(all)
}

/// Where a candidate issuer comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Issuer {
    /// It is trusted.
    Root,
    /// The peer has sent it.
    Intermediate,
}

/// The state of a depth-first search for a chain.
struct Search<'a> {
    roots: &'a Roots,
    /// Untrusted certificates that may lead to a root.
    intermediates: &'a [Certificate<'a>],
    purpose: Purpose,
    now: Seconds,
    candidates: usize,
    /// The error of the first rejected issuer.
    issuer_error: Option<String>,
    /// The error of the first chain that reached a root and was rejected.
    chain_error: Option<String>,
}

impl Search<'_> {
    /// Returns true if `chain` can be extended to a valid chain.
    fn extend(&mut self, chain: &[&Certificate<'_>]) -> bool {
        let Some(last) = chain.last() else { return false };

        let roots = self.roots.named(last.issuer.encoded());
        for root in by_key_id(roots.iter(), last) {
            if self.accepts_issuer(chain, root, Issuer::Root)
                && self.is_valid_chain(&[chain, &[root]].concat())
            {
                return true;
            }
        }

        let named =
            |certificate: &&Certificate<'_>| certificate.subject.encoded() == last.issuer.encoded();
        for other in by_key_id(self.intermediates.iter().filter(named), last) {
            if self.accepts_issuer(chain, other, Issuer::Intermediate)
                && self.extend(&[chain, &[other]].concat())
            {
                return true;
            }
        }
        false
    }

    /// Returns true if `ca` is a valid issuer of the last certificate in `chain`.
    fn accepts_issuer(
        &mut self,
        chain: &[&Certificate<'_>],
        ca: &Certificate<'_>,
        issuer: Issuer,
    ) -> bool {
        self.candidates += 1;

        // The peer chooses the intermediates, and could otherwise have any number of paths tried.
        if self.candidates > MAX_CANDIDATES || already_in_chain(ca, chain) {
            return false;
        }

        let checked = check_signature(chain, ca)
            .and_then(|()| check_extensions(ca))
            .and_then(|()| check_dates(ca, self.now))
            .and_then(|()| check_path_length(chain, ca, issuer));
        if let Err(why) = &checked
            && self.issuer_error.is_none()
        {
            self.issuer_error = Some(format!("its issuer ({}) is not valid: {why}", ca.subject));
        }
        checked.is_ok()
    }

    /// Checks the policies, extended key usages and name constraints of a complete chain.
    fn is_valid_chain(&mut self, chain: &[&Certificate<'_>]) -> bool {
        let checked = if !policy::is_valid(chain) {
            Err("its CA requires certificate policies that it does not have".to_owned())
        } else if let Some(other) =
            chain.iter().find(|certificate| !certificate.extensions.allows(self.purpose))
        {
            let (usage, role) = match self.purpose {
                Purpose::Server => ("serverAuth", "servers"),
                Purpose::Client => ("clientAuth", "clients"),
            };
            let source = if other.whole == chain[0].whole {
                "its extended key usage".to_owned()
            } else {
                format!("the extended key usage of its CA ({})", other.subject)
            };
            Err(format!("it is not valid for {role}: {source} lacks {usage}; sign it again"))
        } else {
            check_name_constraints(chain)
        };
        if let Err(why) = &checked
            && self.chain_error.is_none()
        {
            self.chain_error = Some(why.clone());
        }
        checked.is_ok()
    }
}

/// Sorts candidates that match the child's authority key identifier first.
fn by_key_id<'a, 'b>(
    candidates: impl Iterator<Item = &'a Certificate<'b>>,
    child: &Certificate<'_>,
) -> Vec<&'a Certificate<'b>>
where
    'b: 'a,
{
    let wanted = child.extensions.authority_key_id;
    let mut ordered: Vec<_> = candidates.collect();
    ordered.sort_by_key(|ca| {
        let own = ca.extensions.subject_key_id;
        if own == wanted { 0 } else { 1 + usize::from(!own.is_empty() && !wanted.is_empty()) }
    });
    ordered
}

/// Returns true if the chain already has a CA with this subject and key. This prevents loops
/// between cross-signed CAs.
fn already_in_chain(ca: &Certificate<'_>, chain: &[&Certificate<'_>]) -> bool {
    let same = |certificate: &&&Certificate<'_>| {
        certificate.subject.encoded() == ca.subject.encoded()
            && certificate.public_key() == ca.public_key()
    };
    for certificate in chain.iter().filter(same) {
        match (ca.extensions.names.encoded, certificate.extensions.names.encoded) {
            (None, None) => return true,
            (Some(own), Some(other)) if own == other => return true,
            (Some(_), Some(_)) => {}
            _ => return false,
        }
    }
    false
}

fn check_signature(chain: &[&Certificate<'_>], ca: &Certificate<'_>) -> Result<(), String> {
    let Some(child) = chain.last() else { return Ok(()) };
    let is_ca = match ca.extensions.basic_constraints {
        Some(basic_constraints) => basic_constraints.is_ca,
        None => ca.version < 3,
    };
    if !is_ca {
        return Err("it is not the certificate of a CA (CA:TRUE)".to_owned());
    }
    if ca.extensions.signs_certificates == Some(false) {
        return Err("its key usage lacks keyCertSign".to_owned());
    }

    let why = match child.algorithm {
        Algorithm::Insecure => {
            "the signature is made with MD5 or SHA-1, which can be forged: renew the \
             certificate with SHA-256"
        }
        Algorithm::Unknown => "the signature algorithm is not supported",
        _ if matches!(ca.key.kind, KeyType::Rsa(bits) if bits < 1024) => {
            "its RSA key has fewer than 1024 bits"
        }
        known if ca.key.verifies(known, child.signed, child.signature) => return Ok(()),
        _ => "it has the issuer's name, but its key did not sign the certificate",
    };
    Err(why.to_owned())
}

fn check_extensions(certificate: &Certificate<'_>) -> Result<(), String> {
    match certificate.extensions.unhandled {
        None => Ok(()),
        Some(oid) => {
            let oid = crate::der::dotted(oid);
            Err(format!("its extension {oid} is critical and not supported"))
        }
    }
}

fn check_dates(certificate: &Certificate<'_>, now: Seconds) -> Result<(), String> {
    let (from, to) = certificate.validity();
    if now < from {
        Err(format!("it is valid only from {}; compare the clocks", format_time(from)))
    } else if now > to {
        Err(format!("it expired at {}; renew it", format_time(to)))
    } else {
        Ok(())
    }
}

fn check_path_length(
    chain: &[&Certificate<'_>],
    ca: &Certificate<'_>,
    issuer: Issuer,
) -> Result<(), String> {
    let Some(basic_constraints) = ca.extensions.basic_constraints else {
        let why = "it is of X.509 version 1 or 2, and such a CA must be trusted itself";
        return if issuer == Issuer::Root { Ok(()) } else { Err(why.to_owned()) };
    };
    let between = i64::try_from(chain.len()).unwrap_or(i64::MAX) - 1;
    match basic_constraints.path_length {
        Some(max) if between > max => {
            Err(format!("its path length allows only {max} CAs below it, and there are {between}"))
        }
        _ => Ok(()),
    }
}

/// Checks the names of every certificate against the constraints of those above it. The last one of
/// the chain is the root.
fn check_name_constraints(chain: &[&Certificate<'_>]) -> Result<(), String> {
    let mut comparisons = 0;
    for (at, certificate) in chain.iter().enumerate() {
        let names = &certificate.extensions.names;
        for ca in chain.iter().skip(at + 1) {
            let Some(constraints) = &ca.extensions.constraints else { continue };
            comparisons += names.len() * constraints.len();
            if comparisons > MAX_COMPARISONS {
                return Err("it has too many names to compare with name constraints".to_owned());
            }
            if let Some(name) = constraints.violation(names) {
                return Err(format!(
                    "it has the name {}, which its CA ({}) does not permit (name constraints)",
                    name.escape_debug(),
                    ca.subject
                ));
            }
        }
    }
    Ok(())
}
