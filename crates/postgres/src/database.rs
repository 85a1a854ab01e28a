//! The state shared by all connections of one journal or pool: address, durability guarantee and
//! lifetime.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use address::postgres::Address;
use futures::future::{join, ready};
use journal::remote::Role;
use journal::{FailureSignal, Nonce};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::Client;

use crate::continuity::Continuity;
use crate::echo;
use crate::failure::{Failure, FailureKind};
use crate::guarantee::{Dialect, Guarantee, Level, inspect_server};
use crate::lifetime;
use crate::link::{Link, Purpose, SETUP_TIMEOUT, SqlResult};
use crate::lookout::Lookout;
use crate::search::{Search, WaitFor};
use crate::session::hide_values;
use crate::stats::Stats;

/// The pause between two attempts to reach the server at the start.
const PAUSE: Duration = Duration::from_secs(1);

/// A spare connection that takes longer to be set up has been cut meanwhile.
const SPARE_TIMEOUT: Duration = Duration::from_millis(2500);

/// For how long connections for reads search all hosts after a [doubt](Database::doubt_primary). A
/// pool has several, and any of them may get the second look.
const DOUBT_LASTS: Duration = Duration::from_secs(30);

/// The settings of the journal besides its address.
#[derive(Clone, Debug)]
pub struct Options {
    /// The log's name; many logs share one database. The cluster's token.
    pub log: String,
    /// Identifies the owning cluster. The log of another cluster is refused.
    pub cluster: String,
    /// How long opening waits for a server that cannot be reached or takes no writes.
    pub open_timeout: Duration,
    /// The maximum time for a statement before its connection is dropped. The timeout is shorter
    /// while the server responds quickly.
    pub deadline: Duration,
    /// The interval at which the server's settings are rechecked.
    pub recheck_interval: Duration,
    /// The interval at which the process shows the others that it uses the database.
    pub heartbeat_interval: Duration,
    /// Appends on the wire at once. 1 holds each one back until its predecessor is decided.
    pub pipeline: usize,
    /// Opens the journal although the server runs with `fsync=off`.
    pub unsafe_no_fsync: bool,
    /// The runtime of the append task and its connection. The caller's own avoids waking another
    /// thread. `None` means the runtime on which the journal is opened.
    pub appends_from: Option<Handle>,
    /// Receives a panic of the journal's tasks.
    pub failure: FailureSignal,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            log: "etcd-cluster".into(),
            cluster: String::new(),
            open_timeout: Duration::from_secs(60),
            deadline: Duration::from_secs(10),
            recheck_interval: Duration::from_secs(60),
            heartbeat_interval: Duration::from_secs(5),
            pipeline: 4,
            unsafe_no_fsync: false,
            appends_from: None,
            failure: FailureSignal::default(),
        }
    }
}

/// A new connection to the primary, and what has come with it.
pub(crate) struct Connected<T> {
    pub(crate) link: Link,
    /// The connection with which a pooler was ruled out, if that was needed. It is ready for use.
    pub(crate) second: Option<Link>,
    /// The answer to the caller's question.
    pub(crate) answer: T,
}

/// Opens connections and tracks the server's guarantee across them.
pub(crate) struct Database {
    pub(crate) address: Address,
    pub(crate) options: Options,
    pub(crate) stats: Arc<Stats>,
    pub(crate) lookout: Lookout,
    pub(crate) continuity: Continuity,
    guarantee: Mutex<Guarantee>,
    /// Incremented to invalidate all existing connections.
    generation: AtomicU64,
    /// Set once a check has ruled out a pooler in transaction mode.
    direct: AtomicBool,
    /// See [`Self::doubt_primary`].
    doubted: Mutex<Option<Instant>>,
    /// Signalled when a connection notices a configuration reload.
    pub(crate) reconfigured: Notify,
}

impl Database {
    pub(crate) fn new(address: Address, options: Options) -> Self {
        Self {
            lookout: Lookout::new(&address),
            continuity: Continuity::new(options.deadline),
            address,
            options,
            stats: Arc::default(),
            guarantee: Mutex::default(),
            generation: AtomicU64::new(0),
            direct: AtomicBool::new(false),
            doubted: Mutex::default(),
            reconfigured: Notify::new(),
        }
    }

    /// A connection to the primary.
    pub(crate) async fn connect(&self, role: Role) -> SqlResult<Link> {
        let link = self.connect_and_ask(role, |_| ready(())).await?.link;
        if role == Role::Append {
            self.continuity.register(&link).await?;
        }
        Ok(link)
    }

