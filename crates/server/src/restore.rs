//! Opens the shared journal that a restore writes to, and checks that it may.

use std::path::Path;

use config::Config;
use encryption::Encryption;
use observe::progress::Lines;
use offline::restore::{EmptyJournal, StoreError};
use offline::timeline::OpenStore;
use state::Slot;

use crate::start;

/// The journal as the command names it.
pub struct WantedJournal<'a> {
    /// The settings of a server on that journal.
    pub config: &'a Config,
    /// The keys of the store.
    pub keys: &'a Encryption,
    /// Temporary files go beside this directory.
    pub data_dir: &'a Path,
    /// The journal must have a cluster, instead of being empty.
    pub replace: bool,
    /// Nothing may be created.
    pub is_dry_run: bool,
}

/// A journal that is ready to take a state.
pub enum TargetJournal {
    /// It has no cluster yet.
    Empty(EmptyJournal),
    /// It has the cluster whose state is to be replaced.
    InUse(Box<OpenStore>),
}

impl WantedJournal<'_> {
    /// `None` in a dry run that leaves the journal unopened.
    pub async fn open(&self, lines: &mut Lines<'_>) -> Result<Option<TargetJournal>, StoreError> {
        if self.is_dry_run && !self.may_open(lines).await? {
            return Ok(None);
        }
        Ok(Some(if self.replace {
            TargetJournal::InUse(Box::new(self.open_cluster().await?))
        } else {
            let empty = start::restore_target(self.config, self.keys).await;
            TargetJournal::Empty(empty.map_err(unusable)?)
        }))
    }

    /// Opening a journal creates it, so a dry run opens only one that exists.
    async fn may_open(&self, lines: &mut Lines<'_>) -> Result<bool, StoreError> {
        match (start::journal_exists(self.config).await.map_err(unusable)?, self.replace) {
            (Some(true), _) | (None, true) => Ok(true),
            (Some(false), true) => Err(no_cluster(self.config)),
            (Some(false), false) => Ok(false),
            (None, false) => {
                lines.say("only the restore itself checks that this journal is empty");
                Ok(false)
            }
        }
    }

    /// Reads the cluster whose state is to be replaced.
    async fn open_cluster(&self) -> Result<OpenStore, StoreError> {
        let store = start::shared_store(self.config, self.keys).await.map_err(unusable)?;
        let store = OpenStore::open(store, &self.data_dir.with_extension("present")).await?;
        if store.state().slot() == Slot(0) {
            return Err(no_cluster(self.config));
        }
        Ok(store)
    }
}

fn no_cluster(config: &Config) -> StoreError {
    StoreError(format!(
        "the journal has no cluster with the token {:?}: check --journal and \
         --initial-cluster-token, or leave out --replace to create one",
        config.initial_cluster_token
    ))
}

fn unusable(error: impl std::error::Error) -> StoreError {
    StoreError(error.to_string())
}
