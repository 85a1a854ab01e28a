//! Makes the CAs of a service and of its accounts, and the certificates that they sign.
//!
//! The service's CA signs only certificates of hosts, and an account's CA only those of its
//! clients. So no client can pass for a host, or for a client of another account. All keys are
//! ECDSA on P-256, which every TLS library supports.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyUsagePurpose,
};

use crate::id::AccountId;
use crate::record::{KeyPair, Secret};
use crate::serial::Serial;

/// The lifetime of a CA, and so the longest one of a certificate.
pub const MAX_VALIDITY: Duration = Duration::from_hours(100 * 365 * 24);
/// A certificate is valid from this long before it is made, because the clock of the machine that
/// checks it may be behind.
const CLOCK_TOLERANCE: Duration = Duration::from_hours(1);
/// The longest common name that RFC 5280 allows, in characters.
const MAX_COMMON_NAME: usize = 64;
/// The common name of a service's CA is this and a random number.
pub const SERVICE_PREFIX: &str = "Meridian service ";
/// The common name of an account's CA is this and its id.
const ACCOUNT_PREFIX: &str = "Meridian account ";
/// The subject of a certificate that names no user.
const NO_USER: &str = "Meridian client without a user";

/// What a host uses a certificate for.
#[derive(Clone, Copy, Debug)]
pub enum HostUse<'a> {
    /// To serve clients, under these DNS names and IP addresses.
    Clients(&'a [String]),
    /// For both ends of a link to another host.
    Links,
}

/// The reason why a certificate could not be made.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// The user's name cannot be a common name.
    #[error(
        "the name of a certificate's user must have at most {MAX_COMMON_NAME} characters, \
         and no control character"
    )]
    User,
    /// The CA's certificate or key in the catalogue cannot be read.
    #[error("the certificate or the key of the CA in the catalogue is damaged")]
    DamagedAuthority,
    /// A name is not ASCII, or the library has failed.
    #[error("cannot make a certificate: {0}")]
    Generation(rcgen::Error),
}

/// Makes the CA of a new service.
///
/// # Errors
/// No key could be generated.
pub fn of_service() -> Result<KeyPair, AuthorityError> {
    // The number tells the CAs of two services apart in a client's error message.
    new_authority(&format!("{SERVICE_PREFIX}{:016x}", rand::random::<u64>()))
}

/// Makes a CA for the clients of one account.
///
/// # Errors
/// No key could be generated.
pub fn of_account(id: AccountId) -> Result<KeyPair, AuthorityError> {
    new_authority(&format!("{ACCOUNT_PREFIX}{id}"))
}

/// The account whose CAs have this common name. Anybody can make a CA with such a name.
pub(crate) fn account_named_by(common_name: &str) -> Option<AccountId> {
    AccountId::parse(common_name.strip_prefix(ACCOUNT_PREFIX)?)
}

/// Tells one of our CAs from the others of the same name. `None` if it is damaged.
#[must_use]
pub fn key_id(authority: &KeyPair) -> Option<String> {
    Some(Serial::of(&subject_of(authority)?.key_id).to_string())
}

/// Makes a client's key and certificate. Once the account has enabled authentication, the client is
/// its user `user`. With an empty name it is nobody, and has to log in.
///
/// # Errors
/// `user` is too long or has a control character, or `authority` is damaged.
pub fn issue_client(
    authority: &KeyPair,
    user: &str,
    valid_for: Duration,
) -> Result<KeyPair, AuthorityError> {
    if user.chars().count() > MAX_COMMON_NAME || user.chars().any(char::is_control) {
        return Err(AuthorityError::User);
    }

    let mut params = parameters(user, valid_for);
    if user.is_empty() {
        // RFC 5280 allows neither an empty common name nor an empty subject.
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, NO_USER);
    }
    let account = subject_of(authority).and_then(|subject| account_named_by(&subject.name));
    params.serial_number = account.map(|account| Serial::issue(account).into());
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    sign(authority, params)
}

