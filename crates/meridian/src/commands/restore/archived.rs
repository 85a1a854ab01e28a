//! Reads the state to restore from an archive.

use std::sync::Arc;

use backup::owner::Owner;
use backup::{Error, Store, Target};
use basics::counted;
use config::{ArchiveUrl, Identity};
use encryption::Encryption;
use journal::Objects;
use observe::progress::Lines;
use offline::restore::Destination;
use recovery::Source;
use server::archive::{self, FolderPlace};
use tokio::runtime::Runtime;

use super::contents::{Contents, SourceArchive};
use super::options::ArchiveSource;
use crate::commands::selection;

pub(super) fn open(url: &ArchiveUrl, encryption: &Encryption) -> Result<Store, Error> {
    Ok(Store::new(archive::find(url)?, encryption.clone()))
}

/// Rebuilds the state. The downloads stay in `destination` until the restore has finished. A dry
/// run has none.
pub(super) fn load(
    runtime: &Runtime,
    mut store: Store,
    source: &ArchiveSource,
    destination: Option<&Destination>,
    lines: &mut Lines<'_>,
) -> Result<Contents, Error> {
    let mut kept = 0;
    if let Some(destination) = destination {
        let downloads = destination.downloads()?;
        kept = runtime.block_on(downloads.list())?.len();
        store = store.with_cache(Arc::new(downloads));
    }
    if kept > 0 {
        lines.say(&format!("resuming with {} downloaded before", counted(kept, "object")));
    }

    let rebuilt = selection::rebuild(runtime, &store, source.selection, lines);
    if kept == 0 && matches!(rebuilt, Err(Error::Refused(_))) {
        // The same command would be refused again. The refusal matters more than a failed cleanup.
        drop(destination.map(Destination::remove_downloads));
    }
    let restored = rebuilt?;
    let origin = restored.origin;
    let timeline = restored.timeline;
    let owner = match runtime.block_on(Owner::of(&store)) {
        Err(Error::Damaged(error)) => {
            lines.warn(&format!("{error}; delete it before a server uses this archive"));
            None
        }
        owner => owner?,
    };

    let place = match &source.url {
        ArchiveUrl::Folder(folder) => FolderPlace::of(folder),
        ArchiveUrl::Bucket(_) => None,
    };
    let archive = SourceArchive {
        url: place
            .as_ref()
            .map_or(source.text.clone(), |it| format!("file://{}", it.mounted.display())),
        token: place.map(|place| place.token),
        retention: origin.map(|origin| origin.retention),
    };
    let identity = origin.map(|it| Identity { member_id: it.member_id, cluster_id: it.cluster_id });

    let is_earlier = source.selection.target != Target::Latest;
    let mut source = Source::of_archive(restored, owner);
    if is_earlier {
        let newest = lines.phase("reading the newest state", |step| {
            runtime.block_on(backup::newest_intact(&store, timeline, step))
        });
        source.set_newest(newest).iter().for_each(|warning| lines.warn(warning));
    }
    Ok(Contents { source, identity, archive: Some(archive) })
}
