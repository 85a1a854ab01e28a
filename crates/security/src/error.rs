//! The error of loading certificates and keys.

use std::io;
use std::path::PathBuf;

/// An unusable certificate, CA bundle or key. The message names the file, the cause and the remedy.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// A file cannot be read, or does not hold what its flag asks for.
    #[error(transparent)]
    File(#[from] FileError),
    /// A key and a certificate do not belong together.
    #[error("{key} is not the key of the certificate in {cert}")]
    Mismatch {
        /// The flag and the path of the key.
        key: String,
        /// The flag and the path of the certificate.
        cert: String,
    },
    /// No CA is named for servers, and the system has none.
    #[error("cannot verify the server: the system has no CA bundle: set {flag}")]
    NoServerAuthorities {
        /// The flag that would name one.
        flag: &'static str,
    },
    /// No CA is named for clients, and the system has none.
    #[error(
        "{demand} without {flag}, the system's CAs in the usual locations were not found: set \
         {flag}"
    )]
    NoClientAuthorities {
        /// The flag that demands certificates of them.
        demand: &'static str,
        /// The flag that would name one.
        flag: &'static str,
    },
    /// No cipher suite fits the versions of TLS that the flags allow.
    #[error("--cipher-suites, --tls-max-version: {0}")]
    Suites(#[source] rustls::Error),
    /// rustls refuses its own defaults.
    #[error(transparent)]
    Defaults(rustls::Error),
    /// A self-signed certificate cannot be made.
    #[error("{flag} cannot make a key: {source}")]
    NotGenerated {
        /// The flag that asks for one.
        flag: &'static str,
        /// The library's error.
        source: rcgen::Error,
    },
    /// A self-signed certificate or its key cannot be saved.
    #[error("{flag} cannot write {}: {source}; see --data-dir", path.display())]
    NotSaved {
        /// The flag that asks for one.
        flag: &'static str,
        /// The file or its folder.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The keys of `--auth-token` are unusable. The text begins with etcd's for the same fault.
    #[error("{0}")]
    TokenKeys(String),
}

/// What is wrong with one file. A reload compares it with that of the last attempt, so that each
/// fault is logged once.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{flag} {}: {why}", path.display())]
pub struct FileError {
    /// The flag that names the file.
    pub flag: &'static str,
    /// The file.
    pub path: PathBuf,
    /// The fault.
    pub why: String,
}
