//! Validates the peer TLS flags by etcd's rules. The files are read later.

use std::path::Path;

use super::flags::Flags;
use super::notice::Notice;
use super::tls::{self, SelfSigned, Side, Tls};
use super::url::Url;

/// Resolves the flags of peer TLS; `None` if there is none.
pub(crate) fn resolve(
    flags: &Flags,
    from_file: bool,
    data_dir: &Path,
    notices: &mut Vec<Notice>,
) -> Result<Option<Tls>, String> {
    let listen_urls = flags.urls("listen-peer-urls");
    let [cert, key] = ["peer-cert-file", "peer-key-file"].map(|name| flags.path(name));
    let given = cert.is_some() || key.is_some();
    let auto = flags.switch("peer-auto-tls");
    if auto && given {
        notices.push(Notice::warning("peer-auto-tls", "ignoring peer auto TLS since certs given"));
    }
    warn_if_plaintext(flags, given || auto, &listen_urls, notices);
    if !given && !auto {
        let secure = listen_urls.iter().find(|url| url.scheme().is_secure());
        return secure.map_or(Ok(None), |url| {
            Err(format!(
                "TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer url \
                 {url} with HTTPS scheme"
            ))
        });
    }
    let fixtures = data_dir.join("fixtures").join("peer");
    let (cert_file, key_file) = match (cert, key) {
        (None, None) => (fixtures.join("cert.pem"), fixtures.join("key.pem")),
        (Some(cert), Some(key)) => (cert, key),
        (cert, key) => {
            return Err(format!(
                "KeyFile and CertFile must both be present[key: {}, cert: {}]: set both of \
                 --peer-cert-file and --peer-key-file",
                tls::display_path(key.as_deref()),
                tls::display_path(cert.as_deref())
            ));
        }
    };
    let versions = tls::versions(flags)?;
    let years = tls::years(flags, from_file)?;
    let any_address = flags.switch("peer-skip-client-san-verification");
    let tls = Tls {
        side: Side::Peers { any_address },
        cert_file,
        key_file,
        self_signed: (!given).then(|| SelfSigned { hosts: tls::hosts(listen_urls.iter()), years }),
        calling: tls::calling(flags, "peer-")?,
        trusted_ca_file: flags.path("peer-trusted-ca-file"),
        client_cert_auth: flags.switch("peer-client-cert-auth"),
        client_crl_file: flags.path("peer-crl-file"),
        allowed: tls::allowed(flags, "peer-cert-allowed-cn", "peer-cert-allowed-hostname")?,
        cipher_suites: tls::cipher_suites(flags, versions, notices)?,
        versions,
    };
    warn_if_unauthenticated(&tls, &listen_urls, notices);
    Ok(Some(tls))
}

/// Gives etcd's warnings for plaintext peer URLs combined with TLS flags.
fn warn_if_plaintext(
    flags: &Flags,
    has_certificate: bool,
    listen_urls: &[Url],
    notices: &mut Vec<Notice>,
) {
    for url in listen_urls.iter().filter(|url| !url.scheme().is_secure()) {
        let mut warn = |text: &str| notices.push(Notice::warning(url.as_str(), text));
        if has_certificate {
            warn(
                "scheme is HTTP while key and cert files are present; ignoring key and cert files",
            );
        }
        if flags.switch("peer-client-cert-auth") {
            warn(
                "scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert \
                 auth for this URL",
            );
        }
    }
}

/// Without a check of certificates any program that reaches the peer port can write anything.
fn warn_if_unauthenticated(tls: &Tls, listen_urls: &[Url], notices: &mut Vec<Notice>) {
    if listen_urls.iter().any(|url| url.scheme().is_secure()) && !tls.demands_certificate() {
        notices.push(Notice::warning(
            "peer-client-cert-auth",
            "without it or --peer-trusted-ca-file, any client of the peer port is trusted as a \
             member",
        ));
    }
}
