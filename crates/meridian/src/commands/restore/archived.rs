//! Reads the state to restore from an archive.

use std::sync::Arc;

use backup::owner::Owner;
use backup::{Error, Heritage, Restored, Store};
use config::{ArchiveUrl, Identity};
use encryption::Encryption;
use journal::Objects;
use offline::restore::Destination;
use server::archive::{self, FolderPlace};
use tokio::runtime::Runtime;

use super::contents::{Contents, SourceArchive};
use super::options::ArchiveSource;
use crate::commands::plural::counted;
use crate::commands::progress::Lines;
use crate::commands::selection;

pub(super) fn open(url: &ArchiveUrl, encryption: &Encryption) -> Result<Store, Error> {
    Ok(Store::new(archive::find(url)?, encryption.clone()))
}

/// Rebuilds the state. The downloads stay in `destination` until the restore has finished.
pub(super) fn load(
    runtime: &Runtime,
    store: Store,
    source: &ArchiveSource,
    destination: &Destination,
    lines: &mut Lines<'_>,
) -> Result<Contents, Error> {
    let downloads = destination.downloads()?;
    let kept = runtime.block_on(downloads.list())?.len();
    if kept > 0 {
        lines.say(&format!("resuming with {} downloaded before", counted(kept, "object")));
    }
    let store = store.with_cache(Arc::new(downloads));
    let rebuilt = selection::rebuild(runtime, &store, source.selection, lines);
    if kept == 0 && matches!(rebuilt, Err(Error::Refused(_))) {
        // The same command would be refused again. The refusal matters more than a failed cleanup.
        drop(destination.remove_downloads());
    }
    let Restored { mut state, highest_revision, origin, ends, .. } = rebuilt?;
    let owner = match runtime.block_on(Owner::of(&store)) {
        Err(Error::Damaged(error)) => {
            lines.warn(&format!("{error}; delete it before a server uses this archive"));
            None
        }
        owner => owner?,
    };
    state.start_new_journal();

    let place = match &source.url {
        ArchiveUrl::Folder(folder) => FolderPlace::of(folder),
        ArchiveUrl::Bucket(_) => None,
    };
    let archive = SourceArchive {
        heritage: Heritage { owner, ends },
        highest_revision,
        url: place
            .as_ref()
            .map_or(source.text.clone(), |it| format!("file://{}", it.mounted.display())),
        token: place.map(|place| place.token),
        retention: origin.map(|origin| origin.retention),
    };
    let identity = origin.map(|it| Identity { member_id: it.member_id, cluster_id: it.cluster_id });
    Ok(Contents { state, identity, archive: Some(archive) })
}
