//! Reads a hosted store's archive, and fills a store with a state from one.
//!
//! This is `meridian restore` inside a host. All of it blocks the thread that polls.

use std::fmt;
use std::path::PathBuf;

use backup::{Restored, Selection, Store};
use boxed::boxed;
use config::Config;
use encryption::Encryption;
use engine::SystemClock;
use journal::stored;
use offline::restore::{Destination, EmptyJournal, StoreError};
use recovery::targets::{Directory, Journal};
use recovery::{Installed, Plan, install};
use server::hosted::{Keys, Site, StoreName, remove_store_folder};
use state::Revision;

/// Receives the bytes of a step that are done, and their total.
pub(crate) type Progress<'a> = &'a mut dyn FnMut(u64, u64);

/// The reason why an archive cannot be read or a store cannot be filled.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HistoryError {
    /// The host has no `--archive`.
    #[error(
        "the service has no archive, which is where earlier states are kept: start every \
         host with the same --archive, which keeps them from then on"
    )]
    NoArchive,
    /// No place has a state of the store. The text has the remedy.
    #[error("{0}")]
    NothingLeft(String),
    /// An earlier state was chosen for a store that has lost nothing, which takes a rollback.
    #[error("the account has lost nothing")]
    Whole,
    /// The request cannot be carried out as it is. The text has the remedy.
    #[error("{0}")]
    Refused(String),
    /// A place has failed, and the same request may succeed later.
    #[error("{0}")]
    Failed(String),
}

impl HistoryError {
    pub(super) fn failed(why: impl fmt::Display) -> Self {
        Self::Failed(why.to_string())
    }
}

impl From<StoreError> for HistoryError {
    fn from(error: StoreError) -> Self {
        Self::failed(error)
    }
}

impl From<backup::Error> for HistoryError {
    fn from(error: backup::Error) -> Self {
        match error {
            backup::Error::Refused(why) => Self::Refused(why),
            backup::Error::Foreign => Self::Refused(error.to_string()),
            error => Self::Failed(format!("the archive cannot be read: {error}")),
        }
    }
}

/// A store of a host, as it is reached without its member. Its archive can be read at any time. To
/// write to the store, no host may run a member of it.
pub(crate) struct StoppedStore {
    pub(super) site: Site,
    pub(super) name: StoreName,
    pub(super) config: Config,
    pub(super) keys: Encryption,
}

impl StoppedStore {
    /// The way to a store with these keys. Makes no request.
    ///
    /// # Errors
    /// If the key is damaged.
    pub(crate) fn new(site: &Site, name: StoreName, keys: &Keys) -> Result<Self, HistoryError> {
        let keys = keys.encryption(site.service_keys());
        Ok(Self {
            site: site.clone(),
            name,
            config: site.store_config(name),
            keys: keys.map_err(|why| HistoryError::Refused(why.to_string()))?,
        })
    }

    /// False if its journal is in its folder.
    pub(super) fn is_shared(&self) -> bool {
        self.site.backends().is_shared(self.name)
    }

    /// The store's archive.
    ///
    /// # Errors
    /// If the host has none.
    pub(crate) fn archive(&self) -> Result<Store, HistoryError> {
        let settings = self.config.archive.as_ref().ok_or(HistoryError::NoArchive)?;
        let backups = self.site.backups(self.name, &settings.url, &self.config)?;
        let store = Store::new(backups, self.keys.for_other_store()).sparing_memory();
        Ok(match self.site.catalogue_archive() {
            Some(catalogue) => store.of_service(&catalogue.store),
            None => store,
        })
    }

    /// Rebuilds a state from the store's archive.
    ///
    /// # Errors
    /// If the archive does not have that state, cannot be read, or is another store's.
    #[boxed(local)]
    pub(crate) async fn rebuild(
        &self,
        selection: Selection,
        progress: Progress<'_>,
    ) -> Result<Restored, HistoryError> {
        let restored = backup::restore(&self.archive()?, selection, progress).await?;
        if restored.origin.is_some_and(|it| it.cluster_id != self.config.identity.cluster_id) {
            return Err(HistoryError::Refused(format!(
                "the archive has the backups of another store in the place of {}: put the right \
                 ones back",
                self.config.initial_cluster_token
            )));
        }
        Ok(restored)
    }

    /// Gives this new store the state that `plan` has, and returns the revision at which it goes
    /// on. It replaces what an interrupted attempt has left.
    ///
    /// # Errors
    /// If the journal or the disk fails. No member can start on what is left then.
    #[boxed(local)]
    pub(crate) async fn fill_as_new(
        &self,
        plan: Plan,
        progress: Progress<'_>,
    ) -> Result<Revision, HistoryError> {
        self.site.remove_folder(self.name).await.map_err(HistoryError::failed)?;
        Ok(self.fill(plan, progress).await?.revision)
    }

    /// Makes the state of `plan` the store's first. A shared journal is erased first; the folder of
    /// a file journal must be out of the way.
    pub(super) async fn fill(
        &self,
        plan: Plan,
        progress: Progress<'_>,
    ) -> Result<Installed<()>, HistoryError> {
        let clock = SystemClock::new();
        if !self.is_shared() {
            let destination = Destination::claim(&self.config.data_dir, &self.keys)?;
            let directory = Directory { destination, identity: self.config.identity };
            return Ok(install(plan, directory, &clock, progress).await?.without_receipt());
        }

        let scratch = Destination::claim(&self.work_folder()?, &self.keys)?;
        self.site.erase_journal(self.name).await.map_err(HistoryError::failed)?;
        let opened = self.site.open_journal(self.name).await.map_err(HistoryError::failed)?;
        let objects = opened.objects.expect("a shared journal stores objects");
        let journal = EmptyJournal::check(opened.journal, objects, &self.keys).await?;
        Ok(install(plan, Journal { journal, scratch }, &clock, progress).await?.without_receipt())
    }

    /// The path for temporary files, cleared of those of an interrupted attempt.
    pub(super) fn work_folder(&self) -> Result<PathBuf, HistoryError> {
        let folder = stored::beside(&self.config.data_dir, stored::WORK);
        remove_store_folder(&folder).map_err(HistoryError::failed)?;
        Ok(folder)
    }
}
