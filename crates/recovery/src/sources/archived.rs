//! Reads the state to restore from an archive.

use std::sync::Arc;

use backup::owner::Owner;
use backup::{Error, Restored, Retention, Selection, Store, timestamp};
use basics::counted;
use config::Identity;
use engine::{Clock, SystemClock};
use journal::Objects;
use observe::progress::Lines;
use offline::restore::Destination;
use tokio::runtime::Runtime;

use crate::plan::Source;

/// A state from an archive, and what the archive tells of its store.
pub struct Archived {
    /// The state.
    pub source: Source,
    /// The member that wrote the archive, if that is recorded.
    pub identity: Option<Identity>,
    /// The retention that it had, if that is recorded.
    pub retention: Option<Retention>,
}

/// Rebuilds the state. The downloads stay in `destination` until the restore has finished. A dry
/// run has none.
pub fn load(
    runtime: &Runtime,
    mut store: Store,
    selection: Selection,
    destination: Option<&Destination>,
    lines: &mut Lines<'_>,
) -> Result<Archived, Error> {
    let mut kept = 0;
    if let Some(destination) = destination {
        let downloads = destination.downloads()?;
        kept = runtime.block_on(downloads.list())?.len();
        store = store.with_cache(Arc::new(downloads));
    }
    if kept > 0 {
        lines.say(&format!("resuming with {} downloaded before", counted(kept, "object")));
    }

    let rebuilt = rebuild(runtime, &store, selection, lines);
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

    let retention = origin.map(|origin| origin.retention);
    let identity = origin.map(|it| Identity { member_id: it.member_id, cluster_id: it.cluster_id });

    let is_earlier = selection != Selection::default();
    let mut source = Source::of_archive(restored, owner);
    if is_earlier {
        let newest = lines.phase("reading the newest state", |step| {
            runtime.block_on(backup::newest_intact(&store, timeline, step))
        });
        source.set_newest(newest).iter().for_each(|warning| lines.warn(warning));
    }
    Ok(Archived { source, identity, retention })
}

/// Rebuilds the selected state and reports the progress.
pub fn rebuild(
    runtime: &Runtime,
    store: &Store,
    selection: Selection,
    lines: &mut Lines<'_>,
) -> Result<Restored, Error> {
    let restored = lines.phase("reading the archive", |step| {
        runtime.block_on(backup::restore(store, selection, step))
    })?;
    for warning in restored.warnings(SystemClock::new().wall()) {
        lines.warn(&warning.to_string());
    }
    let revision = restored.state.revision();
    let time = timestamp::format(restored.time);
    lines.say(&format!(
        "reached revision {revision} of timeline {}, as of {time}",
        restored.timeline
    ));
    Ok(restored)
}