    /// Connects, and sends the caller's `question` together with the last check. The question must
    /// limit its time.
    pub(crate) async fn connect_and_ask<T, F: Future<Output = T>>(
        &self,
        role: Role,
        question: impl FnOnce(Arc<Client>) -> F,
    ) -> SqlResult<Connected<T>> {
        // Taken before connecting, so that a link is not spared by an invalidation that happens
        // while it is opened.
        let generation = self.generation();
        let mut link = self.find(role).await?;
        link.generation = generation;

        let mut second = link.second.take().map(|second| *second);
        let answer = match &mut second {
            None => question(link.client()).await,
            Some(second) => {
                second.generation = generation;
                self.occupy(second, link.dialect).await?;
                let (kept, answer) = join(link.refuse_pooler(), question(link.client())).await;
                kept?;
                if link.dialect == Dialect::Postgres {
                    second.roll_back();
                }
                self.direct.store(true, Ordering::Relaxed);
                answer
            }
        };

        self.record_lifetime(&link)?;
        self.record_guarantee(&link.host, &link.guarantee);
        Ok(Connected { link, second, answer })
    }

    /// A link that is set up. While a pooler has not been ruled out, as at the start, it has a
    /// second one, and is chosen among all hosts.
    async fn find(&self, role: Role) -> SqlResult<Link> {
        let unsafe_no_fsync = self.options.unsafe_no_fsync;
        let is_direct = self.direct.load(Ordering::Relaxed);
        let purpose = if is_direct {
            Purpose::Journal { unsafe_no_fsync }
        } else {
            Purpose::JournalPair { unsafe_no_fsync }
        };

        let Self { address, lookout, continuity, .. } = self;
        let search = Search { address, lookout, continuity, purpose };
        let is_doubted = self.doubted.lock().is_some_and(|at| at.elapsed() < DOUBT_LASTS);
        if is_doubted && role == Role::Read {
            return search.among_all(WaitFor::All).await;
        }
        if !is_direct {
            return search.among_all(WaitFor::Reachable).await;
        }
        match self.spare().await {
            Some(spare) => Ok(spare),
            None => search.beginning_with_known().await,
        }
    }

    /// Notes that the server lacks entries, and may be a former primary (step 6 in `known.rs`). The
    /// next connection for reads must not simply go to the same host again.
    pub(crate) fn doubt_primary(&self) {
        *self.doubted.lock() = Some(Instant::now());
    }

    /// Sets up a spare connection, if there is one. If that fails, the others are closed too, and a
    /// new connection finds out why.
    async fn spare(&self) -> Option<Link> {
        let mut link = self.lookout.take_spare()?;
        let set_up = link.set_up(&self.address, self.options.unsafe_no_fsync);
        let is_ready = matches!(timeout(SPARE_TIMEOUT, set_up).await, Ok(Ok(())));
        let is_current = is_ready && self.lookout.refuse_former(&link).is_ok();
        if is_current && self.continuity.check(&mut link).await.is_ok() {
            return Some(link);
        }
        self.lookout.keep([]);
        None
    }

    /// Sets up `second` and opens a transaction on it, in one round trip. The first link is idle
    /// meanwhile, so a pooler in transaction mode gives its session to this one.
    async fn occupy(&self, second: &mut Link, dialect: Dialect) -> SqlResult<()> {
        let client = second.client();
        let set_up = second.set_up(&self.address, self.options.unsafe_no_fsync);

        // The settings are sent first. Inside the transaction they would end with it.
        let begin = async {
            if dialect == Dialect::Postgres { Link::begin(&client).await } else { Ok(()) }
        };
        match timeout(SETUP_TIMEOUT, join(set_up, begin)).await {
            Ok((Err(failure), _)) if failure == echo::foreign_answers() => Err(failure),
            Ok((_, Err(failure))) if failure.kind == FailureKind::Pooler => Err(failure),
            Ok((set_up, Err(failure))) if failure.kind == FailureKind::Ambiguous => {
                let refusal = self.refusal_of_transaction(second.position).await;
                Err(refusal.or(set_up.err()).unwrap_or(failure))
            }
            Ok((set_up, begun)) => set_up.and(begun),
            Err(_) => {
                let why = format!("a second connection is not ready within {SETUP_TIMEOUT:?}");
                Err(Failure::new(FailureKind::Unreachable, why))
            }
        }
    }

    /// Asks for a transaction with nothing else in flight. PgBouncer in statement mode closes the
    /// connection at `BEGIN`, and among other requests its reason can get lost.
    async fn refusal_of_transaction(&self, position: usize) -> Option<Failure> {
        let begin = async {
            let link = Link::open_host(&self.address, position, Purpose::Unchecked).await?;
            Link::begin(&link.client()).await
        };
        let failure = timeout(SETUP_TIMEOUT, begin).await.ok()?.err()?;
        (failure.kind == FailureKind::Pooler).then_some(failure)
    }

    /// Repeats `attempt` after transient failures, for up to [`Options::open_timeout`].
    pub(crate) async fn open_with_retry<T, F: Future<Output = SqlResult<T>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> SqlResult<T> {
        let began = Instant::now();
        let mut logged = String::new();
        loop {
            let failure = match attempt().await {
                Ok(opened) => return Ok(opened),
                Err(failure) => failure,
            };
            if !failure.is_transient() || began.elapsed() + PAUSE > self.options.open_timeout {
                return Err(failure);
            }
            if failure.text != logged {
                let address = &self.address;
                tracing::warn!(%address, why = %failure, "waiting for the journal's database");
                logged.clone_from(&failure.text);
            }
            sleep(PAUSE).await;
        }
    }

