//! The server's request metrics. Recording is an atomic addition; text is produced only on a
//! scrape.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use basics::histogram::{Histogram, Unit};
use parking_lot::RwLock;
use wire::grpc::{Code, MethodKind};

use super::connections::Connections;
use super::encryption::EncryptionStatus;
use super::exposition::Exposition;
use super::jobs::Jobs;
use super::limits::Limits;
pub use super::method::MethodName;
use super::peers::PeerMetrics;
use super::process::Started;
use super::series::{self, Type};
use super::spans::Spans;
use super::store::StoreMetrics;
use super::usage::Usage;

mod meter;
pub use meter::Meter;

/// The bounds of the histograms that `--metrics extensive` adds, in seconds.
const HANDLING: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
/// Limit on distinct client version labels. Further versions count as `other`.
const MAX_VERSIONS: usize = 16;

/// As in etcd, methods of these services appear only after their first call.
const SHOWN_WHEN_CALLED: [&str; 6] = [
    "v3lockpb.Lock",
    "v3electionpb.Election",
    "meridian.doctor.v1.Doctor",
    "meridian.timeline.v1.Timeline",
    "meridian.dashboard.v1.Dashboard",
    "meridian.import.v1.Import",
];

/// The codes which say that the member could not serve a call, not that the call was wrong.
const SERVER_ERRORS: [Code; 6] = [
    Code::Unknown,
    Code::DeadlineExceeded,
    Code::ResourceExhausted,
    Code::Internal,
    Code::Unavailable,
    Code::DataLoss,
];

/// See [`Metrics::totals`].
#[derive(Clone, Copy, Debug, Default)]
pub struct CallTotals {
    /// The calls that have begun. A stream counts once.
    pub started: u64,
    /// Those that the member could not serve.
    pub errors: u64,
    /// The bytes of the messages from clients.
    pub received_bytes: u64,
    /// The bytes of those to clients.
    pub sent_bytes: u64,
}

/// The flags that affect metrics.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// `--metrics extensive`: the duration of every call.
    pub extensive: bool,
    /// `--warning-apply-duration`
    pub warn_apply_after: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self { extensive: false, warn_apply_after: Duration::from_millis(100) }
    }
}

/// All counters of one server.
#[derive(Debug)]
pub struct Metrics {
    methods: Vec<Counters>,
    sent_bytes: AtomicU64,
    received_bytes: AtomicU64,
    versions: RwLock<Vec<ClientVersion>>,
    /// Journal and apply metrics.
    pub store: Arc<StoreMetrics>,
    /// Peer connection metrics.
    pub peers: PeerMetrics,
    /// The durations of successful transactions, for the dashboard.
    pub transactions: Transactions,
    /// Long work, for the dashboard.
    pub jobs: Jobs,
    /// The status of the journal of a single server or a member, which may move.
    pub journal: crate::journal::PresentJournal,
    /// Proposed commands that ended without a known outcome.
    pub proposals_failed: AtomicU64,
    /// Reads that could not be made linearizable.
    pub read_indexes_failed: AtomicU64,
    /// Lease grants, renewals and revocations.
    pub leases: Leases,
    /// Results of the health endpoints.
    pub health: Health,
    /// The process start time.
    pub started: Started,
    /// The tracer, if tracing is enabled.
    pub spans: Option<Arc<Spans>>,
    /// The state of encryption at rest.
    pub encryption: Arc<EncryptionStatus>,
    /// Space by prefix and load by client.
    pub usage: Usage,
    /// The limits that have ended calls lately.
    pub limits: Limits,
    /// The open connections.
    pub connections: Connections,
}

/// The method Txn both reads and writes, so its own histogram cannot tell the two apart. These have
/// the same buckets.
#[derive(Debug)]
pub struct Transactions {
    /// Those without a put or a deletion in any branch.
    pub reading: Histogram,
    /// The others, which go through the journal.
    pub writing: Histogram,
}

/// See [`Metrics::leases`].
#[derive(Debug, Default)]
#[allow(missing_docs)]
pub struct Leases {
    pub granted: AtomicU64,
    pub renewed: AtomicU64,
    pub revoked: AtomicU64,
}

/// See [`Metrics::health`].
#[derive(Debug, Default)]
pub struct Health {
    /// Successful `/health` requests.
    pub success: AtomicU64,
    /// Failed `/health` requests.
    pub failures: AtomicU64,
    /// Results per check.
    pub checks: RwLock<Vec<CheckCount>>,
}

/// The last result and the totals of one `/livez` or `/readyz` check.
#[derive(Debug)]
#[allow(missing_docs)]
pub struct CheckCount {
    pub kind: &'static str,
    pub name: &'static str,
    pub healthy: bool,
    pub successes: u64,
    pub errors: u64,
}

#[derive(Debug)]
struct Counters {
    name: MethodName,
    started: AtomicU64,
    received: AtomicU64,
    sent: AtomicU64,
    handled: [AtomicU64; Code::ALL.len()],
    /// The durations of failed calls, then those of successful ones, if the method is timed.
    took: Option<[Histogram; 2]>,
    handling: Option<Histogram>,
}

