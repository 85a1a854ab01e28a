//! Opens, validates and drives one connection. Statements are never cancelled: dropping a link
//! closes its socket and lets the server finish them.
//!
//! Cancelling would not undo a commit that waits for the standbys. PostgreSQL would end the wait,
//! make the row visible, and report success with a warning.

use std::future::Future;
use std::net::IpAddr;
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use address::postgres::{Address, ChannelBinding, Durability, Host, SslMode};
use futures::FutureExt;
use futures::future::{BoxFuture, ready, try_join};
use futures::stream::{FuturesUnordered, StreamExt};
use rand::seq::SliceRandom;
use tokio::task::JoinHandle;
use tokio_postgres::tls::NoTls;
use tokio_postgres::{Client, Config};

use crate::barrier::Identity;
use crate::echo;
use crate::failure::{Failure, FailureKind, POOLER};
use crate::guarantee::{Dialect, Guarantee, inspect_server};
use crate::lifetime::{self, Lifetime};
use crate::password::PasswordEnvironment;
pub(crate) use crate::query::SqlResult;
use crate::query::{Value, change, launch};
use crate::schema;
use crate::session::{LastEntry, Session, Settled};
use crate::statement::Statement;
use crate::statements as sql;
use crate::tls::Tls;
use crate::unasked::{Unasked, drive};

/// How long a new connection may take to be ready once its host has answered.
pub(crate) const SETUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay before the next host or address is tried in parallel.
pub(crate) const ATTEMPT_DELAY: Duration = Duration::from_millis(500);

/// No session is opened while this many of Meridian's are hung. A session that waits for a
/// synchronous standby does not notice that its client is gone, so without a limit they would use
/// up the server's connections.
const MAX_STUCK_SESSIONS: u64 = 12;

/// The use of a new connection, which decides how it is validated.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// Refuses an unsafe server, and sets the session up.
    Journal { unsafe_no_fsync: bool },
    /// As `Journal`, and opens an unchecked [`Link::second`] to the same address meanwhile.
    JournalPair { unsafe_no_fsync: bool },
    /// Accepts any primary, and leaves the session as it is.
    Inspection,
    /// Accepts any server, and sends only the [`echo`]. [`Link::set_up`] can follow.
    Unchecked,
}

/// A connection to the primary, unless it is [unchecked](Purpose::Unchecked).
pub(crate) struct Link {
    client: Arc<Client>,
    pub(crate) unasked: Arc<Unasked>,
    /// The task that reads and writes the socket.
    driver: JoinHandle<()>,
    /// None where the server is not PostgreSQL itself.
    session: Option<Session>,
    pub(crate) dialect: Dialect,
    pub(crate) guarantee: Guarantee,
    /// The database's generation when it was made.
    pub(crate) generation: u64,
    /// Set for a connection of the journal to PostgreSQL itself.
    pub(crate) lifetime: Option<Lifetime>,
    /// A digest of the entries that the server was found to have, if its lifetime was a new one.
    pub(crate) checked: Option<u64>,
    pub(crate) host: String,
    /// The index of the host in the address.
    pub(crate) position: usize,
    /// See [`Purpose::JournalPair`].
    pub(crate) second: Option<Box<Link>>,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Link").field("host", &self.host).finish_non_exhaustive()
    }
}

impl Link {
    /// Ends the session in order. A drop only closes the socket, about which the server logs an
    /// error. This waits for every clone of [`Link::client`] to be dropped.
    pub(crate) async fn close(mut self) {
        // The driver sends `Terminate` and ends when the last handle of its client is gone.
        let driver = std::mem::replace(&mut self.driver, tokio::spawn(async {}));
        drop(self);
        drop(driver.await);
    }

