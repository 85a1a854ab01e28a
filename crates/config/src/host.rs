//! Turns the flags of `meridian host` into [`HostSettings`].
//!
//! A host's defaults depend on one another: the peer URL follows the client URL, and the name
//! follows the peer URL. They are filled in as flags first, and then the server's rules apply.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use rustls::CipherSuite;

use crate::error::ConfigError;
use crate::flags::Flags;
use crate::grants::Grant;
use crate::journal::JournalPlace;
use crate::notice::Notice;
use crate::place::is_word;
use crate::tls::{self, AllowedClients, Side, Tls, TlsVersions};
use crate::url::{ListenAddress, Url};
use crate::{Config, Listen, environment, resolve, table};

const PEER_PORT: u16 = 2380;
/// A host learns about once a second that it has missed nothing.
const MIN_ACCESS_TIMEOUT: Duration = Duration::from_secs(5);

/// The limits of DNS.
const MAX_LABEL: usize = 63;
const MAX_NAME: usize = 253;
/// It is a part of the names of logs, which the journal backends limit.
const MAX_SERVICE: usize = 32;

/// The validated settings of a host.
#[derive(Clone, Debug, PartialEq)]
pub struct HostSettings {
    /// The template of every member's settings. Its name and its listeners are the host's. Its
    /// `tls` is that of `--cert-file`, and demands nothing of clients.
    pub member: Config,
    /// The versions of TLS for clients.
    pub tls_versions: TlsVersions,
    /// The TLS 1.2 suites for clients; empty enables all.
    pub cipher_suites: Vec<CipherSuite>,
    /// Listeners for the admin API. All but those on loopback have mutual TLS.
    pub listen_admin_urls: Vec<Listen>,
    /// Present if one of them has TLS.
    pub admin_tls: Option<Tls>,
    /// The rights of those who come through such a listener. Without any, each may do everything.
    pub admin_grants: Vec<Grant>,
    /// Tells apart the services that share a journal backend.
    pub service: String,
    /// The file that names the backends beside `--journal`.
    pub backends: Option<PathBuf>,
    /// Why no other host could reach this one. Only a host on files starts with such settings.
    pub peer_problem: Option<String>,
    /// The DNS domain below which each account has its name, in lower case.
    pub domain: Option<String>,
    /// An account without connections and leases is unloaded after this time.
    pub unload_after: Duration,
    /// A host that may have missed a revocation for this long serves no client.
    pub access_timeout: Duration,
    /// Accounts whose clients enter at this host get a follower here, out of spare memory.
    pub warm_followers: bool,
    /// The operator has given up the archive that the host has had.
    pub forgets_archive: bool,
}

impl HostSettings {
    /// The address of the admin API for a command. One with TLS needs certificates, so it comes
    /// last.
    #[must_use]
    pub fn plainest_admin_url(&self) -> Option<&crate::Url> {
        self.listen_admin_urls.iter().map(|it| &it.url).min_by_key(|url| url.scheme().is_secure())
    }
}

/// Completes the command-line `flags` from `env`, and validates the result.
pub(crate) fn load(
    mut flags: Flags,
    env: &[(OsString, OsString)],
) -> Result<(HostSettings, Vec<Notice>), ConfigError> {
    environment::read(&mut flags, env)?;
    refuse_flags_of_a_server(&flags)?;
    if flags.path("data-dir").is_none() {
        return Err("a host needs --data-dir, the directory for the files of its accounts".into());
    }
    check_listeners(&flags)?;
    let peer_problem = fill_in_defaults(&mut flags)?;

    let mut notices = flags.take_notices();
    let (mut member, more) = resolve::resolve(&flags, false)?;
    notices.extend(more);
    // Debug logging enables the profiles of a server. Here they would be open to every account.
    member.enable_pprof = false;

    let tls_versions = tls::versions(&flags)?;
    // With --cert-file the notices about suites have been made already.
    let unread = &mut Vec::new();
    let about_suites = if member.tls.is_some() { unread } else { &mut notices };
    let cipher_suites = tls::cipher_suites(&flags, tls_versions, about_suites)?;
    let listen_admin_urls = resolve::listen_addresses(flags.urls("listen-admin-urls"))?;

    let forgets_archive = flags.switch("forget-archive");
    if forgets_archive && member.archive.is_some() {
        return Err("--forget-archive is for a host without --archive: remove one".into());
    }

    let settings = HostSettings {
        forgets_archive,
        admin_tls: admin_tls(&flags, &listen_admin_urls, tls_versions, &cipher_suites)?,
        admin_grants: admin_grants(&flags)?,
        service: service(&flags)?,
        backends: flags.path("backends"),
        peer_problem,
        domain: domain(&flags)?,
        unload_after: flags.positive("unload-after").ok_or("--unload-after must be above 0")?,
        access_timeout: flags
            .positive("access-timeout")
            .filter(|time| *time >= MIN_ACCESS_TIMEOUT)
            .ok_or("--access-timeout must be at least 5s")?,
        warm_followers: flags.switch("warm-followers"),
        member,
        tls_versions,
        cipher_suites,
        listen_admin_urls,
    };
    Ok((settings, notices))
}

