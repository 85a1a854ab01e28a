//! The folders in which a member cannot start, because the database has lost their entries.

use std::collections::BTreeSet;
use std::fs;

use journal::stored::DIVERGED;
use parking_lot::Mutex;

use super::directory::HostDirectory;
use super::tenant::StoreName;

/// The stores whose folder has the file [`DIVERGED`]. Asking needs no disk, which may hang.
pub(super) struct Diverged(Mutex<BTreeSet<StoreName>>);

impl Diverged {
    pub(super) fn find(directory: &HostDirectory) -> Self {
        let is_marked = |store: &StoreName| directory.folder(*store).join(DIVERGED).exists();
        Self(Mutex::new(directory.stores().into_iter().filter(is_marked).collect()))
    }

    pub(super) fn mark(&self, directory: &HostDirectory, store: StoreName) {
        self.0.lock().insert(store);
        // If this fails, the next process finds out when it starts the member.
        drop(fs::write(directory.folder(store).join(DIVERGED), ""));
    }

    pub(super) fn unmark(&self, directory: &HostDirectory, store: StoreName) {
        self.0.lock().remove(&store);
        drop(fs::remove_file(directory.folder(store).join(DIVERGED)));
    }

    /// For a folder that has been removed.
    pub(super) fn forget(&self, store: StoreName) {
        self.0.lock().remove(&store);
    }

    pub(super) fn contains(&self, store: StoreName) -> bool {
        self.0.lock().contains(&store)
    }

    pub(super) fn all(&self) -> Vec<StoreName> {
        self.0.lock().iter().copied().collect()
    }
}
