//! Locates and reads the credential files of a [`Tls`] configuration.

use std::path::PathBuf;

use config::{Side, Tls};

use super::error::{CredentialsError, FileError};
use super::files::{Contents, Source, Stamp};
use super::material::{self, Authority, Identity};
use super::revoked::RevocationList;

/// Maximum reads of files that keep changing while they are read.
const ATTEMPTS: usize = 3;
/// Locations of the system CA bundle, in Go's search order.
const SYSTEM_BUNDLES: [&str; 6] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

const CLIENT_FLAGS: PerFile<&str> = PerFile {
    cert: "--cert-file",
    key: "--key-file",
    authorities: "--trusted-ca-file",
    revoked: "--client-crl-file",
};
const PEER_FLAGS: PerFile<&str> = PerFile {
    cert: "--peer-cert-file",
    key: "--peer-key-file",
    authorities: "--peer-trusted-ca-file",
    revoked: "--peer-crl-file",
};
const ADMIN_FLAGS: PerFile<&str> = PerFile {
    cert: "--admin-cert-file",
    key: "--admin-key-file",
    authorities: "--admin-trusted-ca-file",
    revoked: "--admin-crl-file",
};

/// The files of one side's listeners.
#[derive(Debug)]
pub(super) struct Sources {
    pub(super) cert: Source,
    pub(super) key: Source,
    pub(super) authorities: Option<Source>,
    pub(super) revoked: Option<Source>,
}

/// One value for each of the [`Sources`], also for a file that is not configured.
#[derive(PartialEq, Eq)]
pub(super) struct PerFile<T> {
    pub(super) cert: T,
    pub(super) key: T,
    pub(super) authorities: T,
    pub(super) revoked: T,
}

impl<T> PerFile<T> {
    pub(super) fn any(&self, holds: impl Fn(&T) -> bool) -> bool {
        [&self.cert, &self.key, &self.authorities, &self.revoked].into_iter().any(holds)
    }
}

/// Loads the separate certificate for outgoing connections, if configured. It is unused on the
/// client side, but etcd refuses to start with an invalid one.
pub(super) fn client_identity(tls: &Tls) -> Result<Option<Identity>, CredentialsError> {
    let Some((cert, key)) = &tls.calling else { return Ok(None) };
    let (cert_flag, key_flag) = match tls.side {
        Side::Clients | Side::Admin => ("--client-cert-file", "--client-key-file"),
        Side::Peers { .. } => ("--peer-client-cert-file", "--peer-client-key-file"),
    };
    let cert = Source::new(cert_flag, cert);
    let key = Source::new(key_flag, key);
    let cert_pem = cert.read()?;
    let key_pem = key.read()?;
    material::identity((&cert, &cert_pem), (&key, &key_pem)).map(Some)
}

/// Loads the system's CAs. The error suggests `flag` as the alternative.
pub(super) fn system_authorities(flag: &'static str) -> Result<Vec<Authority>, CredentialsError> {
    let source = system_bundle("the system's CAs in")
        .ok_or(CredentialsError::NoServerAuthorities { flag })?;
    Ok(material::authorities(&source, &source.read()?, true)?)
}

/// The flags that name the files.
fn flags(tls: &Tls) -> PerFile<&'static str> {
    let (named, auto) = match tls.side {
        Side::Clients => (CLIENT_FLAGS, "--auto-tls"),
        Side::Admin => return ADMIN_FLAGS,
        Side::Peers { .. } => (PEER_FLAGS, "--peer-auto-tls"),
    };
    if tls.self_signed.is_some() { PerFile { cert: auto, key: auto, ..named } } else { named }
}