    /// Connects to the first writable server among all hosts and their addresses. The error lists
    /// the failure of each.
    pub(crate) async fn open(address: &Address, purpose: Purpose) -> SqlResult<Self> {
        let attempt = |position: usize| async move {
            (address.hosts[position].to_string(), Self::open_host(address, position, purpose).await)
        };
        first_of(positions(address).into_iter().map(attempt)).await
    }

    /// Connects to the host at `position` in the address.
    pub(crate) async fn open_host(
        address: &Address,
        position: usize,
        purpose: Purpose,
    ) -> SqlResult<Self> {
        let host = &address.hosts[position];
        let mut link = match address.addresses[position] {
            Some(ip) => Self::ready(address, host, Some(ip), purpose).await?,
            None => Self::look_up(address, host, purpose).await?,
        };
        link.position = position;
        if let Some(second) = &mut link.second {
            second.position = position;
        }
        Ok(link)
    }

    /// Tries all addresses of a host's name.
    async fn look_up(address: &Address, host: &Host, purpose: Purpose) -> SqlResult<Self> {
        if host.name.starts_with('/') || host.name.parse::<IpAddr>().is_ok() {
            return Self::ready(address, host, None, purpose).await;
        }
        let found = dns::resolve(&host.name, host.port);
        let unknown = |why: String| {
            let why = format!("its name cannot be resolved ({why}): check the host's name");
            Failure::new(FailureKind::Unreachable, why)
        };
        let found = tokio::time::timeout(address.timeouts.connect, found)
            .await
            .map_err(|_| unknown("no answer in time".into()))?
            .map_err(|error| unknown(error.to_string()))?;
        let mut addresses: Vec<IpAddr> = Vec::new();
        for found in found {
            if !addresses.contains(&found.ip()) {
                addresses.push(found.ip());
            }
        }
        Self::any_of(address, host, addresses, purpose).await
    }

    async fn any_of(
        address: &Address,
        host: &Host,
        mut addresses: Vec<IpAddr>,
        purpose: Purpose,
    ) -> SqlResult<Self> {
        if let [ip] = addresses[..] {
            return Self::ready(address, host, Some(ip), purpose).await;
        }
        if address.shuffled {
            addresses.shuffle(&mut rand::rng());
        }
        first_of(addresses.into_iter().map(|ip| async move {
            (ip.to_string(), Self::ready(address, host, Some(ip), purpose).await)
        }))
        .await
    }

    async fn ready(
        address: &Address,
        host: &Host,
        ip: Option<IpAddr>,
        purpose: Purpose,
    ) -> SqlResult<Self> {
        let limit = address.timeouts.connect.saturating_add(SETUP_TIMEOUT);
        let opening = tokio::time::timeout(limit, Box::pin(Self::to(address, host, ip, purpose)));
        let late = || {
            let why = format!(
                "not ready within {limit:?}: check that PostgreSQL listens on this port, and is \
                 not overloaded"
            );
            Failure::new(FailureKind::Unreachable, why)
        };
        opening.await.unwrap_or_else(|_| Err(late()))
    }

    async fn to(
        address: &Address,
        host: &Host,
        ip: Option<IpAddr>,
        purpose: Purpose,
    ) -> SqlResult<Self> {
        let first = async {
            let mut link = Self::dial(address, host, ip).await?;
            match purpose {
                Purpose::Journal { unsafe_no_fsync } | Purpose::JournalPair { unsafe_no_fsync } => {
                    link.set_up(address, unsafe_no_fsync).await?;
                }
                Purpose::Inspection => {
                    echo::check(&link.client).await?;
                    let server = inspect_server(&link.client, true, Durability::Detect).await?;
                    link.dialect = server.dialect;
                }
                Purpose::Unchecked => echo::check(&link.client).await?,
            }
            SqlResult::Ok(link)
        };
        if !matches!(purpose, Purpose::JournalPair { .. }) {
            return first.await;
        }

        // A failure of the first says more, so that of the second waits for it.
        let (mut link, second) = try_join(first, Self::dial(address, host, ip).map(Ok)).await?;
        link.second = Some(Box::new(second?));
        Ok(link)
    }

