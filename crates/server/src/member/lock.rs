//! Releases a member's data directory, so that the next start in the same process finds it free.

use std::sync::Arc;
use std::time::Duration;

use journal::Journal;

/// How long a stopped member waits for its threads to let go of the file journal.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const RELEASE_POLL: Duration = Duration::from_millis(1);

/// What keeps a second member out of the data directory.
pub(crate) struct DirectoryLock(pub(crate) Box<dyn MovableLock>);

/// Unlocks the directory when it is dropped.
pub(crate) trait MovableLock: Send + Sync {
    /// Ends the use of the journal, and returns it if it is a file.
    fn close(&self) -> Option<Arc<dyn Journal>>;
}

impl DirectoryLock {
    /// Unlocks the directory. Call it last, when nothing of the member writes any more.
    pub(super) async fn release(self) {
        // A file journal holds its lock until its last handle is dropped.
        let Some(journal) = self.0.close() else { return };
        drop(self);

        let closed = async {
            // A thread that has delivered its result may not have dropped its handle yet.
            while Arc::strong_count(&journal) > 1 {
                tokio::time::sleep(RELEASE_POLL).await;
            }
            // Closing writes a last mark and joins the journal's threads, so it blocks.
            drop(tokio::task::spawn_blocking(move || drop(journal)).await);
        };
        if tokio::time::timeout(RELEASE_TIMEOUT, closed).await.is_err() {
            tracing::warn!("the journal is still open; the data directory stays locked until then");
        }
    }
}
