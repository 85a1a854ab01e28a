//! Checks the rules between flags and builds the [`Config`]. Rules that etcd also has are checked
//! in etcd's order and reported with etcd's messages.

use std::path::PathBuf;
use std::time::Duration;

use compression::Compression;
use state::Level;

use super::archive::ArchiveSettings;
use super::auth;
use super::compaction::AutoCompaction;
use super::economy;
use super::flags::{Flags, Program};
use super::journal::JournalPlace;
use super::log::LogSettings;
use super::members::Bootstrap;
use super::notice::Notice;
use super::table::{self, Effect, FlagValues};
use super::tls::{self, Tls};
use super::tracing::Tracing;
use super::url::Url;
use super::{ByteSize, Config, KeepAlive, Listen, dashboard, gates, peers, place};

const GIB: u64 = 1 << 30;
const DEFAULT_QUOTA: ByteSize = ByteSize(2 * GIB);
const RECOMMENDED_QUOTA: i64 = 8 << 30;
const RECOMMENDED_REQUEST: u64 = 10 << 20;
const MIN_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
const DEFAULT_PROGRESS_INTERVAL: Duration = Duration::from_secs(600);
const MAX_ELECTION_MS: u64 = 50_000;
const DEFAULT_DIGEST_INTERVAL: Duration = Duration::from_secs(60);
/// Each comparison reads the whole state of every member.
const MIN_DIGEST_INTERVAL: Duration = Duration::from_secs(1);
/// The default of grpc-go, which applies where etcd sets none.
const UNSET_MIN_TIME: Duration = Duration::from_secs(300);

const NO_FSYNC: &str = "fsync is disabled: a power loss or system crash loses acknowledged writes \
                        and may corrupt the data directory; use this only for tests";

/// The listeners that clients reach, and their TLS settings.
struct Listeners {
    client: Vec<Listen>,
    http_only: Vec<Listen>,
    metrics: Vec<Listen>,
    tls: Option<Tls>,
}

/// Validates all settings. With `from_file`, as in etcd, `--advertise-client-urls` keeps its
/// default even if the listen URLs are set.
pub(crate) fn resolve(flags: &Flags, from_file: bool) -> Result<(Config, Vec<Notice>), String> {
    // Only the first fault is reported. These checks are in etcd's order, so that a command line
    // with two faults gets the same message from both.
    let mut notices = Vec::new();
    let log = LogSettings::resolve(flags, &mut notices)?;
    let listeners = listeners(flags, from_file, &mut notices)?;
    let min_lease_ttl_seconds = min_lease_ttl(flags)?;
    let journal = JournalPlace::parse(&flags.text("journal")).map_err(|error| error.to_string())?;
    let member = Bootstrap::resolve(flags, &flags.text("name"), journal.is_shared())?;
    check_advertised(flags, from_file)?;
    gates::check(&flags.gates("feature-gates"))?;
    check_etcd_only_rules(flags)?;
    let auth_token = auth::token(flags, &mut notices)?;
    let bcrypt_cost = auth::bcrypt_cost(flags, &mut notices);

    warn_about_risks(flags, &mut notices);
    note_ignored_flags(flags, journal.is_shared(), &mut notices);

    // A file journal has no peers, so their certificates need not exist. A host makes its own.
    let peer_tls = match journal {
        JournalPlace::File => None,
        _ if flags.program == Program::Host => None,
        _ => peers::resolve(flags, from_file, &data_dir(flags), &mut notices)?,
    };

    let peer_tls_if_shared = match journal {
        JournalPlace::File if flags.program != Program::Host => {
            peers::resolve(flags, from_file, &data_dir(flags), &mut Vec::new())
        }
        _ => Ok(peer_tls.clone()),
    };

    let config = Config {
        peer_tls_if_shared: peer_tls_if_shared.map_err(Into::into),
        flags: FlagValues::read(|name| flags.value(name)),
        data_dir: data_dir(flags),
        listen_client_urls: listeners.client,
        listen_client_http_urls: listeners.http_only,
        take_over_client_urls: listen_addresses(flags.urls("take-over-client-urls"))?,
        listen_metrics_urls: listeners.metrics,
        listen_dashboard_urls: listen_addresses(dashboard::urls(flags)?)?,
        tls: listeners.tls,
        region: place::region(flags)?,
        is_observer: place::is_observer(flags, &journal)?,
        journal,
        archive: archive(flags)?,
        listen_peer_urls: listen_addresses(flags.urls("listen-peer-urls"))?,
        peer_tls,
        initial_advertise_peer_urls: member.peer_urls,
        initial_cluster_state: member.state,
        identity: member.identity,
        membership: member.membership,
        initial_members: member.initial_members,
        initial_cluster_token: member.token,
        digest_every: digest_every(flags),
        level: level(flags)?,
        holds_level: flags.uint("hold-level") != 0,
        heartbeat_interval: Duration::from_millis(flags.uint("heartbeat-interval")),
        election_timeout: Duration::from_millis(flags.uint("election-timeout")),
        quota_backend_bytes: quota(flags),
        values: super::memory::resolve(flags, level(flags)?)?,
        journal_query: super::url::query_of(&flags.text("journal")),
        moved_from: None,
        checkpoint_bytes: checkpoint_bytes(flags)?,
        compression: compression(flags)?,
        gather_writes: gather_writes(flags)?,
        archive_lag: archive_lag(flags)?,
        max_request_bytes: ByteSize(flags.uint("max-request-bytes")),
        max_learners: u64::try_from(flags.int("max-learners")).unwrap_or(0),
        max_concurrent_streams: streams(flags),
        auto_compaction: auto_compaction(flags)?,
        watch_progress_notify_interval: progress_interval(flags),
        min_lease_ttl_seconds,
        log,
        grpc_keepalive: keepalive(flags),
        grpc_keepalive_min_time: flags
            .positive("grpc-keepalive-min-time")
            .unwrap_or(UNSET_MIN_TIME),
        // As in etcd, debug logging also enables pprof.
        enable_pprof: flags.switch("enable-pprof") || flags.text("log-level") == "debug",
        tracing: Tracing::resolve(flags)?,
        metrics_extensive: flags.text("metrics") == "extensive",
        auth_token,
        bcrypt_cost,
    };
    Ok((config, notices))
}

