//! Maps the Go names in `--cipher-suites` to rustls cipher suites.

use rustls::CipherSuite;

use super::notice::Notice;

/// The supported suites, followed by etcd's two short aliases.
const KNOWN: &[(&str, CipherSuite)] = &[
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", ECDSA_AES_128),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", ECDSA_AES_256),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", ECDSA_CHACHA),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", RSA_AES_128),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", RSA_AES_256),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", RSA_CHACHA),
    ("TLS_AES_128_GCM_SHA256", CipherSuite::TLS13_AES_128_GCM_SHA256),
    ("TLS_AES_256_GCM_SHA384", CipherSuite::TLS13_AES_256_GCM_SHA384),
    ("TLS_CHACHA20_POLY1305_SHA256", CipherSuite::TLS13_CHACHA20_POLY1305_SHA256),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", ECDSA_CHACHA),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", RSA_CHACHA),
];
/// The number of [`KNOWN`] entries that are not aliases.
const FULL_NAMES: usize = 9;

const ECDSA_AES_128: CipherSuite = CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256;
const ECDSA_AES_256: CipherSuite = CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384;
const ECDSA_CHACHA: CipherSuite = CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256;
const RSA_AES_128: CipherSuite = CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256;
const RSA_AES_256: CipherSuite = CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384;
const RSA_CHACHA: CipherSuite = CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256;

/// Weak suites that Go supports and rustls does not.
const UNSUPPORTED: &[&str] = &[
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
];

/// Rejects names that etcd rejects.
pub(crate) fn check(names: &[String]) -> Result<(), String> {
    let known = |name: &str| suite(name).is_some() || UNSUPPORTED.contains(&name);
    match names.iter().find(|name| !known(name)) {
        Some(other) => Err(format!("unexpected TLS cipher suite {other:?}")),
        None => Ok(()),
    }
}

/// Returns the named suites. Unsupported ones are skipped with a warning, because hardening guides
/// list them after better ones. If none remains, only TLS 1.3 is served.
pub(crate) fn resolve(
    names: &[String],
    has_tls13: bool,
    notices: &mut Vec<Notice>,
) -> Result<Vec<CipherSuite>, String> {
    let missing: Vec<_> =
        names.iter().map(String::as_str).filter(|name| UNSUPPORTED.contains(name)).collect();
    let mut suites: Vec<_> = names.iter().filter_map(|name| suite(name)).collect();
    if missing.is_empty() {
        return Ok(suites);
    }
    let why = format!(
        "{}: suites with CBC, RC4 or 3DES, or without forward secrecy (TLS_RSA_...), are weak \
         and not supported",
        missing.join(", ")
    );
    let mut message = format!("ignoring {why}");
    if suites.is_empty() {
        let full: Vec<_> = KNOWN.iter().take(FULL_NAMES).map(|(name, _)| *name).collect();
        let remedy = format!("add one of these to the list: {}", full.join(", "));
        if !has_tls13 {
            return Err(format!("--cipher-suites: cannot serve {why}; {remedy}"));
        }
        suites.push(CipherSuite::TLS13_AES_128_GCM_SHA256);
        message += &format!(". Only TLS 1.3 remains; for clients with TLS 1.2, {remedy}");
    }
    let notice = Notice::warning("cipher-suites", &message);
    if !notices.contains(&notice) {
        notices.push(notice);
    }
    Ok(suites)
}

fn suite(name: &str) -> Option<CipherSuite> {
    KNOWN.iter().find(|(known, _)| *known == name).map(|(_, suite)| *suite)
}