    async fn dial(address: &Address, host: &Host, ip: Option<IpAddr>) -> SqlResult<Self> {
        let config = configure(address, host, ip)?;
        let unasked = Arc::default();
        let (client, driver) = connect(address, host, config, &unasked).await?;
        Ok(Self {
            client: Arc::new(client),
            unasked,
            driver,
            session: None,
            dialect: Dialect::Portable,
            guarantee: Guarantee::default(),
            generation: 0,
            lifetime: None,
            checked: None,
            host: host.to_string(),
            position: 0,
            second: None,
        })
    }

    /// Refuses an unsafe server, and sets the session up, in one round trip: all statements are
    /// sent at the first poll.
    pub(crate) async fn set_up(
        &mut self,
        address: &Address,
        unsafe_no_fsync: bool,
    ) -> SqlResult<()> {
        // The inspection precedes the lifetime, so a server that passes as a primary has told its
        // timeline. The indexes are checked on every connection, because a restore creates them
        // last.
        let (distance, echoed, server, indexes, settled, lifetime) = futures::join!(
            self.ping(),
            echo::check(&self.client),
            inspect_server(&self.client, unsafe_no_fsync, address.durability),
            schema::check_indexes(&self.client),
            Settled::request(&self.client, &address.timeouts),
            lifetime::of(&self.client)
        );

        echoed?;
        let server = server?;
        if server.stuck >= MAX_STUCK_SESSIONS {
            let why = format!(
                "{} Meridian sessions are blocked, so no more are opened: is a synchronous standby \
                 missing?",
                server.stuck
            );
            return Err(Failure::new(FailureKind::Unreachable, why));
        }

        if server.dialect == Dialect::Postgres {
            indexes?;
            self.session = Some(Session::new(settled?, &server, address.durability, distance?)?);
            self.lifetime = lifetime?;
        }
        self.dialect = server.dialect;
        self.guarantee = server.guarantee;
        Ok(())
    }