fn archive(flags: &Flags) -> Result<Option<ArchiveSettings>, String> {
    ArchiveSettings::parse(
        &flags.text("archive"),
        &flags.text("archive-retention"),
        &flags.text("archive-proof-interval"),
    )
}

/// Resolves the client-facing listeners and their TLS settings.
fn listeners(
    flags: &Flags,
    from_file: bool,
    notices: &mut Vec<Notice>,
) -> Result<Listeners, String> {
    let urls = ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls"]
        .map(|name| flags.urls(name));
    // For TLS, the dashboard counts as an HTTP-only listener.
    let mut with_dashboard = urls.clone();
    with_dashboard[1].extend(dashboard::urls(flags)?);
    with_dashboard[0].extend(flags.urls("take-over-client-urls"));
    let tls = tls::resolve(flags, from_file, &with_dashboard, &data_dir(flags), notices)?;

    let [client, http_only, metrics] = urls;
    Ok(Listeners {
        client: listen_addresses(client)?,
        http_only: listen_addresses(http_only)?,
        metrics: listen_addresses(metrics)?,
        tls,
    })
}

fn data_dir(flags: &Flags) -> PathBuf {
    flags.path("data-dir").unwrap_or_else(|| format!("{}.etcd", flags.text("name")).into())
}

/// Validates the heartbeat interval and election timeout, and derives the minimum lease TTL in
/// seconds.
fn min_lease_ttl(flags: &Flags) -> Result<i64, String> {
    let tick = flags.uint("heartbeat-interval");
    let election = flags.uint("election-timeout");
    if tick == 0 {
        return Err("--heartbeat-interval must be >0 (set to 0ms)".to_owned());
    }
    if election == 0 {
        return Err("--election-timeout must be >0 (set to 0ms)".to_owned());
    }
    if tick.saturating_mul(5) > election {
        return Err(format!(
            "--election-timeout[{election}ms] should be at least as 5 times as \
             --heartbeat-interval[{tick}ms]"
        ));
    }
    if election > MAX_ELECTION_MS {
        return Err(format!(
            "--election-timeout[{election}ms] is too long, and should be set less than \
             {MAX_ELECTION_MS}ms"
        ));
    }
    // etcd counts in whole ticks, and rounds the shortest lease up to whole seconds.
    let shortest = (3 * (election / tick) / 2) * tick;
    Ok(i64::try_from(shortest.div_ceil(1000)).unwrap_or(i64::MAX))
}

