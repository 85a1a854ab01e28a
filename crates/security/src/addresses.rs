//! Compares the certificate of a member that connects to the peer port with the address that it
//! connects from, as etcd does. DNS names are looked up; wildcards cannot be.

use std::net::{IpAddr, SocketAddr};

use rustls::pki_types::CertificateDer;
use tls::{Certificate, MalformedCertificate};

/// A member's certificate is not valid for the address that it connects from.
#[derive(Debug, thiserror::Error)]
pub enum AddressMismatch {
    /// Its names cannot be read.
    #[error(transparent)]
    Malformed(#[from] MalformedCertificate),
    /// None of its names is the address, or resolves to it.
    #[error(
        "the certificate is valid for {names}, and the member connects from {from}, which is none \
         of them; see its certificate, or --peer-skip-client-san-verification"
    )]
    OtherNames {
        /// The names in the certificate, as a list for people.
        names: String,
        /// The member's address.
        from: IpAddr,
    },
}

/// Checks the leaf certificate's SANs against the remote address. A certificate without SANs
/// passes.
///
/// # Errors
/// No SAN matches the address.
pub async fn check(
    chain: Option<&[CertificateDer<'_>]>,
    from: SocketAddr,
) -> Result<(), AddressMismatch> {
    let Some(leaf) = chain.and_then(<[_]>::first) else { return Ok(()) };
    let leaf = Certificate::parse(leaf)?;
    let names = leaf.names();
    let from = from.ip().to_canonical();
    if names.has_no_host() || names.are_valid_for(&from.to_string()) {
        return Ok(());
    }
    for name in names.dns() {
        if resolves_to(name, from).await {
            return Ok(());
        }
    }
    Err(AddressMismatch::OtherNames { names: names.to_string(), from })
}

async fn resolves_to(name: &str, from: IpAddr) -> bool {
    match tokio::net::lookup_host((name, 0)).await {
        Ok(mut found) => found.any(|address| address.ip().to_canonical() == from),
        Err(_) => false,
    }
}
