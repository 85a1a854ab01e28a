//! The table of all flags, etcd 3.7.1's and Meridian's. It drives parsing, help, completion, the
//! man page, environment variable names, configuration file keys and `docs/reference/flags.md`.
//!
//! # Adding a flag
//!
//! One row declares it, and the part after `=>` gives it a field:
//!
//! ```text
//! used("max-txn-ops", Uint, "128", "Maximum operations per transaction.") => max_txn_ops: u64,
//! ```
//!
//! The code that it is for then reads `config.flags.max_txn_ops`. A row has no field if its value
//! must first be checked against other flags; `resolve.rs` does that, and puts the result into
//! [`Config`](crate::Config).
//!
//! A flag that is `used` or `shared` needs a test of its effect, named in `tidy/flags.txt`.
//! `UPDATE=1 cargo test -p config flags_md` rewrites the manual's page.

mod declare;
pub(crate) mod host;
mod search;

use std::path::PathBuf;
use std::time;

pub(crate) use search::{all, find, find_key, is_meridian_only, nearest, nearest_among};

use self::declare::{FromValue, declare_flags};
use super::unit::Unit::{Bytes, Mebibytes, Milliseconds, Seconds, Years};
use super::url::Url;
use super::value::Value;
use super::value::ValueType::{self, *};

#[derive(Debug)]
pub(crate) struct Flag {
    pub(crate) name: &'static str,
    pub(crate) kind: ValueType,
    pub(crate) default: &'static str,
    pub(crate) effect: Effect,
}

