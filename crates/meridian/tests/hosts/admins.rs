//! A host whose admin API has mutual TLS and grants.

use std::net::SocketAddr;

use super::commands::meridian;
use super::support::Host;
use crate::process::running::free_address;
use crate::tls::support::{Leaf, TestPki};

pub(super) struct Admins {
    pub(super) host: Host,
    pub(super) address: SocketAddr,
    pub(super) pki: TestPki,
}

impl Admins {
    pub(super) fn start(flags: &[&str]) -> Self {
        let pki = TestPki::new();
        let ca = pki.write("admins.crt", pki.ca.pem());
        let [cert, key] = files(&pki, "api", &Leaf::server());
        let address = free_address();

        let listener = [
            format!("--listen-admin-urls=https://{address}"),
            format!("--admin-cert-file={cert}"),
            format!("--admin-key-file={key}"),
            format!("--admin-trusted-ca-file={}", ca.display()),
        ];
        let all = Vec::from_iter(listener.iter().map(String::as_str).chain(flags.iter().copied()));
        Self { host: Host::start(&all), address, pki }
    }

    /// Runs a command with a certificate for the administrator `name`.
    pub(super) fn run(&self, name: &str, line: &str) -> Result<String, String> {
        let [cert, key] = files(&self.pki, name, &Leaf::named(name));
        let ca = self.pki.path("admins.crt");
        let admin = format!("--admin=https://{} --admin-cacert={}", self.address, ca.display());
        meridian(&self.host, &format!("{line} {admin} --admin-cert={cert} --admin-key={key}"))
    }
}

/// The paths of a new certificate and its key.
fn files(pki: &TestPki, name: &str, leaf: &Leaf) -> [String; 2] {
    let pair = pki.ca.sign(leaf);
    [("crt", pair.cert), ("key", pair.key)]
        .map(|(ending, text)| pki.write(&format!("{name}.{ending}"), text).display().to_string())
}