fn refuse_flags_of_a_server(flags: &Flags) -> Result<(), String> {
    for name in flags.given() {
        if let Some(why) = table::host::refusal(name) {
            let variable = environment::variable(name);
            return Err(format!("a host does not take --{name} or {variable}: {why}"));
        }
    }
    Ok(())
}

fn check_listeners(flags: &Flags) -> Result<(), String> {
    for name in ["listen-client-urls", "advertise-client-urls"] {
        if let Some(url) = flags.urls(name).iter().find(|url| !url.scheme().is_secure()) {
            return Err(format!(
                "--{name} {url} has no TLS, and a host knows a client's account only by its \
                 certificate: use https://"
            ));
        }
    }

    let has_certificate = flags.path("cert-file").is_some();
    let metrics = flags.urls("listen-metrics-urls");
    match metrics.iter().find(|url| url.scheme().is_secure()) {
        Some(url) if !has_certificate => Err(format!(
            "--listen-metrics-urls {url} needs --cert-file and --key-file: set them, or use http://"
        )),
        _ => Ok(()),
    }
}

/// Returns [`HostSettings::peer_problem`].
fn fill_in_defaults(flags: &mut Flags) -> Result<Option<String>, ConfigError> {
    advertise(flags, "listen-client-urls", "advertise-client-urls")?;

    let mut name = "default".to_owned();
    let mut peer_problem = None;
    if JournalPlace::parse(&flags.text("journal")).map_err(|error| error.to_string())?.is_shared() {
        let url = fill_in_peer_urls(flags)?;
        // The name must differ between hosts and outlast a restart, as this URL does.
        let host = url.host().replace(':', "-");
        name = format!("{}-{}", host.trim_start_matches('-'), url.port());
    } else if let Err(problem) = fill_in_peer_urls(flags) {
        // Nothing listens for other hosts before the service leaves its files, but the ids of
        // members are derived from the URL.
        peer_problem = Some(problem.to_string());
        if flags.urls("initial-advertise-peer-urls").is_empty() {
            let url = format!("https://localhost:{PEER_PORT}");
            flags.set_os("initial-advertise-peer-urls", url.as_ref())?;
        }
    }

    if flags.text("name").is_empty() {
        flags.set_os("name", name.as_ref())?;
    }
    let name = flags.text("name");
    if !is_word(&name, MAX_NAME) {
        return Err(format!(
            "{name:?} cannot be the name of a host: give --name with at most {MAX_NAME} letters, \
             digits, dots, hyphens and underscores"
        )
        .into());
    }
    Ok(peer_problem)
}

/// Returns the URL at which other hosts reach this one.
fn fill_in_peer_urls(flags: &mut Flags) -> Result<Url, ConfigError> {
    if flags.urls("listen-peer-urls").is_empty() {
        let clients = resolve::listen_addresses(flags.urls("listen-client-urls"))?;
        let first = clients.iter().find_map(tcp_address);
        let ip = first.map_or(Ipv4Addr::LOCALHOST.into(), |address| address.ip());
        let url = format!("https://{}", SocketAddr::new(ip, PEER_PORT));
        flags.set_os("listen-peer-urls", url.as_ref())?;
    }
    advertise(flags, "listen-peer-urls", "initial-advertise-peer-urls")?;

    match &flags.urls("initial-advertise-peer-urls")[..] {
        [url] if url.is_tcp() => Ok(url.clone()),
        _ => Err("other hosts reach a host at one URL: give it as --initial-advertise-peer-urls \
                  https://HOST:PORT"
            .into()),
    }
}

/// Unless the flag `advertised` is given, sets it to the URLs of the flag `listen`.
fn advertise(flags: &mut Flags, listen: &str, advertised: &str) -> Result<(), ConfigError> {
    if !flags.urls(advertised).is_empty() {
        return Ok(());
    }

    let mut urls = Vec::new();
    for listener in resolve::listen_addresses(flags.urls(listen))? {
        let is_vague = |address: SocketAddr| address.ip().is_unspecified() || address.port() == 0;
        if tcp_address(&listener).is_some_and(is_vague) {
            return Err(format!(
                "--{listen} {} does not say where this host is reached: add --{advertised} \
                 https://HOST:PORT",
                listener.url
            )
            .into());
        }
        urls.push(listener.url.to_string());
    }
    flags.set_os(advertised, urls.join(",").as_ref())
}

