//! The log of a trial, on each kind of backend.

use std::sync::Arc;
use std::time::Duration;

use config::JournalPlace;
use cosmos_journal::{Charges, CosmosClient, Purpose};
use journal::{FailureSignal, Journal, Objects, Writers};
use object_journal::{Operation, Prefix};
use postgres_journal::{Pool, PostgresJournal};
use tokio::time::timeout;

/// The clients that race. Each is what one member would have.
const CLIENTS: usize = 3;

/// Somebody is waiting for the result, so an absent server is reported soon.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
const RIGHTS_TIMEOUT: Duration = Duration::from_secs(30);

/// A journal with its objects.
pub(super) trait Client: Journal + Objects {}

impl<T: Journal + Objects> Client for T {}

/// Reads what the first client has been charged so far, by unit.
type Meter = Box<dyn Fn() -> Vec<(&'static str, f64)> + Send + Sync>;

/// Clients of the scratch log.
pub(super) struct Clients {
    pub(super) all: Vec<Arc<dyn Client>>,
    /// What the backend says that an acknowledged write survives.
    pub(super) guarantee: Option<String>,
    pub(super) meter: Meter,
}

enum Backend {
    Postgres(Box<postgres_journal::Address>, Pool),
    Cosmos(CosmosClient),
    Bucket(Prefix),
}

/// A backend that answers, and a name that no store has there.
pub(super) struct Scratch {
    pub(super) log: String,
    backend: Backend,
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

fn postgres_options(log: &str) -> postgres_journal::Options {
    postgres_journal::Options {
        log: log.to_owned(),
        open_timeout: OPEN_TIMEOUT,
        ..postgres_journal::Options::default()
    }
}

impl Scratch {
    pub(super) async fn connect(place: &JournalPlace) -> Result<Self, String> {
        let log = format!("meridian-trial-{:016x}", rand::random::<u64>());
        let backend = match place {
            JournalPlace::File => return Err("a file journal has no address to try".to_owned()),
            JournalPlace::Postgres(address) => {
                let pool = Pool::open((**address).clone(), postgres_options(&log)).await;
                Backend::Postgres(address.clone(), pool.map_err(text)?)
            }
            JournalPlace::Cosmos(address) => {
                let options =
                    cosmos_journal::Options { open_timeout: OPEN_TIMEOUT, ..Default::default() };
                Backend::Cosmos(CosmosClient::open(address, &options).await.map_err(text)?)
            }
            JournalPlace::Bucket(address) => {
                let prefix = Prefix::open(address).map_err(text)?.join(&log);
                prefix.probe(OPEN_TIMEOUT).await.map_err(text)?;
                Backend::Bucket(prefix)
            }
        };
        Ok(Self { log, backend })
    }

    pub(super) async fn clients(&self) -> Result<Clients, String> {
        let mut clients = Clients { all: Vec::new(), guarantee: None, meter: Box::new(Vec::new) };
        for _ in 0..CLIENTS {
            let client = self.open(&mut clients).await?;
            // No earlier release knows the trial's log, so its clients race as members do today.
            client.serve(Writers::HeedingHeads);
            clients.all.push(client);
        }
        Ok(clients)
    }

    /// Opens one more client, and notes what it knows about the backend.
    #[expect(clippy::cast_precision_loss, reason = "a few hundred requests")]
    async fn open(&self, clients: &mut Clients) -> Result<Arc<dyn Client>, String> {
        match &self.backend {
            Backend::Postgres(address, _) => {
                let journal =
                    PostgresJournal::open((**address).clone(), postgres_options(&self.log));
                let journal = journal.await.map_err(text)?;
                clients.guarantee = Some(journal.guarantee().to_string());
                Ok(Arc::new(journal))
            }
            Backend::Cosmos(client) => {
                let options =
                    cosmos_journal::Options { log: self.log.clone(), ..Default::default() };
                let journal = client.journal(options, Charges::OfAllLogs).await.map_err(text)?;
                let stats = journal.stats();
                let units = move || Purpose::ALL.iter().map(|purpose| stats.charge(*purpose)).sum();
                clients.meter = Box::new(move || vec![("RU", units())]);
                clients.guarantee = Some(journal.guarantee().to_string());
                Ok(Arc::new(journal))
            }
            Backend::Bucket(prefix) => {
                let journal = prefix.journal("", FailureSignal::default()).await.map_err(text)?;
                let journal = Arc::new(journal);
                if clients.all.is_empty() {
                    let metered = Arc::clone(&journal);
                    let requests = move |operation| metered.stats().requests(operation) as f64;
                    clients.meter = Box::new(move || {
                        vec![("PUT", requests(Operation::Put)), ("GET", requests(Operation::Get))]
                    });
                }
                Ok(journal)
            }
        }
    }

    /// What the rights that the role can do without and lacks will cost. `None` for a backend
    /// without such rights.
    pub(super) async fn rights(&self) -> Option<Result<String, String>> {
        let Backend::Postgres(address, _) = &self.backend else { return None };
        let missing = timeout(RIGHTS_TIMEOUT, postgres_journal::missing_rights(address)).await;
        Some(match missing {
            Ok(Ok(missing)) if missing.is_empty() => {
                Ok("the role has all optional rights".to_owned())
            }
            Ok(Ok(missing)) => Ok(Vec::from_iter(missing.iter().map(text)).join("; ")),
            Ok(Err(why)) => Err(text(why)),
            Err(_) => Err(format!("no answer within {RIGHTS_TIMEOUT:?}")),
        })
    }

    pub(super) async fn erase(&self) -> Result<(), String> {
        match &self.backend {
            Backend::Postgres(_, pool) => pool.erase(&self.log).await.map_err(text),
            Backend::Cosmos(client) => client.erase(&self.log).await.map_err(text),
            Backend::Bucket(prefix) => prefix.erase().await.map_err(text),
        }
    }
}
