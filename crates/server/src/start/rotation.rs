//! Assembles the key rotation of a member with `--encryption-config`.

use std::sync::Arc;

use config::Config;
use encryption::Encryption;
use encryption::rotation::{Rotation, Storage};
use engine::{CheckpointKeys, Engine};
use journal::{Journal, Objects};
use observe::metrics::Metrics;

use super::archive::BoundArchive;
use super::journal::Opened;
use crate::keys::{EngineStore, RotationTask};

/// The encryption of one start of a member, and the storage below it.
pub(super) struct Encrypted {
    pub(super) encryption: Encryption,
    journal: Arc<dyn Journal>,
    objects: Option<Arc<dyn Objects>>,
}

impl Encrypted {
    /// Replaces the journal of `opened` with one that encrypts.
    pub(super) fn wrap(opened: &mut Opened, keys: &Encryption) -> Self {
        let encryption = keys.for_other_store();
        let journal = Arc::clone(&opened.journal);
        if opened.objects.is_some() {
            encryption.adopt_stored_key();
        }
        opened.journal = encryption.journal(Arc::clone(&journal));
        Self { encryption, journal, objects: opened.objects.clone() }
    }

    /// The task to run beside `engine`; `None` without `--encryption-config`.
    pub(super) async fn rotation(
        self,
        config: &Config,
        engine: &Engine,
        metrics: &Metrics,
        archive: Option<&BoundArchive>,
    ) -> Option<RotationTask> {
        let Self { encryption, journal, objects } = self;
        let path = config.flags.encryption_config.clone()?;
        let checkpoints = CheckpointKeys::new(config.data_dir.join("checkpoints"), objects.clone());
        let store = Box::new(EngineStore { engine: engine.clone(), checkpoints });
        let archive = archive.map(BoundArchive::keys);
        let mut rotation = Rotation::new(encryption, Storage { store, journal, objects, archive });
        if config.holds_level {
            rotation.hold_format();
        }
        Some(RotationTask::start(path, rotation, Arc::clone(&metrics.encryption)).await)
    }
}
