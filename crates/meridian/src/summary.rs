//! What a terminal is told about a start: first what is about to run, and when the member is ready,
//! what it has found and which commands reach it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use account::Contents;
use config::{Config, HostSettings, Listen, ListenAddress, Tls, Url};
use engine::Engine;
use observe::logs::Summary;
use server::announce::{self, Arrival, Origin, Protection};

/// The endpoints that etcdctl and the subcommands reach without a flag.
const DEFAULT_ENDPOINTS: [&str; 2] = ["http://localhost:2379", "http://127.0.0.1:2379"];
const DEFAULT_ADMIN: &str = "http://127.0.0.1:2383";

/// A label and its value.
type Fact = (&'static str, String);

/// The settings. Those of features that are off are left out.
pub(crate) fn of_settings(config: &Config) -> Summary {
    let mut facts = vec![("member", config.flags.name.clone())];
    facts.extend(place(config));
    facts.extend(storage(config));

    let mut add = |label, listeners: &[Listen], tls: &Option<Tls>, advertised: &[Url]| {
        facts.extend(addresses(label, listeners, advertised, |listen| {
            Protection::of(std::slice::from_ref(listen), tls.as_ref())
        }));
    };
    add("clients", &config.listen_client_urls, &config.tls, &config.flags.advertise_client_urls);
    add("HTTP", &config.listen_client_http_urls, &config.tls, &[]);
    if config.journal.is_shared() {
        let advertised = &config.initial_advertise_peer_urls;
        add("peers", &config.listen_peer_urls, &config.peer_tls, advertised);
    }
    add("metrics", &config.listen_metrics_urls, &config.tls, &[]);
    add("dashboard", &config.listen_dashboard_urls, &config.tls, &[]);

    let heading =
        format!("Meridian {}, which speaks etcd {}", announce::VERSION, services::ETCD_VERSION);
    Summary { heading, facts, commands: Vec::new() }
}

/// The same for a host.
pub(crate) fn of_host_settings(settings: &HostSettings) -> Summary {
    let config = &settings.member;
    let mut facts = vec![("host", config.flags.name.clone())];
    if config.journal.is_shared() {
        facts.push(("service", settings.service.clone()));
    }
    facts.extend(settings.domain.clone().map(|domain| ("domain", domain)));
    facts.extend(place(config));
    facts.extend(storage(config));

    let mutual = |_: &Listen| Protection::MutualTls;
    let advertised = &config.flags.advertise_client_urls;
    facts.extend(addresses("clients", &config.listen_client_urls, advertised, mutual));
    if config.journal.is_shared() {
        let advertised = &config.initial_advertise_peer_urls;
        facts.extend(addresses("peers", &config.listen_peer_urls, advertised, mutual));
    }
    for (label, listeners, tls) in [
        ("admin", &settings.listen_admin_urls, &settings.admin_tls),
        ("metrics", &config.listen_metrics_urls, &config.tls),
    ] {
        facts.extend(addresses(label, listeners, &[], |listen| {
            Protection::of(std::slice::from_ref(listen), tls.as_ref())
        }));
    }

    let heading = format!("Meridian {}, as a host of accounts", announce::VERSION);
    Summary { heading, facts, commands: Vec::new() }
}

/// Where the process runs, and whether it may lead.
fn place(config: &Config) -> Vec<Fact> {
    let mut facts = Vec::new();
    if !config.region.is_empty() {
        facts.push(("region", config.region.clone()));
    }
    if config.is_observer {
        facts.push(("observer", "never leads".to_owned()));
    }
    facts
}

/// Where the data is kept.
fn storage(config: &Config) -> Vec<Fact> {
    let mut facts = vec![
        ("directory", announce::data_dir(config).display().to_string()),
        ("journal", config.journal.to_string()),
    ];
    if let Some(archive) = &config.archive {
        facts.push(("archive", archive.url.to_string()));
    }
    if let Some(path) = &config.flags.encryption_config {
        facts.push(("encryption", path.display().to_string()));
    }
    facts
}

/// The listeners of one kind, and the advertised URLs that differ from theirs.
fn addresses(
    label: &'static str,
    listeners: &[Listen],
    advertised: &[Url],
    protection: impl Fn(&Listen) -> Protection,
) -> Vec<Fact> {
    let describe = |listen: &Listen| (label, format!("{} ({})", listen.url, protection(listen)));
    let mut facts: Vec<_> = listeners.iter().map(describe).collect();

    let is_other = |url: &&Url| listeners.iter().all(|listen| listen.url != **url);
    let others = advertised.iter().filter(is_other);
    facts.extend(others.map(|url| ("", format!("advertised as {url}"))));
    facts
}

/// The service of a host that is ready, and what to try with it.
pub(crate) fn of_service(settings: &HostSettings, origin: Origin, contents: &Contents) -> Summary {
    let is_shared = settings.member.journal.is_shared();
    let heading = match origin {
        Origin::Created if is_shared => {
            "Created a new service. If you expected accounts, check --journal and --service."
        }
        Origin::Created => "Created a new service. If you expected accounts, check the directory.",
        Origin::Joined => "Joined the service.",
        Origin::Resumed => "Resumed the service.",
    };
    let mut facts = vec![("accounts", contents.accounts().len().to_string())];
    if is_shared {
        facts.push(("hosts", contents.hosts.len().to_string()));
    }

    let commands: &[&str] = match origin {
        Origin::Created => &["account create shop", "account credentials shop --out shop"],
        Origin::Joined | Origin::Resumed => &["account list", "host list"],
    };
    let flags = admin_flags(settings);
    let commands = commands.iter().map(|command| format!("meridian {command}{flags}")).collect();
    Summary { heading: heading.to_owned(), facts, commands }
}

/// The flags with which a command on this machine reaches the admin API, each after a space.
fn admin_flags(settings: &HostSettings) -> String {
    let listeners = &settings.listen_admin_urls;
    let plain = listeners.iter().find(|listen| !listen.url.scheme().is_secure());
    match (plain.map(local_endpoint), listeners.first()) {
        (Some(endpoint), _) if endpoint == DEFAULT_ADMIN => String::new(),
        (Some(endpoint), _) => flag("admin", &endpoint),
        (None, Some(secure)) => {
            let files = " --admin-cacert CA.crt --admin-cert ADMIN.crt --admin-key ADMIN.key";
            flag("admin", &local_endpoint(secure)) + files
        }
        (None, None) => String::new(),
    }
}

/// The store of a member that is ready, and what to try with it.
pub(crate) fn of_arrival(config: &Config, arrival: Arrival, engine: &Engine) -> Summary {
    let heading = match arrival.origin {
        Origin::Created if config.journal.is_shared() => {
            "Created a new, empty store. If you expected data, check the journal and the token."
        }
        Origin::Created => "Created a new, empty store. If you expected data, check the directory.",
        Origin::Joined => "Joined the store.",
        Origin::Resumed => "Resumed the store.",
    };
    let mut facts = vec![
        ("revision", arrival.revision.to_string()),
        ("keys", arrival.keys.to_string()),
        ("member id", arrival.member.to_string()),
        ("cluster id", format!("{:x}", arrival.cluster_id)),
    ];
    if config.journal.is_shared() {
        facts.push(("token", config.initial_cluster_token.clone()));
        facts.push(("members", arrival.members.to_string()));
    }

    let mut flags = connection_flags(config);
    let mut variables = "";
    if engine.auth().is_enabled() {
        // Unlike etcdctl, the subcommands do not prompt for a password.
        variables = "ETCDCTL_PASSWORD=... ";
        flags += " --user root";
    }
    // Nobody should be led to write into a store that has data.
    let is_new = arrival.origin == Origin::Created;
    let etcdctl = if is_new { "etcdctl put greeting hello" } else { "etcdctl member list" };
    let commands = [etcdctl, "meridian status", "meridian dashboard"];
    let commands = commands.iter().map(|command| format!("{variables}{command}{flags}")).collect();
    Summary { heading: heading.to_owned(), facts, commands }
}

/// The flags with which a client on this machine reaches the member, each after a space.
fn connection_flags(config: &Config) -> String {
    let listeners = &config.listen_client_urls;
    if let Some(plain) = listeners.iter().find(|listen| !listen.url.scheme().is_secure()) {
        let endpoint = local_endpoint(plain);
        let is_default = DEFAULT_ENDPOINTS.contains(&endpoint.as_str());
        return if is_default { String::new() } else { flag("endpoints", &endpoint) };
    }
    let (Some(listen), Some(tls)) = (listeners.first(), &config.tls) else { return String::new() };

    // A certificate that the operator has given is sure to name only the advertised host.
    let mut advertised = config.flags.advertise_client_urls.iter();
    let endpoint = match advertised.find(|url| url.scheme().is_secure()) {
        Some(url) => url.to_string(),
        None => local_endpoint(listen),
    };
    let mut flags = flag("endpoints", &endpoint);

    if tls.self_signed.is_some() {
        flags += " --insecure-skip-tls-verify";
    } else {
        // The member is not told who has issued its certificate: --trusted-ca-file is about those
        // of clients. Clients also accept a certificate that is itself among their roots.
        flags += &flag("cacert", &absolute(&tls.cert_file));
    }
    if tls.demands_certificate() {
        flags += " --cert CLIENT.crt --key CLIENT.key";
    }
    flags
}

/// The URL of a listener, with loopback in place of "all addresses".
fn local_endpoint(listen: &Listen) -> String {
    let scheme = listen.url.as_str().split(':').next().unwrap_or_default();
    match &listen.address {
        ListenAddress::Unix(path) => format!("{scheme}://{}", absolute(path)),
        ListenAddress::Tcp(address) if address.ip().is_unspecified() => {
            let loopback: IpAddr = match address {
                SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
                SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
            };
            format!("{scheme}://{}", SocketAddr::new(loopback, address.port()))
        }
        ListenAddress::Tcp(_) => listen.url.to_string(),
    }
}

/// The other terminal may be in another directory.
fn absolute(path: &Path) -> String {
    std::path::absolute(path).as_deref().unwrap_or(path).display().to_string()
}

fn flag(name: &str, value: &str) -> String {
    format!(" --{name} {}", shlex::try_quote(value).unwrap_or(value.into()))
}
