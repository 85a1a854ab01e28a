//! A journal that encrypts the entries of another one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor};
use parking_lot::Mutex;

use crate::data_key::DataKey;
use crate::entry::{self, Sealed};
use crate::error::Error;
use crate::history::{History, link_of};
use crate::keyring::Keyring;
use crate::write_key::WriteKey;

/// The appends of unknown outcome that are kept for a retry; far more than a member has in flight.
const MAX_PENDING: usize = 256;

/// The state that the journal and the checkpoints of one store share.
#[derive(Default)]
pub(crate) struct StoreKeys {
    pub(crate) enabled: bool,
    pub(crate) keyring: Arc<Keyring>,
    pub(crate) history: Mutex<History>,
    /// Set while a member of a cluster recovers: the key of the newest data becomes the write key.
    pub(crate) adopting: AtomicBool,
    /// Set once the member serves. A missing key is then retried, because it may still arrive.
    pub(crate) serving: AtomicBool,
}

impl StoreKeys {
    /// Notes the key of an entry or checkpoint that was read; `None` for clear text.
    pub(crate) fn note_read(&self, key: Option<Arc<DataKey>>) {
        if self.adopting.load(Relaxed) {
            self.keyring.set_write_key(key);
        }
    }
}

/// An append whose outcome is not known yet. A retry sends the same bytes even if the write key
/// has changed: a backend may assemble a long entry from the chunks of several attempts.
struct Pending {
    stored: Record,
    /// Held while the append can still take its slot.
    key: Option<Arc<WriteKey>>,
}

/// Encrypts on append and decrypts on read. Without providers it passes appends through, and only
/// names the key when it reads an encrypted entry.
pub(crate) struct EncryptedJournal {
    inner: Arc<dyn Journal>,
    keys: Arc<StoreKeys>,
    pending: Mutex<VecDeque<Pending>>,
}

impl EncryptedJournal {
    pub(crate) fn new(inner: Arc<dyn Journal>, keys: Arc<StoreKeys>) -> Self {
        Self { inner, keys, pending: Mutex::default() }
    }

    /// The bytes that an earlier attempt of this append has sent.
    fn sent_before(&self, slot: Slot, nonce: Nonce) -> Option<Body> {
        let pending = self.pending.lock();
        let mut sent = pending.iter().map(|append| &append.stored);
        sent.find(|sent| (sent.slot, sent.nonce) == (slot, nonce)).map(|sent| sent.body.clone())
    }

    fn encrypt(&self, mut record: Record) -> Body {
        let key = self.keys.keyring.write_key();
        if let Some(key) = &key.0 {
            let links = self.keys.history.lock().links_before(record.slot);
            record.body = entry::seal(key, &record, &links);
        }
        let (body, mut pending) = (record.body.clone(), self.pending.lock());
        pending.truncate(MAX_PENDING - 1);
        pending.push_front(Pending { stored: record, key: Some(key) });
        body
    }

    fn note_committed(&self, slot: Slot, nonce: Nonce) {
        self.keys.history.lock().insert(slot, link_of(nonce));
        self.pending.lock().retain_mut(|append| {
            append.key.take_if(|_| append.stored.slot <= slot);
            slot.0.saturating_sub(append.stored.slot.0) < MAX_PENDING as u64
        });
    }

    async fn decrypt(&self, record: &mut Record) -> Result<(), Error> {
        let Some(sealed) = Sealed::parse(record)? else {
            self.keys.keyring.check_clear_text()?;
            self.keys.note_read(None);
            return Ok(());
        };
        let key = self.keys.keyring.load(sealed.envelope).await?;
        let body = sealed.open(&key)?;
        if let Some(earlier) = self.keys.history.lock().conflict(record.slot, sealed.links) {
            return Err(Error::Damaged(format!(
                "it does not follow the entry or checkpoint at slot {earlier}: one of the two was \
                 rolled back or comes from another store"
            )));
        }
        self.keys.note_read(Some(key));
        record.body = body;
        Ok(())
    }

    fn read_error(&self, slot: Slot, error: &Error) -> JournalError {
        let text = format!("cannot read the entry at slot {slot}: {error}");
        match error {
            Error::Damaged(_) => JournalError::Damaged(format!("{text}; restore from a backup")),
            Error::Key(_) if self.keys.serving.load(Relaxed) => JournalError::Unavailable(text),
            Error::Key(_) => JournalError::Encrypted(text),
        }
    }
}

impl Journal for EncryptedJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        if !self.keys.enabled {
            return self.inner.append(slot, nonce, body);
        }
        let earlier = self.sent_before(slot, nonce);
        let is_retry = earlier.is_some();
        let body = earlier.unwrap_or_else(|| self.encrypt(Record { slot, nonce, body }));
        let finish = move |outcome: &Append| {
            match outcome {
                Append::Unknown(_) => return,
                // The earlier attempt may still arrive.
                Append::Refused(_) if is_retry => return,
                Append::Committed => self.note_committed(slot, nonce),
                Append::Lost | Append::Refused(_) => {}
            }
            self.pending.lock().retain(|p| (p.stored.slot, p.stored.nonce) != (slot, nonce));
        };
        self.inner.append(slot, nonce, body).inspect(finish).boxed()
    }

    /// Returns the entries before one that cannot be decrypted; the next read reports the error.
    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        let stored = self.inner.read(from, limit);
        async move {
            let mut records = Vec::new();
            for mut record in stored.await? {
                match self.decrypt(&mut record).await {
                    Ok(()) => self.note_committed(record.slot, record.nonce),
                    Err(error) if records.is_empty() => return Err(self.read_error(from, &error)),
                    Err(_) => break,
                }
                records.push(record);
            }
            Ok(records)
        }
        .boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        if let Some(nonce) = nonce.filter(|_| self.keys.enabled) {
            self.note_committed(slot, nonce);
        }
        self.inner.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.tail()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.inner.trim(before)
    }

    fn start_segment(&self) {
        self.inner.start_segment();
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.inner.successor()
    }
}