/// Makes a key and a certificate for the host `name`, signed by the service's CA.
///
/// # Errors
/// One of the DNS names is not ASCII, or `authority` is damaged.
pub fn issue_host(
    authority: &KeyPair,
    name: &str,
    purpose: HostUse<'_>,
    valid_for: Duration,
) -> Result<KeyPair, AuthorityError> {
    let name: String = name.chars().take(MAX_COMMON_NAME).collect();
    let mut params = parameters(&name, valid_for);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    match purpose {
        HostUse::Clients(names) => {
            params.subject_alt_names = CertificateParams::new(names)?.subject_alt_names;
        }
        HostUse::Links => params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth),
    }
    sign(authority, params)
}

fn new_authority(name: &str) -> Result<KeyPair, AuthorityError> {
    let mut params = parameters(name, MAX_VALIDITY);
    // A CA cannot be made again, so a clock that is ahead must not put off its first day.
    params.not_before = params.not_before.min(rcgen::date_time_ymd(2000, 1, 1));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

    let key = new_key()?;
    let certificate = params.self_signed(&key)?;
    Ok(KeyPair { certificate: certificate.pem(), key: Secret(key.serialize_pem()) })
}

fn new_key() -> Result<rcgen::KeyPair, rcgen::Error> {
    rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

fn parameters(common_name: &str, valid_for: Duration) -> CertificateParams {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(since_1970.as_secs());

    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = now - CLOCK_TOLERANCE;
    params.not_after = now + valid_for.min(MAX_VALIDITY);
    params
}

fn sign(authority: &KeyPair, mut params: CertificateParams) -> Result<KeyPair, AuthorityError> {
    let issuer = issuer(authority).ok_or(AuthorityError::DamagedAuthority)?;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;

    let key = new_key()?;
    let certificate = params.signed_by(&key, &issuer)?;
    Ok(KeyPair { certificate: certificate.pem(), key: Secret(key.serialize_pem()) })
}

/// Takes up a CA that [`new_authority`] has made.
fn issuer(authority: &KeyPair) -> Option<Issuer<'static, rcgen::KeyPair>> {
    let Subject { name, key_id } = subject_of(authority)?;
    let mut params = parameters(&name, Duration::ZERO);
    params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(key_id);
    Some(Issuer::new(params, rcgen::KeyPair::from_pem(&authority.key.0).ok()?))
}

/// How the certificates of one of our CAs name it.
struct Subject {
    /// The common name, which is all of its subject.
    name: String,
    key_id: Vec<u8>,
}

fn subject_of(authority: &KeyPair) -> Option<Subject> {
    let certificates = tls::certificates(authority.certificate.as_bytes()).ok()?;
    let certificate = tls::Certificate::parse(certificates.all.first()?).ok()?;
    let name = certificate.subject().common_name()?;
    Some(Subject { name, key_id: certificate.subject_key_id().to_vec() })
}

impl From<rcgen::Error> for AuthorityError {
    fn from(error: rcgen::Error) -> Self {
        Self::Generation(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_keys_are_on_p256() {
        let authority = of_account(AccountId(1)).unwrap();
        let signed = sign(&authority, parameters("alice", MAX_VALIDITY)).unwrap();
        for pair in [of_service().unwrap(), authority, signed] {
            let key = rcgen::KeyPair::from_pem(&pair.key.0).unwrap();
            assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
        }
    }

    #[test]
    fn the_first_day_of_a_ca_does_not_depend_on_the_clock() {
        for authority in [of_service().unwrap(), of_account(AccountId(1)).unwrap()] {
            let certificates = tls::certificates(authority.certificate.as_bytes()).unwrap();
            let (not_before, _) = tls::Certificate::parse(&certificates.all[0]).unwrap().validity();
            assert_eq!(not_before, 946_684_800);
        }
    }
}
