//! What all handlers share: the host, and its view of the catalogue.

use std::sync::Arc;
use std::time::Duration;

use account::Contents;
use config::Config;
use host::life::{CATALOGUE_TIMEOUT, Life};
use host::{Host, Recorder};
use observe::process::Started;
use server::hosted::Site;
use tokio::io::DuplexStream;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::timeout;

use crate::certificates::HostCertificates;
use crate::error::ApiError;

/// How long a request waits for the catalogue if it can do with what the host knew before.
const LOOK_TIMEOUT: Duration = Duration::from_secs(3);

/// The state behind the API of one host.
pub(crate) struct Api {
    pub(crate) host: Host,
    pub(crate) site: Arc<Site>,
    /// The template of the host's members.
    pub(crate) config: Config,
    /// What this host does to its accounts.
    pub(crate) life: Arc<Life>,
    /// Has the service records.
    pub(crate) recorder: Arc<Recorder>,
    /// Examines the certificates of the API itself, and of the named backends.
    pub(crate) certificates: Arc<HostCertificates>,
    /// A permit for each byte that the requests in progress may hold.
    pub(crate) room: Arc<Semaphore>,
    /// Takes the server's end of a connection by which this host asks itself.
    pub(crate) own_connections: mpsc::Sender<DuplexStream>,
}

/// What stands behind the listeners, which are open before there is an [`Api`].
pub(crate) struct Backing {
    pub(crate) api: watch::Receiver<Option<Arc<Api>>>,
    pub(crate) started: Started,
}

impl Backing {
    /// `None` until the host has opened its data directory and its database.
    pub(crate) fn present(&self) -> Option<Arc<Api>> {
        self.api.borrow().clone()
    }

    /// Waits a while for that, because a script may have started the host in the line before.
    pub(crate) async fn wait(&self) -> Result<Arc<Api>, ApiError> {
        let mut api = self.api.clone();
        drop(timeout(CATALOGUE_TIMEOUT, api.wait_for(Option::is_some)).await);
        self.present().ok_or_else(|| {
            ApiError::unavailable(
                "this host is still waiting for its --journal, its archive or its keys: try again, \
                 or see in its log which. If it has missed a `meridian move`, it needs the new \
                 --journal",
            )
        })
    }
}

/// The catalogue, for a request that only looks.
pub(crate) struct Known {
    pub(crate) contents: Arc<Contents>,
    /// Says that `contents` may be out of date, and why.
    pub(crate) warning: Option<String>,
}

impl Api {
    /// The CA of the hosts' certificates, in PEM. `None` if they have the operator's own.
    pub(crate) fn server_ca(&self) -> Option<String> {
        if self.config.tls.is_some() {
            return None;
        }
        let contents = self.host.catalogue().contents();
        contents.service.as_ref().map(|service| service.trusted())
    }

    /// Refuses what a host of an earlier release would ignore, and drop from the catalogue.
    pub(crate) fn check_all_heed(&self, what: &str) -> Result<(), ApiError> {
        if self.host.admits_earlier_releases() { Err(unheeded(what)) } else { Ok(()) }
    }

    /// The catalogue with every change that was made before this call, through any host.
    pub(crate) async fn fresh(&self) -> Result<Arc<Contents>, ApiError> {
        Ok(self.life.fresh().await?)
    }

    /// Like [`Self::fresh`], but falls back on what this host saw last. An operator looks at the
    /// service most of all while its database is away.
    pub(crate) async fn known(&self) -> Result<Known, ApiError> {
        let has_read_it = self.host.catalogue().contents().hosts.contains_key(self.host.name());
        let limit = if has_read_it { LOOK_TIMEOUT } else { CATALOGUE_TIMEOUT };
        match self.life.fresh_within(limit).await {
            Ok(contents) => Ok(Known { contents, warning: None }),
            Err(error) if has_read_it => Ok(Known {
                contents: self.host.catalogue().contents(),
                warning: Some(format!("this may be out of date: {error}")),
            }),
            Err(error) => Err(error.into()),
        }
    }
}

/// The refusal of [`Api::check_all_heed`].
pub(crate) fn unheeded(what: &str) -> ApiError {
    ApiError::conflict(format!(
        "hosts of an earlier release can still join, and would not heed {what}: upgrade or forget \
         every host, and start none with --hold-level"
    ))
}
