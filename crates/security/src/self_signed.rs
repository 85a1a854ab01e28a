//! `--auto-tls`: generates a self-signed certificate with etcd's key type and path, and reuses it
//! on later starts. As in etcd, an expired one is not replaced, because clients may have pinned it.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use config::{SelfSigned, Side, Tls};
use journal::file::{Disk, RealDisk};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose, PKCS_ECDSA_P521_SHA512, SanType, date_time_ymd, string::Ia5String,
};

use super::error::CredentialsError;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Generates the certificate and key unless both files exist.
pub(super) fn ensure_exists(tls: &Tls, options: &SelfSigned) -> Result<(), CredentialsError> {
    if tls.cert_file.exists() && tls.key_file.exists() {
        return Ok(());
    }
    let flag = match tls.side {
        Side::Clients | Side::Admin => "--auto-tls",
        Side::Peers { .. } => "--peer-auto-tls",
    };
    let (cert, key) =
        generate(options).map_err(|source| CredentialsError::NotGenerated { flag, source })?;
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

/// Returns the certificate and key in PEM.
fn generate(options: &SelfSigned) -> Result<(String, String), rcgen::Error> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P521_SHA512)?;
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
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let years = u32::try_from(options.years).unwrap_or(u32::MAX);
    params.not_before = date_time_ymd(1970, 1, 1) + since;
    // The configuration limits `years`, so the date cannot overflow.
    params.not_after = params.not_before + YEAR.saturating_mul(years);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![
        KeyUsagePurpose::DigitalSignature,
        KeyUsagePurpose::KeyEncipherment,
        KeyUsagePurpose::CrlSign,
    ];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let certificate = params.self_signed(&key)?;
    Ok((certificate.pem(), key.serialize_pem()))
}
