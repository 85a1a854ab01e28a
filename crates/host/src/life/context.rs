//! What all parts of an account's life share on one host.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, Contents, Name};
use config::Config;
use diagnosis::Cached;
use futures::future::BoxFuture;
use server::hosted::Site;
use tokio::time::timeout;

use super::agenda::Agenda;
use super::error::LifeError;
use super::jobs::{Jobs, Progress, Reports};
use super::obstacles::Obstacles;
use crate::host::Host;
use crate::listeners::PeerPort;
use crate::running::Running;

/// How long a request waits for a host that is starting, and for the catalogue's journal.
pub const CATALOGUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The hosts of the service, as one of them asks the others. They answer through their admin API.
pub trait Hosts: Sync {
    /// What each host that is not down does to `account`, this one included, by the host's name.
    /// `None` for one that has not answered.
    fn progress<'a>(
        &'a self,
        account: &'a Name,
    ) -> BoxFuture<'a, BTreeMap<String, Option<Progress>>>;
}

/// A host, with the tables of what it does to its accounts. A process has one.
pub struct Life {
    pub(super) host: Host,
    pub(super) site: Arc<Site>,
    /// The template of the host's members.
    pub(super) config: Config,
    /// The rollbacks, branches and restores that this host is doing.
    pub jobs: Jobs,
    /// What holds up its erasures.
    pub obstacles: Obstacles,
    /// The records of the accounts whose stores the last search has not found.
    pub(super) missing: Cached<Vec<Arc<Account>>>,
    /// What its accounts need, and what was left unfinished in them.
    pub agenda: Agenda,
    /// The moves between backends that this host is making, or has failed at.
    pub moves: Reports,
    pub(super) peer_port: Arc<PeerPort>,
    /// The host's `--unload-after`.
    pub(super) unload_after: Duration,
}

impl Life {
    /// Begins with empty tables, and starts nothing.
    #[must_use]
    pub fn new(running: &Running) -> Self {
        Self {
            host: running.host().clone(),
            site: Arc::clone(running.site()),
            config: running.settings().member.clone(),
            jobs: Jobs::default(),
            obstacles: Obstacles::default(),
            missing: Cached::default(),
            agenda: Agenda::default(),
            moves: Reports::default(),
            peer_port: Arc::clone(&running.peer_port),
            unload_after: running.settings().unload_after,
        }
    }

    /// The catalogue with every change that was made before this call, through any host.
    pub async fn fresh(&self) -> Result<Arc<Contents>, LifeError> {
        self.fresh_within(CATALOGUE_TIMEOUT).await
    }

    /// Like [`Self::fresh`], with another limit on each of its two waits.
    pub async fn fresh_within(&self, limit: Duration) -> Result<Arc<Contents>, LifeError> {
        let name = self.host.name();
        if timeout(limit, self.host.ready()).await.is_err() {
            return Err(LifeError::unavailable(format!(
                "the host {name} is still starting: try again, or see in its log what it waits for"
            )));
        }
        match timeout(limit, self.host.catalogue().fresh()).await {
            Ok(contents) => Ok(contents?),
            Err(_) => Err(LifeError::unavailable(format!(
                "the host {name} could not read the catalogue within {limit:?}: check that it \
                 reaches its --journal"
            ))),
        }
    }
}
