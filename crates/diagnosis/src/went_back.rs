//! When a store last went back, and the commands that undo or finish that.
//!
//! The archive shows where a timeline has replaced another, and has a note of the last rollback of
//! some keys. Either counts for as long as the state before it can be had.

use backup::{Catalog, PartialRollback, Store};
use state::{Revision, Timestamp};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use wire::doctor::WentBack;

use crate::asker::Asker;
use crate::cached::Cached;
use crate::gather::Running;

/// The ways back that one member knows of.
#[derive(Default)]
pub(crate) struct Rollbacks {
    last: Cached<Option<WentBack>>,
}

impl Rollbacks {
    /// `account` is the name of the store, if it is one.
    pub(crate) async fn last(
        &self,
        member: &Running<'_>,
        account: Option<String>,
        asker: Asker,
    ) -> Option<WentBack> {
        // A listing of a bucket costs money, and one of an archive that fails takes long.
        let archiver = member.archiver.upgrade().filter(|it| it.last_error().is_none())?;
        let store = archiver.store().clone();
        drop(archiver);
        if asker == Asker::Scrape {
            return None;
        }

        let revision = member.engine.view().revision();
        // A folder is read on the thread that polls, and its volume may hang.
        let fetch = || async move {
            let runtime = Handle::current();
            let read = async move {
                let catalog = store.catalog().await.ok()?;
                last_way_back(&store, &catalog, revision, account.as_deref()).await
            };
            spawn_blocking(move || runtime.block_on(read)).await.ok()?
        };
        let max_age = |_: &_| asker.max_age(0, 30);
        Option::clone(&*self.last.get(max_age, asker.patience(), fetch).await.value?)
    }
}

/// The command that takes a server back, or the account with this name.
pub(crate) fn rollback_command(account: Option<&str>) -> String {
    match account {
        Some(name) => format!("meridian account rollback {name}"),
        None => "meridian rollback".to_owned(),
    }
}

/// The last way back of a store that has `revision` now. `catalog` is a listing of its archive.
pub async fn last_way_back(
    store: &Store,
    catalog: &Catalog,
    revision: Revision,
    account: Option<&str>,
) -> Option<WentBack> {
    let command = rollback_command(account);
    let at = |time: Timestamp, from: Revision| WentBack {
        time_ms: time.0.cast_signed(),
        from_revision: from.0,
        is_account: account.is_some(),
        ..WentBack::default()
    };

    let jump = catalog.last_jump(revision);
    let is_later = |it: &PartialRollback| jump.is_none_or(|jump| it.from >= jump.to.revision);
    let Some(partial) = PartialRollback::last(catalog, revision).filter(is_later) else {
        let jump = jump?;
        let undo = format!("{command} --revision {}", jump.from.revision);
        return Some(WentBack { undo, ..at(jump.to.time, jump.from.revision) });
    };

    let mut went_back = WentBack { is_partial: true, ..at(partial.time, partial.from) };
    if let Some(flags) = partial.flags(store).await {
        went_back.undo = format!("{command} --revision {}{}", partial.from, flags.keys);
        if !partial.is_finished {
            went_back.finish = format!("{command}{}", flags.finish);
        }
    }
    Some(went_back)
}
