//! The task that reloads `--encryption-config` and drives the key rotation.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use config::encryption::ProviderConfig;
use encryption::rotation::{Phase, Rotation};
use engine::Engine;
use observe::encryption::EncryptionStatus;

use super::file;
use super::kms::IfAbsent;

/// The interval at which the file is read, and between steps while a rotation is in progress.
const TICK: Duration = Duration::from_millis(500);
/// The longest interval between steps. Each calls the KMS plugin and lists the shared objects.
const IDLE: Duration = Duration::from_secs(10);

/// The background work of a member with `--encryption-config`. It holds the journal, so its owner
/// ends it before the journal is closed.
pub struct RotationTask {
    path: PathBuf,
    rotation: Rotation,
    engine: Engine,
    status: Arc<EncryptionStatus>,
    /// The result of the last read of the file.
    config: Result<Vec<ProviderConfig>, String>,
}

impl RotationTask {
    /// Exchanges keys with the other members once, so call it before the member serves.
    pub(crate) async fn start(
        path: PathBuf,
        mut rotation: Rotation,
        engine: Engine,
        status: Arc<EncryptionStatus>,
    ) -> Self {
        status.update(rotation.announce().await);
        Self { path, rotation, engine, status, config: Ok(Vec::new()) }
    }

    /// Runs until it is dropped.
    pub async fn run(mut self) {
        let mut next_step = Instant::now();
        let mut changed_at = Instant::now();
        loop {
            if self.reload().await || Instant::now() >= next_step {
                let mut status = self.rotation.step().await;
                let invalid = self.config.as_ref().err();
                status.problems.extend(invalid.map(|why| format!("{why} (file not reloaded)")));
                let complete = status.phase == Phase::Complete;
                if !complete {
                    // The step may have asked for a checkpoint, which a resting engine would miss.
                    self.engine.wake();
                }
                if self.status.update(status) {
                    changed_at = Instant::now();
                }
                // The pause grows while nothing changes, more slowly during a rotation.
                let pause = changed_at.elapsed() / if complete { 2 } else { 10 };
                next_step = Instant::now() + pause.min(IDLE);
            }
            tokio::time::sleep(TICK).await;
        }
    }

    /// Returns true if the file has changed. An invalid file leaves the providers as they are.
    async fn reload(&mut self) -> bool {
        let path = self.path.clone();
        // A pipe, as from the shell's `<(...)`, can be read only once.
        let read = move || (path.is_file() || !path.exists()).then(|| file::read(&path));
        let Ok(Some(config)) = tokio::task::spawn_blocking(read).await else { return false };
        let config = config.map_err(|error| error.to_string());
        if config == self.config {
            return false;
        }
        if let Ok(providers) = &config {
            self.rotation.set_providers(file::providers(providers, IfAbsent::Fail));
        }
        self.config = config;
        true
    }
}
