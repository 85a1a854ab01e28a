//! Removes all that a host can reach of a store: its journal, its archive and its folders.

use std::fmt::Display;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use backup::{Binding, Store};
use boxed::boxed;
use config::ArchiveUrl;
use encryption::Encryption;
use journal::FolderObjects;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::history::{REPLACED, WORK};
use super::site::Site;
use super::tenant::StoreName;
use crate::archive::BACKUP;
use crate::member::MemberError;
use crate::start::StartError;

/// How long an erasure waits for a host that has just started to learn whether the archive is its
/// own.
const CLEARANCE_TIMEOUT: Duration = Duration::from_secs(10);

impl Site {
    /// Erases a store of which no member runs. It can be repeated, also by another host. The
    /// folders on other hosts are theirs to [forget](Site::forget_erased).
    ///
    /// # Errors
    /// If the journal, the archive or the disk refuses. A part of the store may be gone then.
    #[boxed]
    pub async fn erase(&self, store: StoreName) -> Result<(), MemberError> {
        self.erase_journal(store).await?;
        self.remove_folder(store).await?;

        let folder = self.store_config(store).data_dir;
        let remove_others = move || {
            [WORK, REPLACED].iter().try_for_each(|it| remove_tree(&folder.with_extension(it)))
        };
        spawn_blocking(remove_others).await.map_err(|error| failed("its folders", error))??;

        Ok(self.erase_archive(store).await?)
    }

    /// Removes a store's log from the shared journal, with the objects beside it.
    pub(super) async fn erase_journal(&self, store: StoreName) -> Result<(), StartError> {
        let log = self.store_config(store).initial_cluster_token;
        let clients = self.clients(store);
        if let Some(pool) = self.pool() {
            pool.erase(&log).await.map_err(|error| failed("the journal", error))?;
        }
        if let Some(client) = clients.cosmos {
            client.erase(&log).await.map_err(|error| failed("the journal", error))?;
        }
        if let Some(prefix) = clients.journal {
            prefix.erase_journal().await.map_err(|error| failed("the journal", error))?;
        }
        Ok(())
    }

    async fn erase_archive(&self, store: StoreName) -> Result<(), StartError> {
        let config = self.store_config(store);
        if let (Some(catalogue), Some(settings)) = (self.catalogue_archive(), &config.archive) {
            let backups = self.clients(store).backups(&settings.url, &config);
            let backups = backups.map_err(|error| failed("the archive", error))?;
            let archive = Store::new(backups, Encryption::default()).of_service(&catalogue.store);

            let runtime = Handle::current();
            let erase = move || runtime.block_on(erase_own_side(&catalogue, &archive));
            let is_shared =
                spawn_blocking(erase).await.map_err(|error| failed("the archive", error))?;
            if is_shared.map_err(|error| failed("the archive", error))? {
                tracing::warn!(
                    %store,
                    "the archive has forked, so the backups that another service may need stay"
                );
                return Ok(());
            }
        }

        if let Some(prefix) = self.clients(store).archive {
            return prefix.erase().await.map_err(|error| failed("the archive", error));
        }
        let Some(ArchiveUrl::Folder(mounted)) = config.archive.map(|archive| archive.url) else {
            return Ok(());
        };
        let catalogue = self.store_config(StoreName::Catalogue).initial_cluster_token;
        let erase = move || erase_subfolders(&mounted, &config.initial_cluster_token, &catalogue);
        spawn_blocking(erase).await.map_err(|error| failed("the archive", error))?
    }
}

/// If the service's archive has forked, as in a drill, deletes only those of an account's timelines
/// that this service has written. Returns true if others stay.
async fn erase_own_side(catalogue: &Binding, archive: &Store) -> Result<bool, backup::Error> {
    // An archive that is unavailable says why, which the wait would not.
    catalogue.catalog().await?;
    let is_decided = timeout(CLEARANCE_TIMEOUT, catalogue.clearance().decided()).await;
    let undecided = |_| backup::Error::Unavailable("this host may not write to it yet".to_owned());
    is_decided.map_err(undecided)??;

    let of_service = catalogue.catalog().await?;
    if archive.writer().is_some_and(|writer| of_service.succession().is_only_of(writer)) {
        return Ok(false);
    }
    archive.erase_own_timelines().await
}

/// Removes the backups of the store with `token` from an archive folder, and the shared checkpoints
/// that an earlier release has put there.
fn erase_subfolders(mounted: &Path, token: &str, catalogue: &str) -> Result<(), StartError> {
    let subfolder = |name: &str| {
        FolderObjects::subfolder(mounted, name).map_err(|error| failed("the archive", error))
    };

    // An empty mount point looks as if the store had been erased already.
    let witness = subfolder(&format!("{catalogue}.{BACKUP}"))?;
    if !witness.exists() {
        let why = format!("{} does not exist: mount the backup volume", witness.display());
        return Err(failed("the archive", why));
    }

    remove_tree(&subfolder(&format!("{token}.{BACKUP}"))?)?;
    remove_tree(&subfolder(token)?)
}

/// Removes a folder with all that is in it, if it exists.
fn remove_tree(folder: &Path) -> Result<(), StartError> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(failed(folder.display(), error))
        }
        _ => Ok(()),
    }
}

fn failed(what: impl Display, why: impl Display) -> StartError {
    StartError::new(format!("cannot erase {what}: {why}"))
}
