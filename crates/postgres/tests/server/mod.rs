//! The server that `MERIDIAN_TEST_POSTGRES` names. The tests that need it are ignored, and
//! `.ci/postgres` runs them.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use postgres_journal::{Address, Failure, Options, PostgresJournal};
use tokio::runtime::{Builder, Runtime};
use tokio_postgres::NoTls;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime")
});

/// The runtime of the tests' connections.
pub(crate) fn runtime() -> &'static Runtime {
    &RUNTIME
}

/// The server's URL, which a driver takes too.
pub(crate) fn url() -> String {
    std::env::var("MERIDIAN_TEST_POSTGRES")
        .expect("MERIDIAN_TEST_POSTGRES must name a throwaway server; .ci/postgres starts one")
}

/// The server's address.
pub(crate) fn address() -> Address {
    Address::parse(&url()).expect("MERIDIAN_TEST_POSTGRES")
}

/// A name that no other log has.
pub(crate) fn name() -> String {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    format!("test-{}-{}-{count}", std::process::id(), now.expect("a clock").as_micros())
}

/// Opens a log there.
pub(crate) fn open(options: Options) -> Result<PostgresJournal, Failure> {
    open_at(&url(), options)
}

/// Opens a log at another address.
pub(crate) fn open_at(url: &str, options: Options) -> Result<PostgresJournal, Failure> {
    let address = Address::parse(url).expect(url);
    runtime().block_on(PostgresJournal::open(address, options))
}

/// Runs statements there, one after the other, as the role of the tests.
pub(crate) fn run(statements: &str) {
    run_at(&url(), statements);
}

/// Runs statements at another address.
pub(crate) fn run_at(url: &str, statements: &str) {
    runtime().block_on(async {
        let (client, connection) = tokio_postgres::connect(url, NoTls).await.expect("connect");
        tokio::spawn(connection);
        client.batch_execute(statements).await.expect(statements);
    });
}

/// Runs a query that returns one number.
pub(crate) fn count(question: &str) -> i64 {
    ask(question)
}

/// Runs a query and returns its result.
pub(crate) fn ask<T>(question: &str) -> T
where
    T: for<'a> tokio_postgres::types::FromSql<'a>,
{
    let url = url();
    runtime().block_on(async {
        let (client, connection) = tokio_postgres::connect(&url, NoTls).await.expect("connect");
        tokio::spawn(connection);
        client.query_one(question, &[]).await.expect(question).get(0)
    })
}

/// The server's port.
pub(crate) fn port() -> String {
    let url = url();
    url.split(':').nth(2).and_then(|rest| rest.split('/').next()).expect("a port").to_owned()
}

/// Runs `conformance/backends/postgres/server.sh`, which installs missing programs, and returns its
/// output.
pub(crate) fn script(command: &str, port: &str, arguments: &[&str]) -> String {
    let script =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../conformance/backends/postgres/server.sh");
    let output = std::process::Command::new(script).args([command, port]).args(arguments).output();
    let output = output.expect(script);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "server.sh {command}: {errors}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Waits for a condition, for as long as a very busy machine may take.
pub(crate) fn until(what: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(120), "in vain: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Changes a setting of the server (`SET name = value` or `RESET name`), and returns when new
/// sessions have it.
pub(crate) fn set(setting: &str) {
    let loaded: String = ask("SELECT pg_conf_load_time()::text");
    run(&format!("ALTER SYSTEM {setting}"));
    run("SELECT pg_reload_conf()");
    until(setting, || ask::<String>("SELECT pg_conf_load_time()::text") != loaded);
}

/// Puts a setting back, however the test ends.
pub(crate) struct Reset(pub(crate) &'static str);

impl Drop for Reset {
    fn drop(&mut self) {
        set(&format!("RESET {}", self.0));
    }
}

/// Everything that is logged in this process from the first call on.
pub(crate) fn logged() -> String {
    static START: std::sync::Once = std::sync::Once::new();
    START.call_once(|| tracing::subscriber::set_global_default(Collector).expect("the only one"));
    LINES.lock().join("\n")
}

static LINES: parking_lot::Mutex<Vec<String>> = parking_lot::Mutex::new(Vec::new());

/// Keeps what is logged for [`logged`].
struct Collector;

impl tracing::field::Visit for Collector {
    fn record_debug(&mut self, field: &tracing::field::Field, value: &dyn std::fmt::Debug) {
        LINES.lock().push(format!("{field}={value:?}"));
    }
}

impl tracing::Subscriber for Collector {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        metadata.target().starts_with("postgres_journal")
    }

    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::span::Id {
        tracing::span::Id::from_u64(1)
    }

    fn record(&self, _: &tracing::span::Id, _: &tracing::span::Record<'_>) {}

    fn record_follows_from(&self, _: &tracing::span::Id, _: &tracing::span::Id) {}

    fn event(&self, event: &tracing::Event<'_>) {
        event.record(&mut Collector);
    }

    fn enter(&self, _: &tracing::span::Id) {}

    fn exit(&self, _: &tracing::span::Id) {}
}