    /// Limits the time of the first writes, which create the tables or a log.
    pub(crate) async fn prepare(
        &self,
        writes: impl Future<Output = SqlResult<()>>,
    ) -> SqlResult<()> {
        let limit = self.options.open_timeout.max(self.options.deadline);
        timeout(limit, writes).await.map_err(|_| {
            let why = format!("no answer within {limit:?}; is a synchronous standby missing?");
            Failure::new(
                FailureKind::Unreachable,
                format!("the tables cannot be written to: {why}"),
            )
        })?
    }

    /// Notes the server's lifetime. No entry may go through `link` before.
    fn record_lifetime(&self, link: &Link) -> SqlResult<()> {
        self.continuity.accept(link, |found| {
            self.lookout.refuse_former(link)?;
            self.lookout.found(link.position, found, link.distance());
            Ok(())
        })
    }

    /// Asks for the lifetime of a link that was set up before the tables existed.
    pub(crate) async fn complete_lifetime(&self, link: &mut Link) -> SqlResult<()> {
        if link.dialect != Dialect::Postgres || link.lifetime.is_some() {
            return Ok(());
        }
        let found = timeout(self.options.deadline, lifetime::of(&link.client())).await;
        let late = |_| {
            Failure::new(FailureKind::Unreachable, "the server does not tell its timeline in time")
        };
        link.lifetime = found.map_err(late)??;
        self.record_lifetime(link)
    }

    /// Repeats the pooler check on the next connection if this failure suggests a pooler.
    pub(crate) fn note_failure(&self, failure: &Failure) {
        if failure.kind == FailureKind::Pooler {
            self.direct.store(false, Ordering::Relaxed);
        }
    }

    /// Notes what the server guarantees, and logs a change.
    fn record_guarantee(&self, host: &str, found: &Guarantee) {
        let before = std::mem::replace(&mut *self.guarantee.lock(), found.clone());
        if before == *found {
            return;
        }
        let guarantee = &found.description;
        if found.survives_a_machine() {
            tracing::info!(host, guarantee, "journal in a database");
        } else if before.survives_a_machine() {
            self.stats.weakened();
            tracing::error!(
                host,
                guarantee,
                "the database no longer keeps an acknowledged write on a second machine; \
                 durability=standby in the address stops writes then"
            );
        } else {
            tracing::warn!(host, guarantee, "journal in a database that one machine can lose");
        }
    }

    /// Rechecks the server's settings. If they are no longer safe, invalidates all existing
    /// connections.
    pub(crate) async fn recheck_settings(&self, link: &Link) -> SqlResult<()> {
        // The guarantee of a compatible database depends on no setting.
        if link.dialect != Dialect::Postgres {
            return Ok(());
        }

        let durability = self.address.durability;
        let found = inspect_server(&link.client(), self.options.unsafe_no_fsync, durability).await;
        if self.lookout.is_replaced(link) {
            return Ok(());
        }
        match found {
            Ok(server) => {
                self.record_guarantee(&link.host, &server.guarantee);
                hide_values(&link.client()).await;
            }
            Err(failure) => {
                if matches!(failure.kind, FailureKind::Unsafe | FailureKind::ReadOnly) {
                    tracing::error!(
                        host = link.host,
                        why = %failure,
                        "the journal's database has changed"
                    );
                    let description = failure.text.clone();
                    let now = Guarantee { level: Level::Nothing, description };
                    if std::mem::replace(&mut *self.guarantee.lock(), now).survives_a_machine() {
                        self.stats.weakened();
                    }
                    self.generation.fetch_add(1, Ordering::SeqCst);
                }
                return Err(failure);
            }
        }
        Ok(())
    }

    /// The round trip to the primary; 0 if it is not known.
    pub(crate) fn distance(&self) -> Duration {
        self.lookout.primary().map_or(Duration::ZERO, |primary| primary.distance)
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    pub(crate) fn guarantee(&self) -> Guarantee {
        self.guarantee.lock().clone()
    }
}

/// The maximum size of a body stored in its row; longer ones are written in parts first.
pub(crate) fn inline_limit(dialect: Dialect) -> usize {
    match dialect {
        Dialect::Postgres => 1 << 20,
        Dialect::Portable => 256 << 10,
    }
}

/// The checksum of a row's slot and content.
pub(crate) fn checksum(slot: u64, nonce: Nonce, kind: i64, body: &[u8]) -> u32 {
    let mut sum = crc32c::crc32c(&slot.to_le_bytes());
    sum = crc32c::crc32c_append(sum, &nonce.0.to_le_bytes());
    sum = crc32c::crc32c_append(sum, &kind.to_le_bytes());
    crc32c::crc32c_append(sum, body)
}