#[derive(Debug)]
struct ClientVersion {
    version: Box<str>,
    unary: AtomicU64,
    stream: AtomicU64,
}

impl Metrics {
    /// Creates counters for `methods`. A [`Meter`] refers to a method by its index.
    #[must_use]
    pub fn new(methods: impl Iterator<Item = MethodName>, settings: Settings) -> Self {
        Self {
            methods: methods.map(|name| Counters::new(name, settings.extensive)).collect(),
            sent_bytes: AtomicU64::new(0),
            received_bytes: AtomicU64::new(0),
            versions: RwLock::default(),
            store: Arc::new(StoreMetrics::new(settings.warn_apply_after)),
            peers: PeerMetrics::default(),
            transactions: Transactions { reading: call_durations(), writing: call_durations() },
            jobs: Jobs::default(),
            journal: crate::journal::PresentJournal::default(),
            proposals_failed: AtomicU64::new(0),
            read_indexes_failed: AtomicU64::new(0),
            leases: Leases::default(),
            health: Health::default(),
            started: Started::now(),
            spans: None,
            encryption: Arc::default(),
            usage: Usage::default(),
            limits: Limits::default(),
            connections: Connections::default(),
        }
    }

    /// Counts a call by the version its client claims.
    pub fn client(&self, version: &str, kind: MethodKind) {
        let versions = self.versions.read();
        let known = versions.iter().find(|known| &*known.version == version);
        if let Some(known) = known.or_else(|| versions.get(MAX_VERSIONS)) {
            known.count(kind);
            return;
        }
        drop(versions);
        let mut versions = self.versions.write();
        let version = if versions.len() < MAX_VERSIONS { version } else { "other" };
        let new = ClientVersion { version: version.into(), unary: 0.into(), stream: 0.into() };
        new.count(kind);
        versions.push(new);
    }

    /// The number of successful calls of the method with this index.
    #[must_use]
    pub fn successes(&self, method: usize) -> u64 {
        self.methods[method].handled[Code::Ok as usize].load(Relaxed)
    }

    /// The number of calls of the method with this index that failed or were canceled.
    #[must_use]
    pub fn failures(&self, method: usize) -> u64 {
        let counts = Code::ALL.iter().zip(&self.methods[method].handled);
        counts.filter(|(code, _)| **code != Code::Ok).map(|(_, count)| count.load(Relaxed)).sum()
    }

    /// The calls of all methods together.
    #[must_use]
    pub fn totals(&self) -> CallTotals {
        let mut totals = CallTotals {
            received_bytes: self.received_bytes.load(Relaxed),
            sent_bytes: self.sent_bytes.load(Relaxed),
            ..CallTotals::default()
        };
        for counters in &self.methods {
            totals.started += counters.started.load(Relaxed);
            let errors = SERVER_ERRORS.map(|code| counters.handled[code as usize].load(Relaxed));
            totals.errors += errors.iter().sum::<u64>();
        }
        totals
    }

    /// The durations of the successful calls of the method with this index, if it is timed.
    #[must_use]
    pub fn durations(&self, method: usize) -> Option<&Histogram> {
        self.methods[method].took.as_ref().map(|[_, successes]| successes)
    }

    /// Writes all recorded metrics.
    pub fn expose(&self, out: &mut Exposition) {
        self.expose_calls(out);
        self.expose_durations(out);
        self.expose_handling(out);
        self.store.expose(out);
        let totals = [
            (
                "etcd_network_client_grpc_sent_bytes_total",
                "bytes sent to grpc clients",
                &self.sent_bytes,
            ),
            (
                "etcd_network_client_grpc_received_bytes_total",
                "bytes received from grpc clients",
                &self.received_bytes,
            ),
            ("etcd_server_proposals_failed_total", "failed proposals seen", &self.proposals_failed),
            (
                "etcd_server_read_indexes_failed_total",
                "failed read indexes seen",
                &self.read_indexes_failed,
            ),
            ("etcd_debugging_lease_granted_total", "granted leases", &self.leases.granted),
            ("etcd_debugging_lease_renewed_total", "renewed leases", &self.leases.renewed),
            ("etcd_debugging_lease_revoked_total", "revoked leases", &self.leases.revoked),
            ("etcd_server_health_success", "successful health checks", &self.health.success),
            ("etcd_server_health_failures", "failed health checks", &self.health.failures),
        ];
        for (name, what, counter) in totals {
            let help = format!("The total number of {what}.");
            out.single(name, Type::Counter, &help, counter.load(Relaxed));
        }
        self.expose_clients(out);
        self.expose_checks(out);
        self.expose_spans(out);
        self.encryption.expose(out);
    }

    fn expose_spans(&self, out: &mut Exposition) {
        let Some(spans) = &self.spans else { return };
        let counts = spans.counts();
        out.write(series::SPANS_EXPORTED_TOTAL, counts.exported.load(Relaxed));
        out.write(series::SPANS_DROPPED_TOTAL, counts.dropped.load(Relaxed));
    }