fn check_advertised(flags: &Flags, from_file: bool) -> Result<(), String> {
    for url in flags.urls("advertise-client-urls") {
        url.check_host().map_err(|why| {
            format!(
                "--advertise-client-urls {:?} must be in the format \"host:port\", \
                 \"unix:/path/to/socket\" or \"unixs:/path/to/socket\" ({why})",
                url.as_str()
            )
        })?;
    }
    let unset = flags.is_set("listen-client-urls") && !flags.is_set("advertise-client-urls");
    if unset && !from_file {
        return Err("--advertise-client-urls is required when --listen-client-urls is set \
                    explicitly"
            .to_owned());
    }
    Ok(())
}

fn gather_writes(flags: &Flags) -> Result<Option<Duration>, String> {
    match flags.text("gather-writes").as_str() {
        "" | "auto" => Ok(None),
        text => economy::parse_gathering(text)
            .map(Some)
            .map_err(|why| format!("--gather-writes={text} is invalid: {why}, or auto")),
    }
}

fn archive_lag(flags: &Flags) -> Result<Duration, String> {
    match flags.text("archive-lag").as_str() {
        "" => Ok(economy::LEAST_ARCHIVE_LAG),
        text => economy::parse_archive_lag(text)
            .map_err(|why| format!("--archive-lag={text} is invalid: {why}")),
    }
}

fn compression(flags: &Flags) -> Result<Compression, String> {
    match flags.text("compression").as_str() {
        "" | "zstd" => Ok(Compression::Zstd),
        "none" => Ok(Compression::None),
        other => Err(format!("--compression {other:?} is not known: give zstd or none")),
    }
}

fn checkpoint_bytes(flags: &Flags) -> Result<Option<u64>, String> {
    const LEAST: u64 = 4 << 10;

    let text = flags.text("checkpoint-bytes");
    if text.is_empty() {
        return Ok(None);
    }
    match super::size::parse(&text) {
        Ok(bytes @ LEAST..) => Ok(Some(bytes)),
        Ok(_) => Err(format!("--checkpoint-bytes {text} is too small: give at least 4KiB")),
        Err(why) => Err(format!("--checkpoint-bytes {text:?} is {why}")),
    }
}

/// Rejects values that Meridian could tolerate but etcd does not start with.
fn check_etcd_only_rules(flags: &Flags) -> Result<(), String> {
    let hash_check = flags.duration("compact-hash-check-time");
    if hash_check.0 <= 0 {
        return Err(format!("--compact-hash-check-time must be >0 (set to {hash_check})"));
    }
    if flags.text("discovery-fallback") == "proxy" {
        return Err("v2 proxy is deprecated, and --discovery-fallback can't be configured as \
                    \"proxy\""
            .to_owned());
    }
    Ok(())
}

pub(crate) fn listen_addresses(urls: Vec<Url>) -> Result<Vec<Listen>, String> {
    let mut listens: Vec<Listen> = Vec::new();
    for url in urls {
        let address = url.listen_address()?;
        // `localhost` and `127.0.0.1` are one address, and binding it twice would fail. An address
        // listed with and without TLS keeps both entries and serves both.
        let secure = url.scheme().is_secure();
        let same = |l: &Listen| l.address == address && l.url.scheme().is_secure() == secure;
        if !listens.iter().any(same) {
            listens.push(Listen { url, address });
        }
    }
    Ok(listens)
}

fn quota(flags: &Flags) -> Option<ByteSize> {
    match flags.int("quota-backend-bytes") {
        0 => Some(DEFAULT_QUOTA),
        number => u64::try_from(number).ok().map(ByteSize),
    }
}

