//! `--auto-tls`: generates a self-signed certificate with etcd's key type and path, and reuses it
//! on later starts. Unlike etcd, it renews the certificate, but only at its end: a client that has
//! pinned a copy refuses every other, so an earlier renewal would shut out clients that still work.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use config::{SelfSigned, Side, Tls};
use journal::file::{Disk, RealDisk};
use parking_lot::Mutex;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose, PKCS_ECDSA_P521_SHA512, SanType, date_time_ymd, string::Ia5String,
};
use tls::{Certificate, Seconds};

use super::error::CredentialsError;
use super::material;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Generates the certificate and key unless both files exist.
pub(super) fn ensure_exists(tls: &Tls, options: &SelfSigned) -> Result<(), CredentialsError> {
    if tls.cert_file.exists() && tls.key_file.exists() {
        return Ok(());
    }
    let flag = flag(tls);
    let not_generated = |source| CredentialsError::NotGenerated { flag, source };
    let now = material::now();
    let key = KeyPair::generate_for(&PKCS_ECDSA_P521_SHA512).map_err(not_generated)?;
    let cert = certify(&key, options, now, now).map_err(not_generated)?;
    let key = key.serialize_pem();

    let failed =
        |path: &Path, source| CredentialsError::NotSaved { flag, path: path.to_owned(), source };
    if let Some(folder) = tls.cert_file.parent() {
        RealDisk.create_dir(folder).map_err(|error| failed(folder, error))?;
    }
    // Remove the certificate first and write it last, so that both files exist only if they match.
    if tls.cert_file.exists() {
        fs::remove_file(&tls.cert_file).map_err(|error| failed(&tls.cert_file, error))?;
    }
    for (path, text, mode) in [(&tls.key_file, key, 0o600), (&tls.cert_file, cert, 0o644)] {
        write(path, &text, mode).map_err(|error| failed(path, error))?;
        tracing::info!(path = %path.display(), "created by {flag}");
    }
    Ok(())
}

/// Replaces the certificate if it has reached its end. A failure is logged, and leaves the old one.
pub(super) fn renew_if_ended(tls: &Tls, options: &SelfSigned) {
    // Several listeners of a process may have the same files.
    static RENEWING: Mutex<()> = Mutex::new(());
    let _alone = RENEWING.lock();

    // A file that cannot be read is reported by whoever loads it.
    let Some((not_before, not_after)) = validity(&tls.cert_file) else { return };
    if material::now() < not_after {
        return;
    }

    let flag = flag(tls);
    let path = tls.cert_file.display();
    match renew(tls, options, not_before) {
        Ok(()) => tracing::info!(flag, %path, "renewed the generated certificate"),
        Err(error) => tracing::warn!(flag, %path, %error, "cannot renew the generated certificate"),
    }
}

/// The key stays, so one file changes and no crash can leave a pair that does not match. The first
/// day stays too, so a clock that was ahead leaves no certificate that is not valid yet.
fn renew(tls: &Tls, options: &SelfSigned, not_before: Seconds) -> io::Result<()> {
    let key = KeyPair::from_pem(&fs::read_to_string(&tls.key_file)?).map_err(io::Error::other)?;
    let cert = certify(&key, options, not_before, material::now()).map_err(io::Error::other)?;
    write(&tls.cert_file, &cert, 0o644)
}

fn validity(path: &Path) -> Option<(Seconds, Seconds)> {
    let chain = tls::certificates(&fs::read(path).ok()?).ok()?.all;
    Some(Certificate::parse(chain.first()?).ok()?.validity())
}

const fn flag(tls: &Tls) -> &'static str {
    match tls.side {
        Side::Clients | Side::Admin => "--auto-tls",
        Side::Peers { .. } => "--peer-auto-tls",
    }
}

/// Writes a file atomically.
fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let temporary = path.with_extension("unfinished");
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(mode);
    let mut file = options.open(&temporary)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), |folder| RealDisk.sync_dir(folder))
}

/// Returns a certificate in PEM, which lasts for `options.years` from `now`.
fn certify(
    key: &KeyPair,
    options: &SelfSigned,
    not_before: Seconds,
    now: Seconds,
) -> Result<String, rcgen::Error> {
    let mut params = CertificateParams::default();
    let mut name = DistinguishedName::new();
    name.push(DnType::OrganizationName, "etcd");
    params.distinguished_name = name;
    params.subject_alt_names = options
        .hosts
        .iter()
        .map(|host| match host.parse() {
            Ok(ip) => Ok(SanType::IpAddress(ip)),
            Err(_) => Ia5String::try_from(host.as_str()).map(SanType::DnsName),
        })
        .collect::<Result<_, _>>()?;
    let date = |time: Seconds| {
        date_time_ymd(1970, 1, 1) + Duration::from_secs(time.try_into().unwrap_or(0))
    };
    let years = u32::try_from(options.years).unwrap_or(u32::MAX);
    params.not_before = date(not_before);
    // The configuration limits `years`, so the date cannot overflow.
    params.not_after = date(now) + YEAR.saturating_mul(years);
    // By default the number follows from the key, which a renewal keeps.
    params.serial_number = Some(now.unsigned_abs().into());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![
        KeyUsagePurpose::DigitalSignature,
        KeyUsagePurpose::KeyEncipherment,
        KeyUsagePurpose::CrlSign,
    ];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params.self_signed(key)?.pem())
}