/// The effect of setting a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Supported. Holds the help text.
    Used(&'static str),
    /// Supported with a shared journal, ignored with a file journal. Holds the help text.
    Shared(&'static str),
    /// Accepted for compatibility. Holds the reason why it has no effect.
    Ignored(&'static str),
    /// Prevents startup. Holds the reason.
    Refused(&'static str),
}

const fn used(
    name: &'static str,
    kind: ValueType,
    default: &'static str,
    text: &'static str,
) -> Flag {
    Flag { name, kind, default, effect: Effect::Used(text) }
}
const fn shared(
    name: &'static str,
    kind: ValueType,
    default: &'static str,
    text: &'static str,
) -> Flag {
    Flag { name, kind, default, effect: Effect::Shared(text) }
}
const fn ignored(
    name: &'static str,
    kind: ValueType,
    default: &'static str,
    why: &'static str,
) -> Flag {
    Flag { name, kind, default, effect: Effect::Ignored(why) }
}
const fn refused(
    name: &'static str,
    kind: ValueType,
    default: &'static str,
    why: &'static str,
) -> Flag {
    Flag { name, kind, default, effect: Effect::Refused(why) }
}

const V2_STAGES: &[&str] = &["write-only", "write-only-skip-check", "write-only-drop-data", "gone"];
const NO_RAFT: &str = "there is no Raft to tune";
const NO_BOLT: &str = "the state is not stored in bbolt";
const NO_DISCOVERY: &str = "members are recorded in the journal, not discovered";
const NO_GATEWAY_CONNECTION: &str = "the JSON gateway makes no connection of its own";
const ROTATION_DEFAULT: &str =
    r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#;

/// This flag replaces all other sources of settings.
pub(crate) const CONFIG_FILE: &str = "config-file";

/// The common names of clients that are accepted.
pub(crate) const ALLOWED_CN: &str = "client-transport-security.allowed-cn";

/// Configuration file keys that have no flag in etcd.
pub(crate) const FILE_ONLY: &[Flag] = &[
    used(ALLOWED_CN, List, "", "Allowed common names of client certificates."),
    ignored("discovery-config.client.auth.token", Text, "", NO_DISCOVERY),
    ignored("discovery-config.client.max-request-bytes", IntOf(Bytes), "0", NO_DISCOVERY),
    ignored("discovery-config.client.max-recv-bytes", IntOf(Bytes), "0", NO_DISCOVERY),
    ignored("discovery-config.client.secure.server-name", Text, "", NO_DISCOVERY),
];

/// All flags under the headings that `--help-all` shows.
pub(crate) const SECTIONS: &[(&str, &[Flag])] = &[
    ("Meridian", MERIDIAN),
    ("Member", MEMBER),
    ("Clustering", CLUSTERING),
    ("Security", SECURITY),
    ("Auth", AUTHENTICATION),
    ("Profiling and Monitoring", MONITORING),
    ("Logging", LOGGING),
    ("Distributed tracing", TRACING),
    ("Features", FEATURES),
    ("Unsafe feature", UNSAFE),
];

declare_flags! {
    // Meridian's own flags, and the two of etcd that its help lists under no heading.
    MERIDIAN {
        used(
            "journal",
            Text,
            "file",
            "Journal backend: 'file' (in --data-dir), postgres://USER@HOST/DATABASE, \
             cosmos://ACCOUNT/DATABASE/CONTAINER, or s3://, az:// or gs://BUCKET/PREFIX.",
        ),
        used(
            "memory-limit",
            Text,
            "",
            "Memory for keys and recent values, such as 4GiB. In a container, the default is 4/5 \
             of the container's limit.",
        ),
        used(
            "checkpoint-bytes",
            Text,
            "",
            "Minimum growth of the journal between two checkpoints. The default is 64MiB, or 1MiB \
             for an account.",
        ),
        used("compression", Text, "zstd", "Compress for the backend and archive: zstd or none."),
        used(
            "gather-writes",
            Text,
            "auto",
            "How long a write to a busy shared journal may wait to share an append with others: 0 \
             is quickest, and 1s cheapest.",
        ),
        used("values-in-memory", Bool, "false", "Write no value files, to allow a downgrade."),
        used(
            "encryption-config",
            Path,
            "",
            "Encrypt stored data with this EncryptionConfiguration.",
        )
            => encryption_config: Option<PathBuf>,
        used(
            "region",
            Text,
            "",
            "Name shared by the members that are close to this one, such as eu-west.",
        ),
        used(
            "observer",
            Bool,
            "false",
            "Serve every request but never lead; needs a shared journal.",
        ),
        used(
            "retire-members-after",
            Duration,
            "10m0s",
            "If a member that joined by itself is silent for this long, take it off the member \
             list; 0 is never.",
        ),
        used(
            "take-over-client-urls",
            Urls,
            "",
            "Client URLs of an etcd that is being imported. Meridian listens on them once that \
             etcd has stopped listening.",
        ),
        used(
            "hold-level",
            Uint,
            "0",
            "Cap the cluster's feature level to allow a downgrade; 0 is no cap.",
        ),
        used(
            "archive",
            Text,
            "",
            "Back up continuously to file:///DIR, s3://, az:// or gs://; the same on all members.",
        ),
        used(
            "archive-retention",
            Text,
            "7d",
            "History that the archive keeps: an age, a number (10checkpoints), or forever.",
        ),
        used(
            "archive-lag",
            Text,
            "1s",
            "How long a write may wait for its upload to the archive, up to 30s.",
        ),
        used(
            "archive-proof-interval",
            Text,
            "1d",
            "How often the leader restores the newest backup to test it; 0 is never.",
        ),
        used(CONFIG_FILE, Path, "", "Read all settings from this file."),
        used("listen-dashboard-urls", Urls, "", "URLs of the read-only web page."),
        used("audit-policy", Path, "", "Write an audit log by the rules in this file.")
            => audit_policy: Option<PathBuf>,
        used("version", Bool, "false", "Print the version and exit."),
    }

    MEMBER {
        used("name", Text, "default", "Name of this member.") => name: String,
        used("data-dir", Path, "", "Data directory; ${name}.etcd if empty."),
        used(
            "wal-dir",
            Path,
            "",
            "When converting etcd's --data-dir: the --wal-dir that etcd used.",
        )
            => wal_dir: Option<PathBuf>,
        ignored("snapshot-count", Uint, "10000", "journal size triggers checkpoints"),
        used(
            "heartbeat-interval",
            UintOf(Milliseconds),
            "100",
            "Milliseconds between heartbeats of an idle leader; at most --election-timeout / 5.",
        ),
        used(
            "election-timeout",
            UintOf(Milliseconds),
            "1000",
            "Milliseconds without a leader before an election. The minimum lease TTL is 1.5 \
             times this.",
        ),
        ignored("initial-election-tick-advance", Bool, "true", NO_RAFT),
        shared("listen-peer-urls", Urls, "http://localhost:2380", "URLs for peer traffic."),
        used(
            "listen-client-urls",
            Urls,
            "http://localhost:2379",
            "URLs for gRPC and HTTP clients.",
        ),
        used("listen-client-http-urls", Urls, "", "Separate URLs for HTTP clients."),
        ignored("max-snapshots", Uint, "5", "a checkpoint replaces the one before it"),
        ignored("max-wals", Uint, "5", "the journal is trimmed after each checkpoint"),
        used("memory-mlock", Bool, "false", "Lock all memory against swapping.")
            => memory_mlock: bool,
        used(
            "quota-backend-bytes",
            IntOf(Bytes),
            "0",
            "Size at which writes are refused, such as 8GiB; 0 is 2 GiB, -1 no limit.",
        ),
        ignored("backend-bbolt-freelist-type", Text, "map", NO_BOLT),
        ignored(
            "backend-batch-interval",
            Duration,
            "0s",
            "a batch is closed when the journal is ready for it",
        ),
        ignored(
            "backend-batch-limit",
            Int,
            "0",
            "a batch is closed when the journal is ready for it",
        ),
        used("max-txn-ops", Uint, "128", "Maximum operations per transaction.") => max_txn_ops: u64,
        used("max-request-bytes", UintOf(Bytes), "1572864", "Maximum request size."),
        used(
            "max-concurrent-streams",
            Uint32,
            "4294967295",
            "Maximum open streams per connection.",
        ),
        used("grpc-keepalive-min-time", Duration, "5s", "Disconnect clients that ping more often."),
        used(
            "grpc-keepalive-interval",
            Duration,
            "2h",
            "Idle time before a client is pinged; 0 disables.",
        ),
        used("grpc-keepalive-timeout", Duration, "20s", "Ping timeout; 0 disables pings."),
        used("socket-reuse-port", Bool, "false", "Listen with SO_REUSEPORT.")
            => socket_reuse_port: bool,
        ignored("socket-reuse-address", Bool, "false", "SO_REUSEADDR is always set, as in etcd"),
        used("enable-grpc-gateway", Bool, "true", "Serve the JSON gateway under /v3/.")
            => enable_grpc_gateway: bool,
        ignored("raft-read-timeout", Duration, "5s", NO_RAFT),
        ignored("raft-write-timeout", Duration, "5s", NO_RAFT),
        ignored(
            "feature-gates",
            Gates,
            "",
            "no gate (Name=true|false,...) changes Meridian's behavior",
        ),
    }

    CLUSTERING {
        used(
            "initial-advertise-peer-urls",
            Urls,
            "http://localhost:2380",
            "Peer URLs to advertise; they determine the member id.",
        ),
        used(
            "initial-cluster",
            Text,
            "default=http://localhost:2380",
            "Initial members; only one with a file journal.",
        ),
        used(
            "initial-cluster-state",
            OneOf(&["new", "existing"]),
            "new",
            "'existing' never creates a store.",
        ),
        used(
            "initial-cluster-token",
            Text,
            "etcd-cluster",
            "Makes ids unique to this cluster, and is the cluster's name in a shared journal.",
        ),
        used(
            "advertise-client-urls",
            Urls,
            "http://localhost:2379",
            "Client URLs to advertise; required with --listen-client-urls.",
        ) => advertise_client_urls: Vec<Url>,
        refused("discovery-token", Text, "", NO_DISCOVERY),
        refused("discovery-endpoints", Set, "", NO_DISCOVERY),
        ignored("discovery-dial-timeout", Duration, "2s", NO_DISCOVERY),
        ignored("discovery-request-timeout", Duration, "5s", NO_DISCOVERY),
        ignored("discovery-keepalive-time", Duration, "2s", NO_DISCOVERY),
        ignored("discovery-keepalive-timeout", Duration, "6s", NO_DISCOVERY),
        ignored("discovery-insecure-transport", Bool, "true", NO_DISCOVERY),
        ignored("discovery-insecure-skip-tls-verify", Bool, "false", NO_DISCOVERY),
        ignored("discovery-cert", Text, "", NO_DISCOVERY),
        ignored("discovery-key", Text, "", NO_DISCOVERY),
        ignored("discovery-cacert", Text, "", NO_DISCOVERY),
        ignored("discovery-user", Text, "", NO_DISCOVERY),
        ignored("discovery-password", Text, "", NO_DISCOVERY),
        ignored("discovery-fallback", OneOf(&["exit", "proxy"]), "exit", NO_DISCOVERY),
        refused("discovery-srv", Text, "", NO_DISCOVERY),
        refused("discovery-srv-name", Text, "", NO_DISCOVERY),
        ignored("strict-reconfig-check", Bool, "true", "there is no quorum to lose"),
        ignored("pre-vote", Bool, "true", NO_RAFT),
        used(
            "auto-compaction-retention",
            Text,
            "0",
            "History to keep: hours, a duration such as 5m or 1d, or revisions; 0 keeps all.",
        ),
        used("auto-compaction-mode", Text, "periodic", "periodic or revision."),
        ignored("v2-deprecation", AnyOf(V2_STAGES), "write-only", "there is no v2 store"),
    }

    SECURITY {
        used("cert-file", Path, "", "Server certificate chain (PEM); reloaded on change."),
        used("key-file", Path, "", "Unencrypted key (PEM) of --cert-file."),
        used("client-cert-auth", Bool, "false", "Require client certificates."),
        ignored("client-cert-file", Path, "", NO_GATEWAY_CONNECTION),
        ignored("client-key-file", Path, "", NO_GATEWAY_CONNECTION),
        used("client-crl-file", Path, "", "Revocation list (DER) for clients."),
        used(
            "client-cert-allowed-hostname",
            List,
            "",
            "Allowed host names of client certificates.",
        ),
        used("trusted-ca-file", Path, "", "Client CAs (PEM); makes client certificates required."),
        used("auto-tls", Bool, "false", "Generate a certificate in --data-dir if none is given."),
        shared("peer-cert-file", Path, "", "Peer certificate chain (PEM); reloaded on change."),
        shared("peer-key-file", Path, "", "Unencrypted key (PEM) of --peer-cert-file."),
        shared("peer-client-cert-auth", Bool, "false", "Require peer certificates."),
        shared(
            "peer-client-cert-file",
            Path,
            "",
            "Certificate for outgoing connections; --peer-cert-file if empty.",
        ),
        shared("peer-client-key-file", Path, "", "Key of --peer-client-cert-file."),
        shared(
            "peer-trusted-ca-file",
            Path,
            "",
            "Peer CAs (PEM); makes peer certificates required.",
        ),
        shared("peer-cert-allowed-cn", List, "", "Allowed common names of peer certificates."),
        shared("peer-cert-allowed-hostname", List, "", "Allowed host names of peer certificates."),
        shared(
            "peer-auto-tls",
            Bool,
            "false",
            "Like --auto-tls; as in etcd, peers are not authenticated.",
        ),
        shared("peer-crl-file", Path, "", "Revocation list (DER) for peers."),
        shared(
            "peer-skip-client-san-verification",
            Bool,
            "false",
            "Do not check a peer's address against its certificate.",
        ),
        used(
            "self-signed-cert-validity",
            UintOf(Years),
            "1",
            "Validity of generated certificates in years.",
        ),
        used("cipher-suites", List, "", "TLS 1.2 suites, by Go's names; all if empty."),
        used("tls-min-version", Text, "TLS1.2", "TLS1.2 or TLS1.3."),
        used("tls-max-version", Text, "", "TLS1.2 or TLS1.3."),
        used("cors", Origins, "*", "Allowed CORS origins.") => cors: Vec<String>,
        used("host-whitelist", Set, "*", "Host headers accepted on plaintext HTTP.")
            => host_whitelist: Vec<String>,
    }

    AUTHENTICATION {
        used(
            "auth-token",
            Text,
            "simple",
            "simple, or jwt,sign-method=M,priv-key=FILE[,pub-key=FILE][,ttl=5m].",
        ),
        used("bcrypt-cost", Uint, "10", "Password hash cost, 4 to 31; each step doubles the time."),
        used(
            "auth-token-ttl",
            UintOf(Seconds),
            "300",
            "Seconds until an unused simple token expires.",
        ),
    }

    MONITORING {
        used("enable-pprof", Bool, "false", "Serve /debug/pprof/ on client URLs."),
        used("metrics", Text, "basic", "'extensive' adds gRPC latency histograms."),
        used("listen-metrics-urls", Urls, "", "Additional URLs for /metrics and health endpoints."),
    }

    LOGGING {
        ignored("logger", Text, "zap", "'zap' is the only logger"),
        used(
            "log-outputs",
            Set,
            "default",
            "A list of stdout, stderr and paths; or default (stderr); or systemd/journal.",
        ),
        used("log-level", Text, "info", "debug, info, warn, error, dpanic, panic or fatal."),
        used("log-format", Text, "json", "json or console. If unset, a terminal gets text."),
        used("enable-log-rotation", Bool, "false", "Rotate the single log file by size."),
        used(
            "log-rotation-config-json",
            Text,
            ROTATION_DEFAULT,
            "maxsize in MiB, maxage in days, maxbackups (0: no limit), compress with gzip.",
        ),
        used("warning-unary-request-duration", Duration, "300ms", "Log slower requests.")
            => warning_unary_request_duration: time::Duration,
    }

    TRACING {
        used(
            "enable-distributed-tracing",
            Bool,
            "false",
            "Export spans to an OpenTelemetry collector.",
        ),
        used(
            "distributed-tracing-address",
            Text,
            "localhost:4317",
            "Collector address (OTLP over plaintext gRPC).",
        ),
        used("distributed-tracing-service-name", Text, "etcd", "service.name of all members."),
        used("distributed-tracing-instance-id", Text, "", "service.instance.id of this member."),
        used(
            "distributed-tracing-sampling-rate",
            Int,
            "0",
            "Calls sampled per million, besides those that the client samples.",
        ),
    }

    FEATURES {
        shared(
            "corrupt-check-time",
            Duration,
            "0s",
            "Overrides --compact-hash-check-time unless 0.",
        ),
        shared(
            "compact-hash-check-time",
            Duration,
            "1m",
            "Interval of state comparisons between members.",
        ),
        ignored("compaction-batch-limit", Int, "0", "compaction runs between batches"),
        ignored("compaction-sleep-interval", Duration, "0s", "compaction runs between batches"),
        used(
            "watch-progress-notify-interval",
            Duration,
            "10m",
            "Interval of progress notifications on an idle watch.",
        ),
        used("warning-apply-duration", Duration, "100ms", "Log slower applies and reads.")
            => warning_apply_duration: time::Duration,
        ignored(
            "bootstrap-defrag-threshold-megabytes",
            UintOf(Mebibytes),
            "0",
            "there is nothing to defragment",
        ),
        shared(
            "max-learners",
            Int,
            "1",
            "Learner limit for MemberAdd on this member; values other than 1 need level 2.",
        ),
        ignored(
            "downgrade-check-time",
            Duration,
            "5s",
            "member versions are recorded in the journal",
        ),
        ignored("snapshot-catchup-entries", Uint, "5000", "a lagging member reads the journal"),
    }

    UNSAFE {
        used(
            "force-new-cluster",
            Bool,
            "false",
            "Convert an etcd member's --data-dir even if its cluster has other members.",
        )
            => force_new_cluster: bool,
        used("unsafe-no-fsync", Bool, "false", "Never sync the journal: a system crash loses data.")
            => unsafe_no_fsync: bool,
    }
}

/// Accepted by etcd without effect since version 2; not shown by `--help-all`.
pub(crate) const OBSOLETE: &[&str] = &[
    "cluster-active-size",
    "cluster-remove-delay",
    "cluster-sync-interval",
    "config",
    "force",
    "max-result-buffer",
    "max-retry-attempts",
    "peer-heartbeat-interval",
    "peer-election-timeout",
    "retry-interval",
    "snapshot",
    "v",
    "vv",
    "test.coverprofile",
    "test.outputdir",
];