fn streams(flags: &Flags) -> u32 {
    match u32::try_from(flags.uint("max-concurrent-streams")) {
        Ok(0) | Err(_) => u32::MAX,
        Ok(number) => number,
    }
}

fn progress_interval(flags: &Flags) -> Duration {
    let configured = flags.positive("watch-progress-notify-interval");
    configured.map_or(DEFAULT_PROGRESS_INTERVAL, |interval| interval.max(MIN_PROGRESS_INTERVAL))
}

fn digest_every(flags: &Flags) -> Duration {
    let configured =
        flags.positive("corrupt-check-time").or(flags.positive("compact-hash-check-time"));
    configured.map_or(DEFAULT_DIGEST_INTERVAL, |every| every.max(MIN_DIGEST_INTERVAL))
}

/// Returns the newest supported feature level, capped by `--hold-level`.
fn level(flags: &Flags) -> Result<Level, String> {
    let held = flags.uint("hold-level");
    let newest = Level::NEWEST;
    match u32::try_from(held).map(Level) {
        Ok(Level(0)) => Ok(newest),
        Ok(level) if level <= newest => Ok(level),
        _ => Err(format!(
            "--hold-level {held} is not supported: this version knows {} to {newest}; set a \
             higher level only on a version that has it",
            Level::FIRST
        )),
    }
}

fn auto_compaction(flags: &Flags) -> Result<AutoCompaction, String> {
    let retention = flags.text("auto-compaction-retention");
    AutoCompaction::parse(&flags.text("auto-compaction-mode"), &retention)
}

fn keepalive(flags: &Flags) -> Option<KeepAlive> {
    let interval = flags.positive("grpc-keepalive-interval")?;
    let timeout = flags.positive("grpc-keepalive-timeout")?;
    Some(KeepAlive { interval, timeout })
}

/// Warns about valid but risky values.
fn warn_about_risks(flags: &Flags, notices: &mut Vec<Notice>) {
    let mut warn = |about: &str, text: &str| notices.push(Notice::warning(about, text));
    if flags.path("data-dir").is_none() {
        warn("data-dir", "'data-dir' was empty; using default");
    }
    if flags.int("quota-backend-bytes") > RECOMMENDED_QUOTA {
        warn(
            "quota-backend-bytes",
            "exceeds etcd's recommended maximum (8 GiB); a snapshot may be too large for etcd",
        );
    }
    if flags.uint("max-request-bytes") > RECOMMENDED_REQUEST {
        warn("max-request-bytes", "exceeded recommended request limit (10 MiB)");
    }
    let progress = flags.positive("watch-progress-notify-interval");
    if progress.is_some_and(|interval| interval < MIN_PROGRESS_INTERVAL) {
        warn("watch-progress-notify-interval", "raised to the minimum of 100ms");
    }
    if !["basic", "extensive"].contains(&flags.text("metrics").as_str()) {
        warn("metrics", "neither basic nor extensive: read as basic");
    }
    if flags.switch("unsafe-no-fsync") {
        warn("unsafe-no-fsync", NO_FSYNC);
    }
}

/// Adds a notice for each flag that is set but has no effect.
fn note_ignored_flags(flags: &Flags, shared: bool, notices: &mut Vec<Notice>) {
    // Each feature gate gets its own notice below.
    let has_gates = |name: &str| !flags.gates(name).is_empty();
    for name in flags.given().filter(|name| !has_gates(name)) {
        notices.extend(match table::find_key(name).map(|flag| flag.effect) {
            Some(Effect::Ignored(why)) => {
                Some(Notice::info(name, &format!("flag has no effect: {why}")))
            }
            // A host fills in its peer URLs for the day on which it leaves its files.
            Some(Effect::Shared(_)) if !shared && flags.program != Program::Host => {
                Some(Notice::info(name, crate::NO_EFFECT_ON_A_FILE))
            }
            Some(Effect::Used(_) | Effect::Shared(_) | Effect::Refused(_)) | None => None,
        });
    }
    for gate in gates::GATES {
        if flags.gates("feature-gates").contains_key(gate.name) {
            let text = format!("flag has no effect: {}", gate.reason);
            notices.push(Notice::info(&format!("feature-gates {}", gate.name), &text));
        }
    }
}
