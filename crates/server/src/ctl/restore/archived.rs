//! Reads the state to restore from an archive.

use std::sync::Arc;

use backup::owner::Owner;
use backup::{Error, Restored, Selection, Store};
use encryption::Encryption;
use engine::restore::Destination;
use journal::Objects;
use tokio::runtime::Runtime;

use super::output::Contents;
use crate::archive;
use crate::config::ArchiveUrl;
use crate::ctl::progress::Lines;
use crate::ctl::selection;

/// Clients may have seen revisions that never reached the archive. This covers eleven days of 1,000 writes a second.
const REVISION_MARGIN: u64 = 1_000_000_000;

pub(super) fn open(url: &ArchiveUrl, encryption: &Encryption) -> Result<Store, Error> {
    Ok(Store::new(archive::find(url)?, encryption.clone()))
}

/// Rebuilds the state. The downloads stay in `destination` until the restore has finished.
pub(super) fn load(
    runtime: &Runtime,
    store: Store,
    selection: Selection,
    destination: &Destination,
    lines: &mut Lines<'_>,
) -> Result<Contents, Error> {
    let downloads = destination.downloads()?;
    let kept = runtime.block_on(downloads.list())?.len();
    if kept > 0 {
        lines.say(&format!("resuming with {kept} objects that were downloaded before"));
    }
    let store = store.with_cache(Arc::new(downloads));
    let rebuilt = selection::rebuild(runtime, &store, selection, lines);
    if kept == 0 && matches!(rebuilt, Err(Error::Refused(_))) {
        // The same command would be refused again. The refusal matters more than a failed cleanup.
        drop(destination.remove_downloads());
    }
    let Restored { mut state, highest_revision, .. } = rebuilt?;
    let owner = match runtime.block_on(Owner::of(&store)) {
        Err(Error::Damaged(error)) => {
            lines.say(&format!("warning: {error}; delete it before a server uses this archive"));
            None
        }
        owner => owner?,
    };
    state.start_new_journal();
    let default_bump = highest_revision.0.abs_diff(state.revision().0) + REVISION_MARGIN;
    Ok(Contents { state, identity: None, owner, default_bump })
}
