//! Assembles the key rotation of a member with `--encryption-config` or an account's key.

use std::sync::Arc;

use config::Config;
use encryption::rotation::{Rotation, Status, Storage};
use encryption::{ArchiveKeys, Encryption};
use engine::Engine;
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Journal, Objects};
use observe::metrics::Metrics;
use offline::data_dir::DataDir;
use storage::DiskPath;
use storage::checkpoint::CheckpointKeys;

use super::journal::Opened;
use crate::keys::{EngineStore, RotationTask, encrypt_old_data};

/// Since when an account has had its key, which never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccountKey {
    /// All of its data is encrypted, so it needs no rotation.
    FromTheStart,
    /// It may have data in clear text, which a rotation rewrites.
    CameLate,
}

/// The encryption of one start of a member, and the storage below it.
pub struct Encrypted {
    /// The member's keys.
    pub encryption: Encryption,
    /// The journal with its entries as they are stored.
    pub journal: Arc<dyn Journal>,
    /// The objects beside it, now or after a move.
    pub objects: Option<Arc<dyn Objects>>,
    account_key: Option<AccountKey>,
}

impl Encrypted {
    /// Replaces the journal of `opened` with one that encrypts. `objects` are those beside it, now
    /// or after a move.
    pub(super) fn wrap(
        opened: &mut Opened,
        objects: Option<Arc<dyn Objects>>,
        keys: &Encryption,
        account_key: Option<AccountKey>,
    ) -> Self {
        let encryption = keys.for_other_store();
        let journal = Arc::clone(&opened.journal);
        // Every member of such an account can read what any other writes.
        if opened.objects.is_some() && account_key != Some(AccountKey::FromTheStart) {
            encryption.adopt_stored_key();
        }
        opened.journal = encryption.journal(Arc::clone(&journal));
        Self { encryption, journal, objects, account_key }
    }

    /// The task to run beside `engine`; `None` if there can be nothing to rotate.
    pub(super) async fn rotation(
        &self,
        config: &Config,
        engine: &Engine,
        metrics: &Metrics,
        archive: Option<Arc<dyn ArchiveKeys>>,
    ) -> Option<BoxFuture<'static, ()>> {
        let status = Arc::clone(&metrics.encryption);
        match self.account_key {
            Some(AccountKey::FromTheStart) => {
                status.update(Status::of_only_key(self.encryption.write_key().name().to_owned()));
                None
            }
            // No key of an account is ever retired, so nobody asks which ones its archive needs.
            Some(AccountKey::CameLate) => {
                let mut rotation = self.new_rotation(config, engine, None);
                status.update(rotation.announce().await);
                Some(encrypt_old_data(rotation, engine.clone(), status).boxed())
            }
            None => {
                let path = config.flags.encryption_config.clone()?;
                let rotation = self.new_rotation(config, engine, archive);
                Some(
                    RotationTask::start(path, rotation, engine.clone(), status).await.run().boxed(),
                )
            }
        }
    }

    fn new_rotation(
        &self,
        config: &Config,
        engine: &Engine,
        archive: Option<Arc<dyn ArchiveKeys>>,
    ) -> Rotation {
        let encryption = self.encryption.clone();
        let journal = Arc::clone(&self.journal);
        let objects = self.objects.clone();
        let checkpoints = DataDir::at(&config.data_dir).checkpoints();
        let checkpoints =
            CheckpointKeys::new(DiskPath::new(engine.disk(), checkpoints), objects.clone());
        let store = Box::new(EngineStore { engine: engine.clone(), checkpoints });
        let mut rotation = Rotation::new(encryption, Storage { store, journal, objects, archive });
        if config.holds_level {
            rotation.hold_format();
        }
        rotation
    }
}
