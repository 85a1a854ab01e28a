//! A host in a real process: its data directory, its sockets and its TLS.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use account::Presence;
use boxed::boxed;
use config::backends::Backends;
use config::{HostSettings, Url};
use futures::future::BoxFuture;
use offline::data_dir::DataDir;
use parking_lot::Mutex;
use server::announce::{Origin, VERSION};
use server::descriptors::connection_limit;
use server::hosted::{Site, StoreName};
use server::member::MemberError;
use server::serve::{Gate, Traffic};
use server::start::bind_listener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::context::Parts;
use crate::health::memory;
use crate::host::Host;
use crate::life::{Life, runner};
use crate::listeners::{ClientListener, Links, PeerPort};
use crate::recorder::Recorder;
use crate::service;

/// Of the descriptors that a single server has for connections, a third are for clients, because
/// each may need a second one for its link. A quarter are for incoming links. The rest are left for
/// the files of accounts and for the links of their members.
const CLIENTS_DIVISOR: usize = 3;
const LINKS_DIVISOR: usize = 4;
/// The part of a shutdown's ten seconds that the last addition to the service records gets.
const RECORD_TIMEOUT: Duration = Duration::from_millis(500);

/// A host that has its data directory and its sockets.
pub struct Running {
    settings: HostSettings,
    site: Arc<Site>,
    host: Host,
    listener: Arc<ClientListener>,
    links: Links,
    recorder: Arc<Recorder>,
    life: Arc<Life>,
    /// Those for clients. Taken by [`Running::run`].
    gates: Mutex<Vec<Gate>>,
    /// The data directory had a member of the catalogue before this start.
    has_run_before: bool,
    /// Known once the catalogue has the service's record.
    origin: watch::Sender<Option<Origin>>,
}

impl Running {
    /// Binds the listeners for clients and links, and opens the data directory and the journal's
    /// backend. Connections wait until [`Running::run`].
    ///
    /// # Errors
    /// If an address, a file or a setting cannot be used.
    #[boxed]
    pub async fn start(settings: HostSettings) -> Result<Self, MemberError> {
        let config = &settings.member;

        // A mistake in an address or a certificate must leave no data directory behind.
        let clients = connection_limit() / CLIENTS_DIVISOR;
        let sockets = config.listen_client_urls.iter().map(|listen| bind_listener(config, listen));
        let gates = Gate::of_each(sockets.collect::<Result<_, _>>()?, Traffic::All, clients);
        let incoming_links = connection_limit() / LINKS_DIVISOR;
        let peer_port = Arc::new(PeerPort::new(&settings, incoming_links));
        if config.journal.is_shared() {
            peer_port.bind()?;
        }
        let backends = settings.backends.as_deref().map(read_backends).transpose()?;
        let files = config.tls.as_ref().map(security::Credentials::open).transpose();
        let files = files.map_err(MemberError::refused)?;

        if settings.forgets_archive {
            DataDir::at(&config.data_dir).forget_archive().map_err(MemberError::refused)?;
        }
        let site =
            Arc::new(Site::open(config, &settings.service, backends.unwrap_or_default()).await?);
        // The service may have left the files that --journal still names.
        let is_shared = site.backends().is_shared(StoreName::Catalogue);
        if is_shared {
            peer_port.bind()?;
        }
        let links = Links::new(&config.flags.name).map_err(MemberError::refused)?;
        let host = Host::new(Parts {
            identity: identity(&settings),
            members: site.clone(),
            network: Arc::new(links.clone()),
            is_shared,
            is_encrypted: config.flags.encryption_config.is_some(),
            domain: settings.domain.clone(),
            memory_limit: site.memory_limit(),
            unload_after: settings.unload_after,
            access_timeout: settings.access_timeout,
            runs_followers: settings.warm_followers,
            incoming_links,
        });
        links.attach(&host);
        let life = Life::with_port(host.clone(), Arc::clone(&site), &settings, peer_port);
        let listener = ClientListener::new(host.clone(), &settings, files, clients);

        Ok(Self {
            listener: Arc::new(listener.map_err(MemberError::refused)?),
            has_run_before: site.local_stores().contains(&StoreName::Catalogue),
            recorder: Arc::new(Recorder::new(host.clone(), Arc::clone(&site))),
            gates: Mutex::new(gates),
            origin: watch::Sender::new(None),
            settings,
            site,
            host,
            links,
            life: Arc::new(life),
        })
    }

