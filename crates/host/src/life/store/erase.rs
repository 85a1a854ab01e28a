//! Removes all that a host can reach of a store: its journal, its archive and its folders.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use backup::{Binding, Store};
use config::ArchiveUrl;
use encryption::Encryption;
use journal::FolderObjects;
use journal::stored::{self, OnErasure};
use server::archive::BACKUP;
use server::hosted::{Site, StoreName, cannot_erase};
use server::member::MemberError;
use server::start::StartError;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// How long an erasure waits for a host that has just started to learn whether the archive is its
/// own.
const CLEARANCE_TIMEOUT: Duration = Duration::from_secs(10);

/// Erases a store of which no member runs. It can be repeated, also by another host. The
/// folders on other hosts are theirs to [forget](Site::forget_erased).
///
/// # Errors
/// If the journal, the archive or the disk refuses. A part of the store may be gone then.
pub(crate) async fn erase(site: &Site, store: StoreName) -> Result<(), MemberError> {
    site.erase_everywhere(store).await?;
    site.remove_folder(store).await?;

    let folder = site.store_config(store).data_dir;
    let remove_others = move || {
        let mut others = stored::TABLE.iter().filter(|it| it.on_erasure == OnErasure::Separately);
        others.try_for_each(|it| remove_tree(&stored::beside(&folder, it.name.text())))
    };
    spawn_blocking(remove_others).await.map_err(|error| cannot_erase("its folders", error))??;

    if basics::planted("erasure-skips-archive") {
        return Ok(());
    }
    Ok(erase_archive(site, store).await?)
}

async fn erase_archive(site: &Site, store: StoreName) -> Result<(), StartError> {
    let config = site.store_config(store);
    if let (Some(catalogue), Some(settings)) = (site.catalogue_archive(), &config.archive) {
        let backups = site.backups(store, &settings.url, &config);
        let backups = backups.map_err(|error| cannot_erase("the archive", error))?;
        let archive = Store::new(backups, Encryption::default()).of_service(&catalogue.store);

        let runtime = Handle::current();
        let erase = move || runtime.block_on(erase_own_side(&catalogue, &archive));
        let is_shared =
            spawn_blocking(erase).await.map_err(|error| cannot_erase("the archive", error))?;
        if is_shared.map_err(|error| cannot_erase("the archive", error))? {
            tracing::warn!(
                %store,
                "the archive has forked, so the backups that another service may need stay"
            );
            return Ok(());
        }
    }

    if site.erase_archive_prefix(store).await? {
        return Ok(());
    }
    let Some(ArchiveUrl::Folder(mounted)) = config.archive.map(|archive| archive.url) else {
        return Ok(());
    };
    let catalogue = site.store_config(StoreName::Catalogue).initial_cluster_token;
    let erase = move || erase_subfolders(&mounted, &config.initial_cluster_token, &catalogue);
    spawn_blocking(erase).await.map_err(|error| cannot_erase("the archive", error))?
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
        FolderObjects::subfolder(mounted, name).map_err(|error| cannot_erase("the archive", error))
    };

    // An empty mount point looks as if the store had been erased already.
    let witness = subfolder(&format!("{catalogue}.{BACKUP}"))?;
    if !witness.exists() {
        let why = format!("{} does not exist: mount the backup volume", witness.display());
        return Err(cannot_erase("the archive", why));
    }

    remove_tree(&subfolder(&format!("{token}.{BACKUP}"))?)?;
    remove_tree(&subfolder(token)?)
}

/// Removes a folder with all that is in it, if it exists.
fn remove_tree(folder: &Path) -> Result<(), StartError> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(cannot_erase(folder.display(), error))
        }
        _ => Ok(()),
    }
}