    /// Sends the message `Sync` now, which the server answers without any work, and times it.
    pub(crate) fn ping(&self) -> BoxFuture<'static, SqlResult<Duration>> {
        let client = self.client();
        let session = self.session.clone();
        launch(async move {
            let sent = Instant::now();
            client.check_connection().await?;
            let took = sent.elapsed();
            if let Some(session) = session {
                session.note_answer(took);
            }
            Ok(took)
        })
    }

    /// The quickest answer of the server; 0 where it is not PostgreSQL itself.
    pub(crate) fn distance(&self) -> Duration {
        self.session.as_ref().map_or(Duration::ZERO, Session::distance)
    }

    /// True if round trips cost more than the server's work.
    pub(crate) fn is_far(&self) -> bool {
        self.session.as_ref().is_some_and(Session::is_far)
    }

    /// Opens a transaction, at the first poll.
    pub(crate) async fn begin(client: &Client) -> SqlResult<()> {
        client.batch_execute("BEGIN").await.map_err(|error| match error.as_db_error() {
            // A real server accepts `BEGIN`.
            Some(_) => Failure::new(FailureKind::Pooler, POOLER),
            None => error.into(),
        })
    }

    /// Ends a transaction before any later statement, without waiting. It fails only together with
    /// the connection.
    pub(crate) fn roll_back(&self) {
        let client = self.client();
        drop(launch(async move { client.batch_execute("ROLLBACK").await }));
    }

    /// Refuses a pooler that does not keep a session together. While another link has a transaction
    /// open, such a pooler has to run our statement in another session than before.
    pub(crate) async fn refuse_pooler(&self) -> SqlResult<()> {
        let Some(session) = &self.session else { return Ok(()) };
        let kept = tokio::time::timeout(SETUP_TIMEOUT, session.check_identity(&self.client)).await;
        kept.unwrap_or_else(|_| {
            let why = "a second session is not served while another one has a transaction open: a \
                       pooler must give each member at least four connections";
            Err(Failure::new(FailureKind::Pooler, why))
        })
    }

    /// The statement that appends, for [`Self::append`].
    pub(crate) fn append_statement(&self) -> Statement {
        match &self.session {
            Some(session) => sql::append_in_session(&session.identity.0),
            None => sql::APPEND.statement(),
        }
    }

    /// Sends an append now. The future yields the number of created rows once they are as durable
    /// as the operator requires.
    pub(crate) fn append<const N: usize>(
        &self,
        statement: &Statement,
        values: [Value; N],
    ) -> BoxFuture<'static, SqlResult<u64>> {
        self.confirm(change(self.client(), statement, values))
    }

    /// Yields the result of an append that has just been sent, once it is as durable as the
    /// operator requires.
    pub(crate) fn confirm<T: Send + 'static>(
        &self,
        appended: BoxFuture<'static, SqlResult<T>>,
    ) -> BoxFuture<'static, SqlResult<T>> {
        let Some(session) = &self.session else { return appended };

        // The check is sent right behind the append, so it costs no round trip of its own.
        let kept = session.confirm_standby(&self.client);
        async move {
            let rows = appended.await?;
            kept.await?;
            Ok(rows)
        }
        .boxed()
    }

    /// Sends a barrier now. When it comes back, everything that was asked on this link before is as
    /// durable as an acknowledged write, and was answered by a server that could still commit. A
    /// compatible database needs none, because its plain reads are linearizable.
    pub(crate) fn barrier(&self) -> BoxFuture<'static, SqlResult<()>> {
        match &self.session {
            Some(session) => session.barrier(&self.client),
            None => ready(Ok(())).boxed(),
        }
    }

    /// The statement for [`Self::last_entry`], where there is one.
    pub(crate) fn last_statement(&self) -> Option<Statement> {
        self.session.as_ref().map(|_| sql::LAST.statement())
    }

    /// See [`Session::last_entry`].
    pub(crate) async fn last_entry(
        &self,
        last: Option<&Statement>,
        log: Value,
    ) -> SqlResult<Option<LastEntry>> {
        match self.session.as_ref().zip(last) {
            Some((session, last)) => session.last_entry(&self.client, last, log).await,
            None => Ok(None),
        }
    }

    /// Returns true if a barrier has noticed a configuration reload since the last call.
    pub(crate) fn is_reconfigured(&self) -> bool {
        self.session.as_ref().is_some_and(Session::take_reconfigured)
    }

    /// See [`Session::had_barrier_within`].
    pub(crate) fn had_barrier_within(&self, time: Duration) -> bool {
        self.session.as_ref().is_some_and(|session| session.had_barrier_within(time))
    }

    /// See [`Session::is_configured_at`].
    pub(crate) fn is_configured_at(&self, time: &str) -> bool {
        self.session.as_ref().is_some_and(|session| session.is_configured_at(time))
    }

    /// True for PostgreSQL itself, unless a managed service runs it.
    pub(crate) fn has_own_disk(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.has_own_disk)
    }

    /// `None` where the server is not PostgreSQL itself.
    pub(crate) fn session_identity(&self) -> Option<&Identity> {
        self.session.as_ref().map(|session| &session.identity)
    }

    /// The value of `meridian.session`; empty where the server is not PostgreSQL itself.
    pub(crate) fn identity(&self) -> Value {
        let identity = self.session.as_ref().map(|session| Arc::clone(&session.identity.0));
        Value::Text(identity.unwrap_or_default())
    }

    pub(crate) fn client(&self) -> Arc<Client> {
        Arc::clone(&self.client)
    }

    /// The number of durability warnings so far. A result is valid only if this did not change
    /// during the statement.
    pub(crate) fn warnings(&self) -> u64 {
        self.unasked.warnings()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }
}

