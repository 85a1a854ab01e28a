//! Assembles the key rotation of a member with `--encryption-config` or an account's key.

use std::sync::Arc;

use config::Config;
use encryption::Encryption;
use encryption::rotation::{Rotation, Status, Storage};
use engine::{CheckpointKeys, Engine};
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Journal, Objects};
use observe::metrics::Metrics;

use super::archive::BoundArchive;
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
pub(super) struct Encrypted {
    pub(super) encryption: Encryption,
    journal: Arc<dyn Journal>,
    objects: Option<Arc<dyn Objects>>,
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
        self,
        config: &Config,
        engine: &Engine,
        metrics: &Metrics,
        archive: Option<&BoundArchive>,
    ) -> Option<BoxFuture<'static, ()>> {
        let status = Arc::clone(&metrics.encryption);
        match self.account_key {
            Some(AccountKey::FromTheStart) => {
                status.update(Status::of_only_key(self.encryption.write_key().name().to_owned()));
                None
            }
            // No key of an account is ever retired, so nobody asks which ones its archive needs.
            Some(AccountKey::CameLate) => {
                let mut rotation = self.into_rotation(config, engine, None);
                status.update(rotation.announce().await);
                Some(encrypt_old_data(rotation, engine.clone(), status).boxed())
            }
            None => {
                let path = config.flags.encryption_config.clone()?;
                let rotation = self.into_rotation(config, engine, archive);
                Some(
                    RotationTask::start(path, rotation, engine.clone(), status).await.run().boxed(),
                )
            }
        }
    }

    fn into_rotation(
        self,
        config: &Config,
        engine: &Engine,
        archive: Option<&BoundArchive>,
    ) -> Rotation {
        let Self { encryption, journal, objects, .. } = self;
        let checkpoints = CheckpointKeys::new(config.data_dir.join("checkpoints"), objects.clone());
        let store = Box::new(EngineStore { engine: engine.clone(), checkpoints });
        let archive = archive.map(BoundArchive::keys);
        let mut rotation = Rotation::new(encryption, Storage { store, journal, objects, archive });
        if config.holds_level {
            rotation.hold_format();
        }
        rotation
    }
}