fn tcp_address(listen: &Listen) -> Option<SocketAddr> {
    match listen.address {
        ListenAddress::Tcp(address) => Some(address),
        ListenAddress::Unix(_) => None,
    }
}

/// Whoever reaches the admin API can get the credentials of every account.
fn admin_tls(
    flags: &Flags,
    listeners: &[Listen],
    versions: TlsVersions,
    cipher_suites: &[CipherSuite],
) -> Result<Option<Tls>, String> {
    const FILES: &str = "--admin-cert-file, --admin-key-file and --admin-trusted-ca-file";

    let is_secure = |listen: &&Listen| listen.url.scheme().is_secure();
    for listen in listeners.iter().filter(|listen| !is_secure(listen)) {
        if tcp_address(listen).is_some_and(|address| !address.ip().is_loopback()) {
            return Err(format!(
                "--listen-admin-urls {} would give every account to whoever reaches it: use \
                 https:// with {FILES}, or listen on 127.0.0.1",
                listen.url
            ));
        }
    }

    let Some(secure) = listeners.iter().find(is_secure) else {
        return match flags.given().find(|name| name.starts_with("admin-")) {
            Some(name) => Err(format!("--{name} needs an https:// URL in --listen-admin-urls")),
            None => Ok(None),
        };
    };
    let file = |name| {
        flags.path(name).ok_or_else(|| format!("--listen-admin-urls {} needs {FILES}", secure.url))
    };
    let names = flags.list("admin-allowed-cn");
    if flags.is_set("admin-allowed-cn") && names.iter().all(String::is_empty) {
        let refusal = "--admin-allowed-cn is empty: name the administrators, or remove the flag \
                       to admit every certificate of --admin-trusted-ca-file";
        return Err(refusal.to_owned());
    }
    Ok(Some(Tls {
        side: Side::Admin,
        cert_file: file("admin-cert-file")?,
        key_file: file("admin-key-file")?,
        self_signed: None,
        calling: None,
        trusted_ca_file: Some(file("admin-trusted-ca-file")?),
        client_cert_auth: true,
        client_crl_file: flags.path("admin-crl-file"),
        allowed: match names[..] {
            [] => AllowedClients::Any,
            _ => AllowedClients::CommonNames(names),
        },
        cipher_suites: cipher_suites.to_vec(),
        versions,
    }))
}

/// An empty flag is refused, because `--admin-grants=$UNSET` must not give everything to all.
fn admin_grants(flags: &Flags) -> Result<Vec<Grant>, String> {
    let mut texts = flags.list("admin-grants");
    if flags.is_set("admin-grants") && texts.is_empty() {
        texts.push(String::new());
    }
    texts.iter().map(|text| Grant::parse(text.trim())).collect()
}

fn service(flags: &Flags) -> Result<String, String> {
    let service = flags.text("service");
    if !is_label(&service) || service.len() > MAX_SERVICE {
        return Err(format!(
            "--service {service:?} must have 1 to {MAX_SERVICE} lower-case letters, digits and \
             hyphens, with no hyphen at either end"
        ));
    }
    Ok(service)
}

fn domain(flags: &Flags) -> Result<Option<String>, String> {
    let given = flags.text("domain");
    if given.is_empty() {
        return Ok(None);
    }

    let domain = given.strip_suffix('.').unwrap_or(&given).to_ascii_lowercase();
    let has_room_for_accounts = domain.len() + 1 + MAX_LABEL <= MAX_NAME;
    let is_address = domain.parse::<Ipv4Addr>().is_ok();
    if !domain.split('.').all(is_label) || !has_room_for_accounts || is_address {
        return Err(format!("--domain {given:?} must be a DNS name, such as etcd.example.com"));
    }
    Ok(Some(domain))
}