/// Connects and authenticates. Returns the client and the task that drives its connection.
///
/// As in libpq, `sslmode=prefer` tries again without TLS if the handshake or the authentication
/// over TLS fails, because `pg_hba.conf` may admit the role only with `hostnossl`.
async fn connect(
    address: &Address,
    host: &Host,
    mut config: Config,
    unasked: &Arc<Unasked>,
) -> SqlResult<(Client, JoinHandle<()>)> {
    let mut with_tls = None;
    if !host.name.starts_with('/') && address.ssl.mode != SslMode::Disable {
        let tls = Tls::read(&address.ssl).map_err(|why| Failure::new(FailureKind::Local, why))?;
        let error = match config.connect(tls.clone()).await {
            Ok((client, connection)) => {
                return Ok((client, tokio::spawn(drive(connection, Arc::clone(unasked)))));
            }
            Err(error) => error,
        };

        let may_omit_tls =
            address.ssl.mode == SslMode::Prefer && address.binding != ChannelBinding::Require;
        if !(may_omit_tls && tls.was_offered() && may_depend_on_tls(&error)) {
            return Err(unreachable(error));
        }
        with_tls = Some(unreachable(error));
        config.ssl_mode(tokio_postgres::config::SslMode::Disable);
    }

    let (client, connection) = match (config.connect(NoTls).await.map_err(unreachable), with_tls) {
        (Err(plain), Some(with_tls)) => return Err(both_failed(with_tls, plain)),
        (Ok(connected), Some(with_tls)) => {
            static WARNED: Once = Once::new();
            WARNED.call_once(|| {
                let why = with_tls.text;
                tracing::warn!(%host, why, "connected to the database without TLS \
                                            (sslmode=prefer)");
            });
            connected
        }
        (connected, None) => connected?,
    };
    Ok((client, tokio::spawn(drive(connection, Arc::clone(unasked)))))
}

/// True for a failed handshake and a refused authentication (class 28), false for example for a
/// missing database.
fn may_depend_on_tls(error: &tokio_postgres::Error) -> bool {
    match error.code() {
        Some(state) => state.code().starts_with("28"),
        // The library does not expose the kind of its own errors.
        None => error.to_string().contains("TLS handshake"),
    }
}

/// Names both failures. The class is that of the attempt which `pg_hba.conf` let pass.
fn both_failed(with_tls: Failure, plain: Failure) -> Failure {
    if with_tls == plain {
        return plain;
    }
    let kind = if plain.kind == FailureKind::Rights { with_tls.kind } else { plain.kind };
    let too_many_connections = with_tls.too_many_connections || plain.too_many_connections;
    Failure { kind, text: format!("{with_tls}; and without TLS: {plain}"), too_many_connections }
}

/// The indexes of the hosts, in the order in which they are tried.
pub(crate) fn positions(address: &Address) -> Vec<usize> {
    let mut positions: Vec<_> = (0..address.hosts.len()).collect();
    if address.shuffled {
        positions.shuffle(&mut rand::rng());
    }
    positions
}

/// Returns the first success of staggered attempts. The next starts when one fails or is slow.
pub(crate) async fn first_of<T, F: Future<Output = (String, SqlResult<T>)>>(
    mut attempts: impl ExactSizeIterator<Item = F>,
) -> SqlResult<T> {
    let mut failures = Vec::new();
    let mut running = FuturesUnordered::new();
    loop {
        running.extend(attempts.next());
        let more = attempts.len() > 0;
        tokio::select! {
            ended = running.next() => match ended {
                Some((_, Ok(success))) => return Ok(success),
                Some((name, Err(failure))) => failures.push((name, failure)),
                None => return Err(all_failed(&failures)),
            },
            () = tokio::time::sleep(ATTEMPT_DELAY), if more => {}
        }
    }
}

