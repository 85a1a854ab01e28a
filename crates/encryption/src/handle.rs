//! The handle through which the engine, the archive and the commands encrypt and decrypt.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use bytes::Bytes;
use journal::{Journal, Slot};

use crate::blocks::{BlockCipher, Header};
use crate::data_key::Envelope;
use crate::error::Error;
use crate::provider::{IDENTITY, Provider};
use crate::values::{ValueCipher, ValueOpener};
use crate::wrapper::{EncryptedJournal, StoreKeys};
use crate::write_key::{OBJECT_MAGIC, WriteKey, open_object};

/// The encryption of one store; clones share it. The default has no providers: it writes clear
/// text, and names the missing key when it meets encrypted data.
#[derive(Clone, Default)]
pub struct Encryption {
    pub(crate) keys: Arc<StoreKeys>,
    pub(crate) checkpoint: Arc<CheckpointProgress>,
}

/// The link between a rotation and the engine's checkpoints. It only steers the work and shows its
/// progress. Whether a key is still needed is decided from stored headers alone.
#[derive(Default)]
pub(crate) struct CheckpointProgress {
    /// A rotation waits for the next checkpoint to begin.
    pub(crate) requested: AtomicBool,
    /// A checkpoint is being written, of which `bytes` are done.
    pub(crate) running: AtomicBool,
    pub(crate) bytes: AtomicU64,
    /// The size of the value files that have another key than the write key.
    pub(crate) values_to_rewrite: AtomicU64,
}

impl fmt::Debug for Encryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Encryption").field(&self.write_key().name()).finish()
    }
}

impl Encryption {
    /// Writes with the first of `providers` and reads with all. Blocks on the first one's KMS.
    ///
    /// # Errors
    /// [`Error::Key`] if that KMS fails.
    pub fn new(providers: Vec<Provider>) -> Result<Self, Error> {
        let keys = StoreKeys { enabled: true, ..StoreKeys::default() };
        keys.keyring.set_providers(providers);
        keys.keyring.propose()?;
        keys.keyring.set_write_key(keys.keyring.proposal().0);
        Ok(Self { keys: Arc::new(keys), checkpoint: Arc::default() })
    }

    /// The same keys for a store with another history, such as the source of a restore.
    #[must_use]
    pub fn for_other_store(&self) -> Self {
        let enabled = self.keys.enabled;
        let keyring = Arc::clone(&self.keys.keyring);
        let keys = StoreKeys { enabled, keyring, ..StoreKeys::default() };
        Self { keys: Arc::new(keys), checkpoint: Arc::default() }
    }

    /// Continues with the key of the newest data that recovery reads, which the other members of a
    /// cluster can read too. They may not have this member's own first key yet, and its claim of an
    /// epoch must not be an entry that they cannot decrypt. A
    /// [`Rotation`](crate::rotation::Rotation) changes the key later.
    pub fn adopt_stored_key(&self) {
        self.keys.adopting.store(self.keys.enabled, Relaxed);
    }

    /// Wraps the store's journal.
    #[must_use]
    pub fn journal(&self, inner: Arc<dyn Journal>) -> Arc<dyn Journal> {
        Arc::new(EncryptedJournal::new(inner, Arc::clone(&self.keys)))
    }

    /// The key for new data.
    #[must_use]
    pub fn write_key(&self) -> Arc<WriteKey> {
        self.keys.keyring.write_key()
    }

    /// True while this member is configured to encrypt, but still writes clear text because it
    /// waits for the other members.
    #[must_use]
    pub fn is_starting(&self) -> bool {
        self.keys.keyring.proposal().0.is_some() && self.write_key().0.is_none()
    }

    /// Reverses [`WriteKey::seal`]. Blocks on the KMS once per data key.
    ///
    /// # Errors
    /// If the key is not available, or the object was changed or has another `context`.
    pub fn open(&self, context: &[u8], stored: Bytes) -> Result<Bytes, Error> {
        let Some(rest) = stored.strip_prefix(OBJECT_MAGIC) else {
            return self.keys.keyring.check_clear_text().map(|()| stored);
        };
        let (envelope, rest) = Envelope::split(rest)?;
        open_object(&*self.keys.keyring.data_key(envelope)?, context, rest)
    }