impl Sources {
    pub(super) fn of(tls: &Tls) -> Result<Self, CredentialsError> {
        let PerFile { cert, key, authorities, revoked } = flags(tls);
        let authorities = match &tls.trusted_ca_file {
            Some(path) => Some(Source::new(authorities, path)),
            None if tls.client_cert_auth => {
                let (without, demand, flag) = match tls.side {
                    Side::Clients | Side::Admin => (
                        "--client-cert-auth without --trusted-ca-file, the system's CAs in",
                        "--client-cert-auth",
                        "--trusted-ca-file",
                    ),
                    Side::Peers { .. } => (
                        "--peer-client-cert-auth without --peer-trusted-ca-file, the system's CAs \
                         in",
                        "--peer-client-cert-auth",
                        "--peer-trusted-ca-file",
                    ),
                };
                let missing = CredentialsError::NoClientAuthorities { demand, flag };
                Some(system_bundle(without).ok_or(missing)?)
            }
            None => None,
        };
        let revoked = match &tls.client_crl_file {
            Some(path) if tls.demands_certificate() => Some(Source::new(revoked, path)),
            _ => None,
        };
        Ok(Self {
            cert: Source::new(cert, &tls.cert_file),
            key: Source::new(key, &tls.key_file),
            authorities,
            revoked,
        })
    }

    fn each<T>(&self, of: impl Fn(Option<&Source>) -> T) -> PerFile<T> {
        PerFile {
            cert: of(Some(&self.cert)),
            key: of(Some(&self.key)),
            authorities: of(self.authorities.as_ref()),
            revoked: of(self.revoked.as_ref()),
        }
    }

    pub(super) fn stamps(&self) -> PerFile<Stamp> {
        self.each(|source| source.map_or(Stamp::Absent, Source::stamp))
    }

    /// Reads all files, and retries if any changed meanwhile.
    pub(super) fn read(&self) -> (PerFile<Stamp>, PerFile<Contents>) {
        let mut stamps = self.stamps();
        let mut attempts = 1;
        loop {
            let read = self.each(|source| source.map_or(Ok(Vec::new()), Source::read));
            let after = self.stamps();
            if after == stamps || attempts == ATTEMPTS {
                return (stamps, read);
            }
            stamps = after;
            attempts += 1;
        }
    }

    pub(super) fn identity(&self, read: &PerFile<Contents>) -> Result<Identity, CredentialsError> {
        let cert = read.cert.as_ref().map_err(Clone::clone)?;
        let key = read.key.as_ref().map_err(Clone::clone)?;
        material::identity((&self.cert, cert), (&self.key, key))
    }

    pub(super) fn authorities(
        &self,
        tls: &Tls,
        read: &PerFile<Contents>,
    ) -> Result<Vec<Authority>, FileError> {
        let Some(source) = &self.authorities else { return Ok(Vec::new()) };
        let all = material::authorities(
            source,
            read.authorities.as_ref().map_err(Clone::clone)?,
            tls.trusted_ca_file.is_none(),
        )?;
        self.warn_if_outside_validity(&all);
        Ok(all)
    }

    /// Warns of CAs that are expired or not yet valid.
    pub(super) fn warn_if_outside_validity(&self, all: &[Authority]) {
        if let Some(source) = &self.authorities {
            material::warn_if_outside_validity(source, all, material::now());
        }
    }

    /// Parses the revocation list and logs the result, since it decides which clients are rejected.
    pub(super) fn revoked(&self, read: &PerFile<Contents>) -> Result<RevocationList, String> {
        let Some(source) = &self.revoked else { return Ok(RevocationList::none()) };
        let list = read
            .revoked
            .as_ref()
            .map_err(Clone::clone)
            .and_then(|bytes| RevocationList::read(bytes).map_err(|why| source.error(&why)))
            .map_err(|error| error.to_string());
        match &list {
            Ok(list) => {
                tracing::info!(file = %source, count = list.len(), "read the revocation list");
            }
            Err(reason) => tracing::warn!(
                reason,
                "the revocation list cannot be used: rejecting all clients until it is fixed"
            ),
        }
        list
    }
}

/// As in Go: `SSL_CERT_FILE`, or the first bundle that exists.
fn system_bundle(flag: &'static str) -> Option<Source> {
    let named = std::env::var_os("SSL_CERT_FILE").filter(|name| !name.is_empty());
    let path = named
        .map(PathBuf::from)
        .or_else(|| SYSTEM_BUNDLES.iter().map(PathBuf::from).find(|path| path.is_file()));
    path.map(|path| Source::new(flag, &path))
}
