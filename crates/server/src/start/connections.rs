//! The connections to the backends of journals that the stores of a host share.

use std::sync::Arc;

use config::backends::JournalAddress;
use config::{Config, JournalPlace};
use cosmos_journal::CosmosClient;
use object_journal::Prefix;
use parking_lot::Mutex;
use postgres_journal::Pool;
use tokio::sync::OnceCell;

use super::StartError;
use super::supplier::Buckets;

/// The way to one backend.
#[derive(Clone)]
pub(crate) enum Connected {
    /// The journal is a file, or opens connections of its own.
    None,
    Postgres(Pool),
    Cosmos(CosmosClient),
    Bucket(Prefix),
}

/// Connects to each backend when a store first needs it, so that one which is away holds up only
/// its own stores.
pub(crate) struct Connections {
    backends: Mutex<Vec<(JournalPlace, Arc<OnceCell<Connected>>)>>,
    pub(crate) buckets: Buckets,
}

impl Connections {
    pub(crate) fn new(buckets: Buckets) -> Self {
        Self { backends: Mutex::default(), buckets }
    }

    /// The way to the backend at `place`, which is tested the first time. That waits up to a minute
    /// for one that does not answer.
    pub(crate) async fn to(
        &self,
        place: &JournalPlace,
        config: &Config,
    ) -> Result<Connected, StartError> {
        self.cell(place).get_or_try_init(|| connect(place, config, &self.buckets)).await.cloned()
    }

    /// The way to the journal of the store that `config` describes.
    pub(crate) async fn of_store(&self, config: &Config) -> Result<Connected, StartError> {
        let token = &config.initial_cluster_token;
        let backend = JournalAddress::of(config).of_service(token);
        Ok(match self.to(backend.place(), config).await? {
            Connected::Bucket(prefix) => Connected::Bucket(prefix.join(token)),
            other => other,
        })
    }

    /// The connections to PostgreSQL at `place`, if they are open.
    pub(crate) fn pool(&self, place: &JournalPlace) -> Option<Pool> {
        match self.cell(place).get() {
            Some(Connected::Postgres(pool)) => Some(pool.clone()),
            _ => None,
        }
    }

    /// Lets go of the other backends. Their connections end with the last journal that uses them.
    pub(crate) fn keep_only(&self, places: &[&JournalPlace]) {
        self.backends.lock().retain(|(place, _)| places.contains(&place));
    }

    fn cell(&self, place: &JournalPlace) -> Arc<OnceCell<Connected>> {
        let mut backends = self.backends.lock();
        if let Some((_, cell)) = backends.iter().find(|(known, _)| known == place) {
            return Arc::clone(cell);
        }
        let cell = Arc::default();
        backends.push((place.clone(), Arc::clone(&cell)));
        cell
    }
}

impl Connected {
    /// Removes the journal of the store with the token `log`, with the objects beside it.
    pub(crate) async fn erase(&self, log: &str) -> Result<(), StartError> {
        let failed = |cause: String| StartError::Erase { what: "the journal".to_owned(), cause };
        match self {
            Self::None => Ok(()),
            Self::Postgres(pool) => pool.erase(log).await.map_err(|why| failed(why.to_string())),
            Self::Cosmos(client) => client.erase(log).await.map_err(|why| failed(why.to_string())),
            Self::Bucket(prefix) => {
                prefix.erase_journal().await.map_err(|why| failed(why.to_string()))
            }
        }
    }
}

async fn connect(
    place: &JournalPlace,
    config: &Config,
    buckets: &Buckets,
) -> Result<Connected, StartError> {
    Ok(match place {
        JournalPlace::File => Connected::None,
        JournalPlace::Postgres(address) => {
            let unsafe_no_fsync = config.flags.unsafe_no_fsync;
            let options = postgres_journal::Options { unsafe_no_fsync, ..Default::default() };
            let pool = Pool::open((**address).clone(), options).await;
            Connected::Postgres(pool.map_err(|why| StartError::of_journal(address, why))?)
        }
        JournalPlace::Cosmos(address) => {
            let opened = CosmosClient::open(address, &cosmos_journal::Options::default()).await;
            Connected::Cosmos(opened.map_err(|why| StartError::of_journal(address, why))?)
        }
        JournalPlace::Bucket(address) => {
            let failed = |why| StartError::of_journal(address, why);
            let prefix = buckets(address).map_err(failed)?;
            prefix.probe(object_journal::START_TIMEOUT).await.map_err(failed)?;
            Connected::Bucket(prefix)
        }
    })
}