fn is_label(text: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    (1..=MAX_LABEL).contains(&text.len())
        && text.bytes().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Parsed, host_from_process};

    const SHARED: &str = "--journal postgres://u@h/d";

    fn parse(line: &str, env: &[(&str, &str)]) -> Result<HostSettings, String> {
        let line = format!("--data-dir d {line}");
        let args: Vec<OsString> = line.split_whitespace().map(Into::into).collect();
        let env: Vec<_> = env.iter().map(|(key, value)| (key.into(), value.into())).collect();
        match host_from_process("meridian", &args, &env) {
            Parsed::Serve(settings, _) => Ok(*settings),
            Parsed::Refuse { message, .. } => Err(message),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_peer_url_follows_the_client_url_and_the_name_follows_that() {
        for (line, peer_url, name) in [
            ("", "https://127.0.0.1:2380", "127.0.0.1-2380"),
            ("--listen-client-urls https://10.0.0.7:1", "https://10.0.0.7:2380", "10.0.0.7-2380"),
            ("--listen-peer-urls http://127.0.0.1:9", "http://127.0.0.1:9", "127.0.0.1-9"),
            ("--listen-client-urls https://[::1]:1", "https://[::1]:2380", "1-2380"),
            ("--initial-advertise-peer-urls https://a.b:9", "https://a.b:9", "a.b-9"),
            ("--name one", "https://127.0.0.1:2380", "one"),
        ] {
            let member = parse(&format!("{SHARED} {line}"), &[]).unwrap().member;
            assert_eq!(member.initial_advertise_peer_urls[0].as_str(), peer_url);
            assert_eq!(member.flags.name, name);
            assert_eq!(member.flags.advertise_client_urls[0], member.listen_client_urls[0].url);
        }
    }

    #[test]
    fn variables_work_for_the_flags_of_both_kinds() {
        let env = [("MERIDIAN_DOMAIN", "Etcd.Example."), ("ETCD_LOG_LEVEL", "debug")];
        let settings = parse("--unload-after 2s", &env).unwrap();
        assert_eq!(settings.domain.as_deref(), Some("etcd.example"));
        assert_eq!(settings.unload_after, Duration::from_secs(2));
        assert_eq!(settings.member.log.level, crate::LogLevel::Debug);
        assert!(!settings.member.enable_pprof);

        let refusal = parse("", &[("ETCD_QUOTA_BACKEND_BYTES", "1")]).unwrap_err();
        assert!(refusal.contains("ETCD_QUOTA_BACKEND_BYTES: each account has its own"));
    }

    #[test]
    fn the_members_of_a_host_have_its_place() {
        let env = [("MERIDIAN_REGION", "east")];
        let member = parse(&format!("{SHARED} --observer"), &env).unwrap().member;
        assert_eq!((member.region.as_str(), member.is_observer), ("east", true));
    }

    #[test]
    fn an_admin_url_with_tls_demands_a_certificate() {
        let line = "--listen-admin-urls https://0.0.0.0:1 --admin-cert-file c --admin-key-file k";
        assert!(parse(line, &[]).unwrap_err().contains("--admin-trusted-ca-file"));

        let empty = format!("{line} --admin-trusted-ca-file ca --admin-allowed-cn=");
        assert!(parse(&empty, &[]).unwrap_err().contains("--admin-allowed-cn is empty"));

        let line = format!("{line} --admin-trusted-ca-file ca --admin-allowed-cn me");
        let tls = parse(&line, &[]).unwrap().admin_tls.unwrap();
        assert!(tls.demands_certificate());
        assert_eq!(tls.allowed, AllowedClients::CommonNames(vec!["me".to_owned()]));
    }

    #[test]
    fn what_cannot_work_is_refused_with_its_remedy() {
        for (line, words) in [
            ("--data-dir=", "needs --data-dir"),
            ("--listen-client-urls http://127.0.0.1:1", "use https://"),
            ("--listen-client-urls https://0.0.0.0:1", "add --advertise-client-urls"),
            ("--listen-peer-urls https://0.0.0.0:1", "add --initial-advertise-peer-urls"),
            ("--listen-peer-urls unix://socket", "at one URL"),
            ("--listen-admin-urls http://10.0.0.1:1", "would give every account"),
            ("--listen-metrics-urls https://127.0.0.1:1", "needs --cert-file"),
            ("--admin-cert-file c", "needs an https:// URL"),
            ("--cert-file c", "set both of --cert-file and --key-file"),
            ("--peer-auto-tls", "always use mutual TLS"),
            ("--initial-cluster-token t", "--service"),
            ("--service a.b", "lower-case letters"),
            ("--domain *.example.com", "must be a DNS name"),
            ("--name a/b", "cannot be the name of a host"),
            ("--region a/b", "at most 63 letters"),
            ("--journal file --observer", "remove --observer"),
            ("--unload-after 0", "above 0"),
            ("--access-timeout 4s", "at least 5s"),
            ("--domian a", "did you mean --domain?"),
        ] {
            let refusal = parse(&format!("{SHARED} {line}"), &[]).unwrap_err();
            assert!(refusal.contains(words), "{line}: {refusal}");
        }
    }
}
