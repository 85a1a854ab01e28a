//! When a store last went back, and the command that undoes that.
//!
//! The archive shows where a timeline has replaced another, for as long as the old one can be had.
//! A rollback of some keys is made of ordinary writes, so only the member that has made it knows.

use backup::{Catalog, Store};
use parking_lot::Mutex;
use state::Revision;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use wire::doctor::WentBack;

use crate::asker::Asker;
use crate::cached::Cached;
use crate::clock::now_ms;
use crate::gather::Running;

/// The ways back that one member knows of.
#[derive(Default)]
pub(crate) struct Rollbacks {
    /// The name of the store, if it is an account.
    account: Option<String>,
    listing: Cached<Option<Catalog>>,
    partial: Mutex<Option<WentBack>>,
}

impl Rollbacks {
    pub(crate) fn of_account(name: &str) -> Self {
        Self { account: Some(name.to_owned()), ..Self::default() }
    }

    /// The keys that `flags` name have just left the revision `from`.
    pub(crate) fn note_partial(&self, from: Revision, flags: &str) {
        let went_back = WentBack { is_partial: true, ..self.describe(now_ms(), from, flags) };
        *self.partial.lock() = Some(went_back);
    }

    pub(crate) async fn last(&self, member: &Running<'_>, asker: Asker) -> Option<WentBack> {
        // A timeline starts the member again, so a note is always the later of the two.
        if let Some(partial) = self.partial.lock().clone() {
            return Some(partial);
        }

        // A listing of a bucket costs money, and one of an archive that fails takes long.
        let archiver = member.archiver.upgrade().filter(|it| it.last_error().is_none())?;
        let store = archiver.store().clone();
        drop(archiver);
        if asker == Asker::Scrape {
            return None;
        }
        let max_age = |_: &_| asker.max_age(1, 30);
        let listing = self.listing.get(max_age, asker.patience(), || list(store)).await.value?;

        let jump = Option::as_ref(&listing)?.last_jump(member.engine.view().revision())?;
        Some(self.describe(jump.to.time.0.cast_signed(), jump.from.revision, ""))
    }

    fn describe(&self, time_ms: i64, from: Revision, flags: &str) -> WentBack {
        let command = match &self.account {
            Some(name) => format!("account rollback {name}"),
            None => "rollback".to_owned(),
        };
        WentBack {
            time_ms,
            from_revision: from.0,
            is_partial: false,
            undo: format!("meridian {command} --revision {from}{flags}"),
            is_account: self.account.is_some(),
        }
    }
}

/// A folder is read on the thread that polls, and its volume may hang.
async fn list(store: Store) -> Option<Catalog> {
    let runtime = Handle::current();
    spawn_blocking(move || runtime.block_on(store.catalog()).ok()).await.ok()?
}