/// Lists the failure of each named attempt. A permanent error takes precedence over transient ones.
pub(crate) fn all_failed(failures: &[(String, Failure)]) -> Failure {
    let permanent = failures.iter().rfind(|(_, failure)| !failure.is_transient());
    let decisive = permanent.or(failures.first());
    let kind = decisive.map_or(FailureKind::Unreachable, |(_, failure)| failure.kind);
    let reasons: Vec<_> = failures.iter().map(|(name, why)| format!("{name}: {why}")).collect();
    let too_many_connections = failures.iter().any(|(_, failure)| failure.too_many_connections);
    Failure { kind, text: reasons.join("; "), too_many_connections }
}

/// Adds a remedy to a connection error. Matches only texts of client libraries, which are never
/// localised.
fn unreachable(error: tokio_postgres::Error) -> Failure {
    let refused = std::error::Error::source(&error)
        .and_then(|source| source.downcast_ref::<std::io::Error>())
        .is_some_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused);
    let failure = Failure::from(error);
    if !matches!(failure.kind, FailureKind::Ambiguous | FailureKind::Failed) {
        return failure;
    }
    let text = failure.text;
    let says = |words: &str| text.contains(words);
    let (kind, advice) = if says("password missing") {
        let why = "the server asks for a password and there is none: use password_file=FILE, \
                   passfile=FILE, ~/.pgpass or PGPASSWORD; a passfile that others can access is \
                   ignored until you chmod 0600 it";
        return Failure::new(FailureKind::Password, why);
    } else if says("does not support TLS") {
        (FailureKind::Local, ": set ssl=on on the server, or sslmode=prefer in the address")
    } else if says("certificate") {
        (FailureKind::Local, "")
    } else if refused {
        let why = ": nothing listens there; check the port, and listen_addresses of the server";
        (FailureKind::Unreachable, why)
    } else if says("unexpected message") || says("parsing response") || says("bytes remaining") {
        (FailureKind::Unreachable, ": the server is not PostgreSQL; check the port")
    } else {
        (FailureKind::Unreachable, "")
    };
    Failure::new(kind, format!("{text}{advice}"))
}

fn configure(address: &Address, host: &Host, ip: Option<IpAddr>) -> SqlResult<Config> {
    let password = PasswordEnvironment::of_process()
        .find(&address.passwords, host, &address.database, &address.user)
        .map_err(|why| Failure::new(FailureKind::Local, why))?;
    let mut config = Config::new();
    config
        .host(&host.name)
        .port(host.port)
        .user(&address.user)
        .dbname(&address.database)
        .application_name(&address.application)
        .ssl_mode(match address.ssl.mode {
            SslMode::Disable => tokio_postgres::config::SslMode::Disable,
            SslMode::Prefer if !host.name.starts_with('/') => {
                tokio_postgres::config::SslMode::Prefer
            }
            _ if host.name.starts_with('/') => tokio_postgres::config::SslMode::Disable,
            _ => tokio_postgres::config::SslMode::Require,
        })
        .channel_binding(match address.binding {
            ChannelBinding::Disable => tokio_postgres::config::ChannelBinding::Disable,
            ChannelBinding::Prefer => tokio_postgres::config::ChannelBinding::Prefer,
            ChannelBinding::Require => tokio_postgres::config::ChannelBinding::Require,
        })
        .connect_timeout(address.timeouts.connect)
        .tcp_user_timeout(address.timeouts.user)
        .keepalives(address.timeouts.keepalives)
        .keepalives_idle(address.timeouts.idle)
        .keepalives_interval(address.timeouts.interval)
        .keepalives_retries(address.timeouts.count);
    if let Some(ip) = ip {
        config.hostaddr(ip);
    }
    if let Some(password) = password {
        config.password(password);
    }
    if let Some(options) = &address.options {
        config.options(options);
    }
    Ok(config)
}

#[cfg(test)]
#[path = "link_tests.rs"]
mod tests;
