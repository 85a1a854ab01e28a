//! The store in a shared journal, once it is known to be the one that this process is meant for.

use std::sync::Arc;

use backup::owner::Owner;
use config::Config;
use engine::{JournalContents, StoreId};
use journal::Objects;
use offline::data_dir::{self, DataDir, Facts, Refusal};
use peers::KnownStore;

use super::{StartError, texts};

/// A shared journal that the start has accepted, and what the data directory knows of it.
pub(super) struct ConfirmedStore {
    /// The member id from an earlier start.
    pub(super) member: Option<u64>,
    /// The store's identity, for peer connections.
    pub(super) known: KnownStore,
    pub(super) objects: Arc<dyn Objects>,
    recorded: Option<data_dir::KnownStore>,
    /// The identity that the journal has had at the start.
    found: Option<StoreId>,
}

impl ConfirmedStore {
    pub(super) fn new(facts: &Facts, objects: Arc<dyn Objects>) -> Self {
        let found = match facts.journal {
            Some(JournalContents::Store(id)) => Some(id),
            _ => None,
        };
        let known = KnownStore::default();
        found.into_iter().for_each(|id| known.set(id));
        let member = facts.record.ids().map(|ids| ids.member_id);
        Self { member, known, objects, recorded: facts.record.store.clone(), found }
    }

    /// The store of a member that has just moved its file journal to `objects`.
    pub(super) fn moved(member: u64, objects: Arc<dyn Objects>, known: KnownStore) -> Self {
        Self { member: Some(member), known, objects, recorded: None, found: None }
    }

    /// The identity that the store has, or had before its database lost it.
    pub(super) fn id(&self) -> Option<StoreId> {
        self.found.or(self.recorded.as_ref().map(|recorded| recorded.id))
    }

    /// True if this start names no other peer URLs than the last one.
    pub(super) fn has_same_peer_urls(&self, config: &Config) -> bool {
        self.recorded.as_ref().is_some_and(|recorded| recorded.peer_urls == peer_urls(config))
    }

    /// Gives the store an identity if it has none, and records that in the data directory. Returns
    /// the identity, unless it could not be stored.
    ///
    /// Call this only after the engine has opened. By then it has compared the journal with what
    /// this directory had applied, so a directory of another store cannot pass its identity on to
    /// one that has none.
    pub(super) async fn record(
        &self,
        config: &Config,
        data_dir: &DataDir,
        archive_owner: Option<&Owner>,
    ) -> Result<Option<StoreId>, StartError> {
        let assigned = match self.found {
            Some(id) => Ok(id),
            None => self.id().unwrap_or_else(StoreId::random).assign(&*self.objects).await,
        };
        let found = match assigned {
            Ok(id) => id,
            Err(error) => {
                // A member must also start when the database is full.
                tracing::warn!(
                    %error,
                    "cannot store the store's identity; the next start tries again"
                );
                return Ok(None);
            }
        };
        if let Some(known) = self.id().filter(|known| *known != found) {
            return Err(data_dir.explain(&Refusal::OtherStore { known, found }).into());
        }
        self.known.set(found);

        // A start without --archive does not make the member forget the archive.
        let earlier_owner = || self.recorded.as_ref()?.archive_owner.clone();
        note(config, data_dir, found, archive_owner.map(Owner::to_word).or_else(earlier_owner));
        Ok(Some(found))
    }
}

/// Records in the data directory which store it is used with. A failure is only logged, because a
/// member must also run when its disk is full.
pub(super) fn note(
    config: &Config,
    data_dir: &DataDir,
    id: StoreId,
    archive_owner: Option<String>,
) {
    let store = data_dir::KnownStore { id, peer_urls: peer_urls(config), archive_owner };
    if let Err(error) = data_dir.set_store(&store) {
        tracing::warn!(%error, "cannot record the store's identity in the data directory");
    }
}

fn peer_urls(config: &Config) -> String {
    texts(&config.initial_advertise_peer_urls).join(",")
}
