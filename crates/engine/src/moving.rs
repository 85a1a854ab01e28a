//! What the engine does for a move of its journal. The move itself happens below it, in the journal
//! that it was given.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use basics::EngineError;
use boxed::boxed;
use journal::{Objects, Slot};
use state::{Command, State};
use storage::checkpoint;
use tokio::sync::oneshot;

use crate::engine::Engine;
use crate::replication::{Change, ClusterOptions};

/// The time in which the requests that already wait for the driver get their answers.
const DRIVER_GRACE: Duration = Duration::from_secs(1);

impl Engine {
    /// Commits an entry that changes nothing, and returns a slot that is not before it.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    pub async fn commit_nothing(&self) -> Result<Slot, EngineError> {
        self.commit_internal(Command::LeaseRenew { ids: Vec::new() }).await?;
        Ok(self.shared.status.lock().applied)
    }

    /// Has a checkpoint written, which the status then shows.
    pub fn checkpoint_soon(&self) {
        self.shared.lacks_shared_checkpoint.store(true, Ordering::Relaxed);
        self.wake();
    }

    /// Makes the present state the only checkpoint beside another journal, and counts its bytes in
    /// `uploaded`. Dropping the future ends the upload.
    ///
    /// # Errors
    /// If the engine stops, a value is damaged, or the object cannot be written.
    #[boxed]
    pub async fn upload_checkpoint(
        &self,
        objects: Arc<dyn Objects>,
        uploaded: Arc<AtomicU64>,
    ) -> Result<(), EngineError> {
        let encryption = self.shared.options.encryption.clone();
        let pin =
            move |state: &State| (state.checkpoint(), encryption.seal_checkpoint(state.slot()));
        let (pinned, mut sealer) = self.inspect(pin).await?;

        let cancel = SetOnDrop(Arc::default());
        let stopping = Arc::clone(&cancel.0);
        let (done, result) = oneshot::channel();
        let upload = move || {
            drop(done.send(checkpoint::upload(
                &pinned,
                &mut sealer,
                &stopping,
                &*objects,
                uploaded,
            )));
        };

        let failed = |error: &dyn std::fmt::Display| EngineError::Unavailable(error.to_string());
        self.spawner.run("upload", Box::new(upload)).map_err(|error| failed(&error))?;
        result.await.map_err(|_| EngineError::Stopped)?.map_err(|error| failed(&error))
    }

    /// True if this member runs without a cluster.
    #[must_use]
    pub fn is_standalone(&self) -> bool {
        self.driver.get().is_none()
    }

    /// Makes a standalone member the first one of a cluster. Its journal must be shared by now, and
    /// no other member may use that before this returns.
    ///
    /// # Errors
    /// If the engine stops, or the journal refuses the entry.
    #[boxed]
    pub async fn found_cluster(&self, options: ClusterOptions) -> Result<(), EngineError> {
        self.change_regime(Some(Box::new(options))).await
    }

    /// Makes the only member of a cluster a standalone one. Its journal must be its own file by
    /// now.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    pub async fn dissolve_cluster(&self) -> Result<(), EngineError> {
        if !self.is_standalone() {
            self.driver.set(None);
            tokio::time::sleep(DRIVER_GRACE).await;
        }
        self.change_regime(None).await?;
        if !self.shared.status.lock().cluster.members().is_empty() {
            self.commit_internal(Command::MembersClear).await?;
        }
        Ok(())
    }

    async fn change_regime(&self, cluster: Option<Box<ClusterOptions>>) -> Result<(), EngineError> {
        let (done, changed) = oneshot::channel();
        self.changes.send(Change { cluster, done }).await.map_err(|_| EngineError::Stopped)?;
        let refused = || EngineError::Unavailable("the journal has refused the change".to_owned());
        changed.await.map_err(|_| refused())
    }
}

struct SetOnDrop(Arc<AtomicBool>);

impl Drop for SetOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
