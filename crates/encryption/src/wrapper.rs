//! A journal that encrypts the entries of another one.
//!
//! The journal's contract lets a caller repeat an append only with the same bytes, and encryption
//! gives other bytes each time. So the encrypted entry is kept until its outcome is known. So is
//! its write key, because an append that has timed out can still land, and a rotation must not call
//! that key unused before then.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor};
use parking_lot::Mutex;

use crate::anchor::{self, Anchors};
use crate::data_key::DataKey;
use crate::entry::{self, Form, Sealed};
use crate::error::Error;
use crate::history::{History, link_of};
use crate::keyring::Keyring;
use crate::write_key::WriteKey;

/// The appends of unknown outcome that are kept for a retry; far more than a member has in flight.
const MAX_PENDING: usize = 256;

/// The state that the journal and the checkpoints of one store share.
#[derive(Default)]
pub(crate) struct StoreKeys {
    /// There is an `--encryption-config`, even if it only has `identity`.
    pub(crate) enabled: bool,
    pub(crate) keyring: Arc<Keyring>,
    pub(crate) history: Mutex<History>,
    pub(crate) anchors: Mutex<Anchors>,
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

/// An append whose outcome is not known yet. A retry sends the same bytes even if the write key has
/// changed: a backend may assemble a long entry from the chunks of several attempts.
struct Pending {
    stored: Record,
    form: Form,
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

    /// Encrypts a new append, and keeps it as pending.
    fn encrypt(&self, mut record: Record) -> Body {
        let key = self.keys.keyring.write_key();
        let mut form = Form::Plain;
        if let Some(key) = &key.0 {
            form = self.keys.anchors.lock().choose(key, record.slot, record.body.len());
            let links = self.keys.history.lock().links_before(record.slot);
            record.body = entry::seal(key, &record, &links, form);
        }

        let body = record.body.clone();
        let mut pending = self.pending.lock();
        pending.truncate(MAX_PENDING - 1);
        pending.push_front(Pending { stored: record, form, key: Some(key) });
        body
    }

    /// Notes that `slot` holds the entry with `nonce`, whoever has appended it.
    fn note_committed(&self, slot: Slot, nonce: Nonce) {
        self.keys.history.lock().insert(slot, link_of(nonce));
        self.pending.lock().retain_mut(|append| {
            if append.form != Form::Plain
                && (append.stored.slot, append.stored.nonce) == (slot, nonce)
                && let Some(key) = append.key.as_ref().and_then(|key| key.0.as_ref())
            {
                self.keys.anchors.lock().note_committed(key.id, slot, append.form);
            }

            // Slots fill in order and never change, so no append to this slot or an earlier one can
            // land any more, and its key is free. Its bytes stay for a while, since the caller may
            // still retry it to learn the outcome.
            append.key.take_if(|_| append.stored.slot <= slot);
            slot.0.saturating_sub(append.stored.slot.0) < MAX_PENDING as u64
        });
    }

    async fn decrypt(&self, record: &mut Record) -> Result<(), JournalError> {
        let slot = record.slot;
        let failed = |error| self.read_error(slot, &error);
        let Some(sealed) = Sealed::parse(record).map_err(failed)? else {
            self.keys.keyring.check_clear_text().map_err(failed)?;
            self.keys.note_read(None);
            return Ok(());
        };

        let key = match sealed.form {
            Form::Reference(anchor) => match self.keys.keyring.referred_to(sealed.envelope) {
                Some(key) => key,
                None => self.key_of_anchor(anchor, slot).await?,
            },
            Form::Plain | Form::Anchor => {
                self.keys.keyring.load(sealed.envelope).await.map_err(failed)?
            }
        };
        let body = sealed.open(&key).map_err(failed)?;

        // The links are compared only now that they are known to be authentic.
        if let Some(earlier) = self.keys.history.lock().conflict(slot, sealed.links) {
            return Err(failed(Error::Damaged(format!(
                "it does not follow the entry or checkpoint at slot {earlier}: one of the two was \
                 rolled back or comes from another store"
            ))));
        }

        self.keys.note_read(Some(key));
        record.body = body;
        Ok(())
    }

    /// The data key for the entry at `slot`. Without its anchor, that entry counts as trimmed.
    async fn key_of_anchor(&self, anchor: Slot, slot: Slot) -> Result<Arc<DataKey>, JournalError> {
        let records = match self.inner.read(anchor, 1).await {
            Err(JournalError::Trimmed { first }) => {
                let first = anchor::first_readable(&*self.inner, slot, first).await?;
                return Err(JournalError::Trimmed { first });
            }
            records => records?,
        };
        let record = records.first().ok_or_else(|| anchor::not_readable_yet(anchor))?;

        let failed = |error| self.read_error(slot, &error);
        match Sealed::parse(record) {
            Ok(Some(sealed)) if sealed.form == Form::Anchor => {
                self.keys.keyring.load(sealed.envelope).await.map_err(failed)
            }
            _ => Err(failed(Error::Damaged(format!("slot {anchor} does not hold its data key")))),
        }
    }

    fn read_error(&self, slot: Slot, error: &Error) -> JournalError {
        let text = format!("cannot read the entry at slot {slot}: {error}");
        match error {
            Error::Damaged(_) => JournalError::Damaged(format!("{text}; restore from a backup")),
            // A running member tries again, since the KMS may return or the key be added to the
            // file. A start fails at once and names the key.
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
                    Err(error) if records.is_empty() => return Err(error),
                    Err(_) => break,
                }
                records.push(record);
            }
            Ok(records)
        }
        .boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        if self.keys.enabled
            && let Some(nonce) = nonce
        {
            self.note_committed(slot, nonce);
        }
        self.inner.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.tail()
    }

    fn ping(&self) -> BoxFuture<'_, Result<Duration, JournalError>> {
        self.inner.ping()
    }

    /// Keeps the anchors of the entries that stay, whichever member has appended them.
    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        if !self.keys.keyring.has_kms() {
            return self.inner.trim(before);
        }
        async move { self.inner.trim(anchor::first_needed(&*self.inner, before).await?).await }
            .boxed()
    }

    fn serve(&self, writers: journal::Writers) {
        self.inner.serve(writers);
    }

    fn gathers_for(&self) -> Option<Duration> {
        self.inner.gathers_for()
    }

    fn start_segment(&self) {
        self.keys.anchors.lock().start_anew();
        self.inner.start_segment();
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.inner.successor()
    }
}