    /// The key name and cipher of a value file with this header. Blocks on the KMS once per data
    /// key.
    ///
    /// # Errors
    /// If the key is not available, or the header is damaged.
    pub fn open_values(&self, file: u64, header: &[u8]) -> Result<ValueOpener, Error> {
        if header.is_empty() {
            self.keys.keyring.check_clear_text()?;
            return Ok(ValueOpener { key: IDENTITY.to_owned(), cipher: None });
        }

        let key = self.keys.keyring.data_key(Envelope::split(header)?.0)?;
        let cipher = ValueCipher::new(&key, header, file);
        Ok(ValueOpener { key: key.key_name.clone(), cipher: Some(cipher) })
    }

    /// Tells a rotation the bytes of value files that do not have the write key yet.
    pub fn set_values_to_rewrite(&self, bytes: u64) {
        self.checkpoint.values_to_rewrite.store(bytes, Relaxed);
    }

    /// True if a rotation waits for a checkpoint, until the next one begins.
    #[must_use]
    pub fn wants_checkpoint(&self) -> bool {
        self.checkpoint.requested.load(Relaxed)
    }

    /// The bytes written so far of the checkpoint in progress, encrypted or not.
    #[must_use]
    pub fn checkpoint_progress(&self) -> Option<u64> {
        self.checkpoint.running.load(Relaxed).then(|| self.checkpoint.bytes.load(Relaxed))
    }

    /// Begins the checkpoint at `slot`. Keep the result until every copy of it is stored, because
    /// it holds the [`WriteKey`].
    #[must_use]
    pub fn seal_checkpoint(&self, slot: Slot) -> CheckpointSealer {
        let key = self.write_key();
        let progress = Arc::clone(&self.checkpoint);
        progress.bytes.store(0, Relaxed);
        progress.running.store(true, Relaxed);
        progress.requested.store(false, Relaxed);

        let cipher = key.0.as_ref().map(|key| {
            let header = Header::encode(key, slot, self.keys.history.lock().get(slot));
            CheckpointCipher { blocks: BlockCipher::new(key, &header), header }
        });
        CheckpointSealer { cipher, buffer: Vec::new(), progress, key }
    }

    /// The cipher of the checkpoint with this header; `None` for one in clear text, which has no
    /// header. Blocks on the KMS once per data key.
    ///
    /// # Errors
    /// If the key is not available, or the header is damaged.
    pub fn open_checkpoint(&self, header: Option<&[u8]>) -> Result<Option<BlockCipher>, Error> {
        let Some(encoded) = header else {
            self.keys.keyring.check_clear_text()?;
            self.keys.note_read(None);
            return Ok(None);
        };

        let header = Header::parse(encoded)?;
        let key = self.keys.keyring.data_key(header.envelope)?;
        let cipher = BlockCipher::new(&key, encoded);

        // The entries after the checkpoint name the one at its slot, which may be trimmed by now.
        // So the checkpoint's link stands in for it.
        self.keys.history.lock().insert(header.slot, header.link);
        self.keys.note_read(Some(key));
        Ok(Some(cipher))
    }
}

/// Encrypts the blocks of one checkpoint in order, or passes them through for clear text.
pub struct CheckpointSealer {
    /// `None` for clear text.
    cipher: Option<CheckpointCipher>,
    buffer: Vec<u8>,
    progress: Arc<CheckpointProgress>,
    /// Keeps the key counted as in use.
    key: Arc<WriteKey>,
}

struct CheckpointCipher {
    blocks: BlockCipher,
    header: Vec<u8>,
}

impl CheckpointSealer {
    /// The name of the key that it encrypts with.
    #[must_use]
    pub fn key_name(&self) -> &str {
        self.key.name()
    }

    /// The key itself, for objects that belong to the checkpoint.
    #[must_use]
    pub fn key(&self) -> &WriteKey {
        &self.key
    }

    /// The bytes to store before the first block; `None` for clear text.
    #[must_use]
    pub fn header(&self) -> Option<&[u8]> {
        self.cipher.as_ref().map(|cipher| cipher.header.as_slice())
    }

    /// The bytes to store for the next block.
    pub fn seal<'a>(&'a mut self, block: &'a [u8]) -> &'a [u8] {
        self.progress.bytes.fetch_add(block.len() as u64, Relaxed);
        let Some(cipher) = &mut self.cipher else { return block };
        self.buffer.clear();
        cipher.blocks.seal(block, &mut self.buffer);
        &self.buffer
    }
}

impl Drop for CheckpointSealer {
    fn drop(&mut self) {
        self.progress.running.store(false, Relaxed);
    }
}