    /// Serves until `stop` completes, and then as [`Host::run`]. Call it once.
    /// `release_freed_memory` is the allocator's, and is called while the host is near its limit.
    ///
    /// # Errors
    /// Those of [`Host::run`], or the catalogue is of a newer release.
    pub async fn run(
        &self,
        stop: impl Future<Output = &'static str> + Send,
        release_freed_memory: fn(),
    ) -> Result<&'static str, MemberError> {
        self.run_until(Box::pin(stop), release_freed_memory).await
    }

    #[boxed]
    async fn run_until(
        &self,
        stop: BoxFuture<'_, &'static str>,
        release_freed_memory: fn(),
    ) -> Result<&'static str, MemberError> {
        let gates = std::mem::take(&mut *self.gates.lock());

        // Other hosts probe this one as soon as it has registered, and need its links until its
        // last account has moved.
        let mut background = JoinSet::new();
        background.spawn(Arc::clone(&self.listener).follow_catalogue());
        let (port, links, host) =
            (Arc::clone(&self.life.peer_port), self.links.clone(), self.host.clone());
        background.spawn(async move { port.serve(&links, &host).await });
        let pool = self.host.memory().clone();
        let host = self.host.clone();
        match self.site.memory_limit() {
            Some(limit) => background.spawn(memory::run(pool, limit, release_freed_memory)),
            None => background.spawn(async move {
                host.context().shared().await;
                memory::follow_machine(pool).await;
            }),
        };

        let mut refusal = None;
        let stop = async {
            // When either completes, the listeners for clients close. New connections then go to
            // the other hosts, while this one hands over its accounts.
            let reason = tokio::select! {
                biased;
                reason = stop => reason,
                why = self.serve_clients(gates) => {
                    refusal = Some(why);
                    "the catalogue cannot be used"
                }
            };
            if refusal.is_none() {
                drop(timeout(RECORD_TIMEOUT, self.recorder.write()).await);
            }
            reason
        };
        let reason = tokio::select! {
            biased;
            ended = self.host.run(stop) => ended?,
            never = runner::run(&self.life) => match never {},
        };
        refusal.map_or(Ok(reason), |why| Err(MemberError::refused(why)))
    }

    /// Accepts clients once the host is ready. Completes only with the reason why it cannot go on.
    async fn serve_clients(&self, gates: Vec<Gate>) -> String {
        let catalogue = self.host.catalogue();
        let origin = match service::establish(catalogue).await {
            Ok(true) => Origin::Created,
            Ok(false) if self.has_run_before => Origin::Resumed,
            Ok(false) => Origin::Joined,
            Err(why) => return why,
        };
        self.host.ready().await;

        let mut acceptors = JoinSet::new();
        for gate in gates {
            acceptors.spawn(Arc::clone(&self.listener).accept(gate));
        }
        self.origin.send_replace(Some(origin));
        tokio::select! {
            biased;
            why = service::outgrown(catalogue) => why,
            never = self.recorder.run() => match never {},
        }
    }

    /// Waits until the host has registered, knows the service's CA and accepts clients. Returns
    /// whether it has created the service.
    pub async fn ready(&self) -> Origin {
        let mut origin = self.origin.subscribe();
        let known = origin.wait_for(Option::is_some).await.ok().and_then(|origin| *origin);
        known.expect("this value has the sender")
    }

    /// The host.
    #[must_use]
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// What it does to its accounts.
    #[must_use]
    pub fn life(&self) -> &Arc<Life> {
        &self.life
    }

    /// What keeps the service records of its accounts.
    #[must_use]
    pub fn recorder(&self) -> &Arc<Recorder> {
        &self.recorder
    }

    /// What its members share.
    #[must_use]
    pub fn site(&self) -> &Arc<Site> {
        &self.site
    }

    /// The settings that it was started with.
    #[must_use]
    pub fn settings(&self) -> &HostSettings {
        &self.settings
    }

    /// The CA that clients must trust, in PEM. `None` before [`Running::ready`], and with
    /// `--cert-file`, whose CA the host does not know.
    #[must_use]
    pub fn server_ca(&self) -> Option<String> {
        if self.settings.member.tls.is_some() {
            return None;
        }
        let contents = self.host.catalogue().contents();
        Some(contents.service.as_ref()?.trusted())
    }
}

fn read_backends(path: &Path) -> Result<Backends, MemberError> {
    let refused =
        |why: &dyn Display| MemberError::refused(format!("--backends {}: {why}", path.display()));
    let text = text::read(path).map_err(|error| refused(&error.cause))?;
    Backends::parse(&text).map_err(|why| refused(&why))
}

fn identity(settings: &HostSettings) -> account::Host {
    let config = &settings.member;
    let peer_url = config.initial_advertise_peer_urls.first().map(Url::to_string);
    account::Host {
        name: config.flags.name.clone(),
        peer_url: peer_url.unwrap_or_default(),
        client_urls: config.flags.advertise_client_urls.iter().map(Url::to_string).collect(),
        region: config.region.clone(),
        version: VERSION.to_owned(),
        commit: config::commit().map(str::to_owned),
        process: rand::random(),
        presence: Presence::Up,
        is_drained: false,
        is_observer: config.is_observer,
        detour_ms: None,
        ailment: None,
        backends: BTreeMap::new(),
    }
}
