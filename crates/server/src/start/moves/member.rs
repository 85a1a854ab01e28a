//! What every member does about a move: when the leader asks, and after the seal.

use std::sync::{Arc, Weak};
use std::time::Duration;

use backup::HeldJournal;
use backup::owner::Owner;
use basics::Backoff;
use config::{Config, JournalPlace};
use diagnosis::Examiner;
use engine::{Engine, StoreId};
use journal::Journal;
use observe::metrics::Metrics;
use parking_lot::Mutex;
use peers::{Dialer, KnownStore};
use services::Identity;
use tokio::sync::{mpsc, watch};

use super::backend::Backend;
use super::switch::Switch;
use super::{marks, record};
use crate::serve::Listener;
use crate::start::store::ConfirmedStore;
use crate::start::{MoveError, StartError, Tenancy, cluster, listen, store};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));

/// The storage of a member whose journal can move. The weak references let it close in time.
pub(in crate::start) struct Movable {
    pub(in crate::start) switch: Arc<Switch>,
    pub(in crate::start) config: Config,
    /// `None` for a single server.
    pub(in crate::start) tenancy: Option<Tenancy>,
    /// The identity that the store has had at the start.
    pub(in crate::start) store_id: Option<StoreId>,
    /// The journal as the engine has it, with encryption.
    pub(in crate::start) journal: Weak<dyn Journal>,
    /// Present if there is an archive.
    pub(in crate::start) held: Option<Weak<HeldJournal>>,
}

/// A running member, as far as a move concerns it.
pub(super) struct MovingMember {
    pub(super) storage: Movable,
    pub(super) engine: Engine,
    pub(super) identity: Identity,
    pub(super) metrics: Arc<Metrics>,
    pub(super) examiner: Arc<Examiner>,
    pub(super) dialer: Mutex<Dialer>,
    /// For the peer service of a member that has started on a file.
    pub(super) known: KnownStore,
    /// Takes the peer listeners. `None` once the member has them, and for a host's, which needs
    /// none.
    pub(super) listeners: Mutex<Option<mpsc::Sender<Listener>>>,
    /// The last journal to which everything has been adapted.
    pub(super) settled: watch::Sender<JournalPlace>,
}

impl MovingMember {
    /// This member's settings for the journal `place`.
    pub(super) fn config_for(&self, place: &JournalPlace) -> Result<Config, StartError> {
        record::with_journal(&self.storage.config, place.clone(), self.identity.cluster_id)
    }

    /// Follows the seal, or else opens the target that the leader has announced.
    pub(super) async fn take_part(&self) -> Result<(), StartError> {
        let switch = &self.storage.switch;
        if switch.follow_if_sealed().await? {
            return Ok(());
        }

        switch.prepare(None);
        let Some(address) = marks::read_text(&**switch, marks::NEXT).await? else { return Ok(()) };
        let target = switch.opener.open(&address).await?;

        // An address such as localhost can mean another database on each machine.
        let own = StoreId::of(&**switch).await?;
        let objects = target.objects().ok_or(MoveError::TargetNotShared)?;
        if StoreId::of(&**objects).await? != own {
            let place = &target.place;
            return Err(MoveError::TargetDiffers { place: place.to_string() }.into());
        }
        switch.prepare(Some(Arc::new(target)));
        Ok(())
    }

    /// Adapts the member to each journal that its switch goes on to. Never ends.
    pub(super) async fn adapt_to_moves(&self) {
        let mut changes = self.storage.switch.changes();
        changes.mark_changed();
        while changes.changed().await.is_ok() {
            let mut backoff = BACKOFF;
            loop {
                let Some(backend) = changes.borrow_and_update().clone() else { break };
                let Err(error) = self.adapt(&backend).await else { break };
                tracing::warn!(%error, "cannot complete the move of the journal; trying again");
                tokio::time::sleep(backoff.next_pause()).await;
            }
        }
    }

    async fn adapt(&self, backend: &Backend) -> Result<(), StartError> {
        let previous = self.settled.borrow().clone();
        let has_moved = previous != backend.place;
        if has_moved {
            self.metrics.journal.set(backend.opened.shared.clone());
            let config = self.config_for(&backend.place)?;
            if backend.place.is_shared() && self.engine.is_standalone() {
                self.found_cluster(&config).await?;
            }

            // A standalone member would serve stale reads beside a second one, so others are let in
            // only now. The record follows, because a start obeys it without looking at the seal.
            backend.release().await?;
            let cluster_id = self.identity.cluster_id;
            record::note_move(&config.data_dir, cluster_id, &previous, &backend.address)?;
            let data_dir = self.storage.switch.opener.data_dir();
            if let (Some(objects), false) = (backend.objects(), previous.is_shared())
                && let Some(id) = StoreId::of(&**objects).await?
            {
                let owner = Owner::known_to(&**objects).await;
                let owner = owner.map_err(StartError::part)?;
                store::note(&config, &data_dir, id, owner.as_ref().map(Owner::to_word));
            }
            data_dir.adapt_to_moves()?;

            // The diagnosis of an account is for its tenant, and looks at nothing of the host.
            if self.storage.tenancy.is_none_or(|tenancy| !tenancy.is_account) {
                let dialer = self.dialer.lock().clone();
                let disk = self.storage.tenancy.is_none().then(|| self.engine.disk());
                let surroundings = cluster::surroundings(&config, &self.identity, dialer, disk);
                self.examiner.set_surroundings(surroundings);
            }
        }

        // This is also left to do if the member was stopped right after a move into its file.
        if !backend.place.is_shared() && !self.engine.status().cluster.members().is_empty() {
            self.engine.dissolve_cluster().await.map_err(StartError::part)?;
        }
        self.settled.send_replace(backend.place.clone());
        Ok(())
    }

    /// Binds the peer listeners, unless the member has them.
    pub(super) fn bind_peers(
        &self,
        config: &Config,
    ) -> Result<(Dialer, Vec<Listener>), StartError> {
        if self.listeners.lock().is_none() {
            return Ok((self.dialer.lock().clone(), Vec::new()));
        }
        let credentials = cluster::credentials(config)?;
        let listeners = listen::bind_peers(config, credentials.as_ref())?;
        Ok((Dialer::new(credentials), listeners))
    }

    async fn found_cluster(&self, config: &Config) -> Result<(), StartError> {
        let switch = &self.storage.switch;
        if let Some(id) = StoreId::of(&**switch).await? {
            self.known.set(id);
        }

        let (dialer, listeners) = self.bind_peers(config)?;
        *self.dialer.lock() = dialer.clone();
        let sender = self.listeners.lock().take();
        for (listener, sender) in listeners.into_iter().zip(sender.iter().cycle()) {
            drop(sender.send(listener).await);
        }

        let member_id = self.identity.member_id;
        let peer_urls = config.initial_advertise_peer_urls.clone();
        let initial_members = vec![config::InitialMember { member_id, peer_urls }];
        let config = Config { initial_members, ..config.clone() };
        let store =
            ConfirmedStore::moved(member_id, Arc::<Switch>::clone(switch), self.known.clone());
        let tenancy = self.storage.tenancy;
        let peers =
            cluster::client(&config, self.known.clone(), &self.metrics.peers, dialer, tenancy);
        let process = cluster::process(&config, tenancy);
        let options = cluster::options(&config, &store, peers, process, tenancy);
        self.engine.found_cluster(options).await.map_err(StartError::part)
    }
}
