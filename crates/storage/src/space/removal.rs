//! Removes checkpoints and value files. On a full disk their space goes to the reserve first.

use std::io;
use std::sync::Arc;

use journal::file::Reserve;
use parking_lot::Mutex;

use super::companion;
use super::descriptors::TABLE;
use crate::disk_path::DiskPath;

/// Removes a file that nobody reads, and its companion. Neither need exist. A file that becomes
/// part of the reserve is overwritten, so one with readers must go through [`Retired`].
pub(crate) fn remove(reserve: &Reserve, path: &DiskPath) -> io::Result<()> {
    if reserve.recycle(path) { companion::remove(path) } else { unlink(path) }
}

fn unlink(path: &DiskPath) -> io::Result<()> {
    path.remove_if_present()?;
    companion::remove(path)
}

/// The value files that no checkpoint names any more, but that a pinned view may still have to
/// open. If the member stops first, its next start removes them.
#[derive(Clone)]
pub(crate) struct Retired {
    reserve: Reserve,
    waiting: Arc<Mutex<Vec<DiskPath>>>,
}

impl Retired {
    pub(super) fn new(reserve: Reserve) -> Self {
        Self { reserve, waiting: Arc::default() }
    }

    /// Removes a value file now, or after its last reader if that needs its name.
    pub(crate) fn remove(&self, path: &DiskPath) -> io::Result<()> {
        if !TABLE.has_readers(path) {
            return remove(&self.reserve, path);
        }

        // An open file stays readable without its name, so it can go at once. On a full disk it
        // waits instead, because a file without a name cannot become part of the reserve.
        if !self.reserve.is_disk_full() && TABLE.keep_open(path) {
            return unlink(path);
        }

        self.waiting.lock().push(path.to_owned());
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.lock().is_empty()
    }

    /// True if a waiting file has lost its last reader.
    pub(super) fn has_unread(&self) -> bool {
        self.waiting.lock().iter().any(|path| !TABLE.has_readers(path))
    }

    /// Removes those files.
    pub(super) fn remove_unread(&self) {
        let unread: Vec<_> =
            self.waiting.lock().extract_if(.., |path| !TABLE.has_readers(path)).collect();
        for path in unread {
            if let Err(error) = remove(&self.reserve, &path) {
                tracing::warn!(
                    file = %path.display(),
                    %error,
                    "cannot remove an unused value file"
                );
            }
        }
    }
}