    fn expose_calls(&self, out: &mut Exposition) {
        type Read = fn(&Counters) -> &AtomicU64;
        let counts: [(&str, &str, Read); 3] = [
            ("grpc_server_started_total", "RPCs started on the server", |of| &of.started),
            (
                "grpc_server_msg_received_total",
                "RPC stream messages received on the server",
                |of| &of.received,
            ),
            ("grpc_server_msg_sent_total", "gRPC stream messages sent by the server", |of| {
                &of.sent
            }),
        ];
        for (name, what, read) in counts {
            out.head(name, Type::Counter, &format!("Total number of {what}."));
            for counters in self.exposed_methods() {
                out.value(name, &counters.name.labels(), read(counters).load(Relaxed));
            }
        }
        let name = "grpc_server_handled_total";
        let help =
            "Total number of RPCs completed on the server, regardless of success or failure.";
        out.head(name, Type::Counter, help);
        for counters in self.exposed_methods() {
            let [method, service, kind] = counters.name.labels();
            for (code, count) in Code::ALL.iter().zip(&counters.handled) {
                let labels = [("grpc_code", code.name()), method, service, kind];
                out.value(name, &labels, count.load(Relaxed));
            }
        }
    }

    fn expose_durations(&self, out: &mut Exposition) {
        let name = "etcd_server_request_duration_seconds";
        out.head(name, Type::Histogram, "Response latency distributions in seconds for each type.");
        for counters in &self.methods {
            let (Some(request), Some(took)) = (counters.name.timed, &counters.took) else {
                continue;
            };
            for (success, histogram) in ["false", "true"].into_iter().zip(took) {
                if !histogram.is_empty() {
                    out.histogram(name, &[("success", success), ("type", request)], histogram);
                }
            }
        }
    }

    fn expose_handling(&self, out: &mut Exposition) {
        let name = "grpc_server_handling_seconds";
        let help = "Response latency (seconds) of gRPC that had been application-level handled.";
        if self.methods.iter().all(|counters| counters.handling.is_none()) {
            return;
        }
        out.head(name, Type::Histogram, help);
        for counters in self.exposed_methods() {
            if let Some(histogram) = &counters.handling {
                out.histogram(name, &counters.name.labels(), histogram);
            }
        }
    }

    fn exposed_methods(&self) -> impl Iterator<Item = &Counters> {
        self.methods.iter().filter(|counters| {
            let called = counters.started.load(Relaxed) > 0;
            called || !SHOWN_WHEN_CALLED.contains(&counters.name.service)
        })
    }

    fn expose_clients(&self, out: &mut Exposition) {
        let name = "etcd_server_client_requests_total";
        out.head(name, Type::Counter, "The total number of client requests per client version.");
        for known in self.versions.read().iter() {
            for (kind, count) in [("unary", &known.unary), ("stream", &known.stream)] {
                let labels = [("client_api_version", &*known.version), ("type", kind)];
                out.value(name, &labels, count.load(Relaxed));
            }
        }
    }

    fn expose_checks(&self, out: &mut Exposition) {
        let checks = self.health.checks.read();
        out.head("etcd_server_healthcheck", Type::Gauge, "The result of each kind of healthcheck.");
        for check in checks.iter() {
            let labels = [("name", check.name), ("type", check.kind)];
            out.value("etcd_server_healthcheck", &labels, u8::from(check.healthy));
        }
        let name = "etcd_server_healthchecks_total";
        out.head(name, Type::Counter, "The total number of each kind of healthcheck.");
        for check in checks.iter() {
            for (status, count) in [("error", check.errors), ("success", check.successes)] {
                let labels = [("name", check.name), ("status", status), ("type", check.kind)];
                out.value(name, &labels, count);
            }
        }
    }
}

impl Health {
    /// Records the result of one check.
    pub fn record(&self, kind: &'static str, name: &'static str, healthy: bool) {
        let mut checks = self.checks.write();
        let index = checks.iter().position(|check| check.kind == kind && check.name == name);
        let index = index.unwrap_or_else(|| {
            checks.push(CheckCount { kind, name, healthy, successes: 0, errors: 0 });
            checks.len() - 1
        });
        let check = &mut checks[index];
        check.healthy = healthy;
        let count = if healthy { &mut check.successes } else { &mut check.errors };
        *count += 1;
    }
}

/// Service records store counts by these buckets, so they must stay as they are.
fn call_durations() -> Histogram {
    Histogram::seconds(0.001, 14)
}

impl Counters {
    fn new(name: MethodName, extensive: bool) -> Self {
        let took = name.timed.map(|_| [call_durations(), call_durations()]);
        let handling = extensive.then(|| Histogram::new(Unit::Seconds, HANDLING));
        Self {
            name,
            started: AtomicU64::new(0),
            received: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            handled: [const { AtomicU64::new(0) }; Code::ALL.len()],
            took,
            handling,
        }
    }
}

impl ClientVersion {
    fn count(&self, kind: MethodKind) {
        let counter = if kind == MethodKind::Unary { &self.unary } else { &self.stream };
        counter.fetch_add(1, Relaxed);
    }
}
