//! Tests of the formats and the journal wrapper. `rotation/tests.rs` tests clusters.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::executor::block_on;
use futures::future::{BoxFuture, FutureExt, ready};
use journal::{Append, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use parking_lot::Mutex;

use crate::{Encryption, Error, Kms, KmsError, Provider, Wrapped};

const VALUE: Bytes = Bytes::from_static(b"a known value");

fn key(secret: u8) -> Provider {
    Provider::file("aesgcm", "k", &[secret; 32])
}

/// The annotations of [`annotating_kms`]: large enough for anchors.
pub(crate) const ANNOTATION_BYTES: usize = 2 << 10;

pub(crate) fn annotating_kms() -> Provider {
    Provider::Kms(Arc::new(AnnotatingKms))
}

struct AnnotatingKms;

impl Kms for AnnotatingKms {
    fn name(&self) -> &'static str {
        "annotating"
    }
    fn key_id(&self) -> Result<String, KmsError> {
        Ok("1".to_owned())
    }
    fn encrypt(&self, secret: &[u8]) -> Result<Wrapped, KmsError> {
        Ok(Wrapped { key_id: self.key_id()?, bytes: [&[0; ANNOTATION_BYTES], secret].concat() })
    }
    fn decrypt(&self, _: &str, wrapped: &[u8]) -> Result<Vec<u8>, KmsError> {
        Ok(wrapped[ANNOTATION_BYTES..].to_vec())
    }
}

fn with(providers: &[Provider]) -> Encryption {
    Encryption::new(providers.to_vec()).expect("file keys")
}

/// The stored form of three entries.
fn stored(encryption: &Encryption) -> Vec<Record> {
    let inner: Arc<dyn Journal> = Arc::new(MemoryJournal::default());
    let journal = encryption.journal(Arc::clone(&inner));
    for slot in 1..=3 {
        block_on(journal.append(Slot(slot), Nonce(rand::random()), VALUE));
    }
    block_on(inner.read(Slot(1), usize::MAX)).expect("readable")
}

/// Stores `records` from slot 1 on, and decrypts those from slot `from` on.
fn replay(encryption: &Encryption, records: &[Record], from: u64) -> Result<(), JournalError> {
    let inner = MemoryJournal::default();
    for (slot, record) in (1..).zip(records) {
        block_on(inner.append(Slot(slot), record.nonce, record.body.clone()));
    }
    let journal = encryption.journal(Arc::new(inner));
    for slot in from..=3 {
        assert_eq!(block_on(journal.read(Slot(slot), 1))?[0].body, VALUE);
    }
    Ok(())
}

#[test]
fn without_providers_nothing_changes() {
    for encryption in [Encryption::default(), with(&[Provider::Identity, key(1)])] {
        assert_eq!(stored(&encryption)[0].body, VALUE);
        assert_eq!(encryption.write_key().seal(b"name", VALUE), VALUE);
        assert_eq!(encryption.seal_checkpoint(Slot(1)).seal(&VALUE), &VALUE[..]);
    }
}

#[test]
fn every_changed_or_missing_byte_of_an_entry_is_detected() {
    let reader = with(&[key(2), key(1)]);
    let mut records = stored(&with(&[key(1)]));
    assert_eq!(replay(&reader, &records, 1), Ok(()));
    let body = records[1].body.to_vec();
    assert!(!body.windows(VALUE.len()).any(|window| window == VALUE));
    for index in 0..body.len() {
        let mut changed = body.clone();
        changed[index] ^= 1;
        for damaged in [changed, body[..index].to_vec()] {
            records[1].body = damaged.into();
            let error = replay(&reader, &records, 1).expect_err("damaged");
            assert!(error.to_string().contains("slot 2"), "{error}");
        }
    }
}

#[test]
fn moved_and_replaced_entries_are_named() {
    let writer = with(&[key(1)]);
    let ours = stored(&writer);
    let other = stored(&writer.for_other_store());
    let other_nonce = Record { nonce: Nonce(7), ..ours[1].clone() };
    let clear = Record { body: VALUE, ..ours[1].clone() };
    for (records, expected) in [
        ([&ours[0], &ours[2], &ours[1]], "changed, moved or replaced"),
        ([&ours[0], &other_nonce, &ours[2]], "changed, moved or replaced"),
        ([&other[0], &ours[1], &ours[2]], "at slot 1: one of the two was rolled back"),
        ([&ours[0], &other[1], &other[2]], "at slot 1: one of the two was rolled back"),
        ([&ours[0], &clear, &ours[2]], "no identity provider"),
    ] {
        let error = replay(&with(&[key(1)]), &records.map(Record::clone), 1);
        let error = error.expect_err(expected).to_string();
        assert!(error.contains("entry at slot 2") && error.contains(expected), "{error}");
    }
}

#[test]
fn a_missing_or_wrong_key_is_named_and_is_not_damage() {
    let records = stored(&with(&[key(1)]));
    for (reader, remedy) in [
        (Encryption::default(), "pass the file"),
        (with(&[Provider::Identity]), "add that key"),
        (with(&[key(2)]), "another secret"),
    ] {
        let Err(JournalError::Encrypted(why)) = replay(&reader, &records, 1) else {
            panic!("expected: {remedy}");
        };
        assert!(why.contains(&key(1).name()) && why.contains(remedy), "{why}");
    }
}

#[test]
fn checkpoint_blocks_are_bound_to_their_file_and_order() {
    let encryption = with(&[key(1)]);
    let [(header, ours), (_, other)] = [(); 2].map(|()| {
        let mut sealer = encryption.seal_checkpoint(Slot(1));
        let blocks = [(); 2].map(|()| BytesMut::from(sealer.seal(&VALUE)));
        (sealer.header().expect("encrypted").to_vec(), blocks)
    });
    let open = |blocks: [&BytesMut; 2]| {
        let mut cipher = encryption.open_checkpoint(Some(&header))?.expect("encrypted");
        blocks.into_iter().try_for_each(|block| cipher.open(&mut block.clone()))
    };
    assert_eq!(open([&ours[0], &ours[1]]), Ok(()));
    for blocks in [[&ours[1], &ours[0]], [&ours[0], &ours[0]], [&ours[0], &other[1]]] {
        assert!(matches!(open(blocks), Err(Error::Damaged(_))));
    }
}

#[test]
fn a_checkpoint_is_bound_to_its_journal() {
    let writer = with(&[key(1)]);
    let ours = stored(&writer);
    let other = stored(&with(&[key(1)]));
    for (records, matches) in [(ours, true), (other, false)] {
        let reader = with(&[key(1)]);
        assert!(reader.open_checkpoint(writer.seal_checkpoint(Slot(2)).header()).is_ok());
        assert_eq!(replay(&reader, &records, 3).is_ok(), matches);
    }
}

#[test]
fn an_object_is_bound_to_its_context() {
    let sealed = with(&[key(1)]).write_key().seal(b"a", VALUE);
    let reader = with(&[key(1)]);
    assert_eq!(reader.open(b"a", sealed.clone()), Ok(VALUE));
    assert!(matches!(reader.open(b"b", sealed), Err(Error::Damaged(_))));
    assert!(matches!(reader.open(b"a", VALUE), Err(Error::Key(_))));
}

#[test]
fn a_retry_sends_the_same_bytes_after_the_key_has_changed() {
    let encryption = with(&[key(1)]);
    let inner = Arc::new(Scripted::default());
    let journal = encryption.journal(inner.clone());
    let keyring = &encryption.keys.keyring;
    for keys_in_use in [2, 2, 1] {
        block_on(journal.append(Slot(1), Nonce(1), VALUE));
        keyring.set_write_key(None);
        assert_eq!(keyring.writing().len(), keys_in_use);
    }
    let sent = inner.0.lock();
    assert!(sent.iter().all(|body| *body == sent[0] && *body != VALUE));
}

/// Records appends. The first has an unknown outcome, the second is refused, the third commits.
#[derive(Default)]
struct Scripted(Mutex<Vec<Bytes>>);

type Response<'a, T> = BoxFuture<'a, Result<T, JournalError>>;

impl Journal for Scripted {
    fn append(&self, _: Slot, _: Nonce, body: Bytes) -> BoxFuture<'_, Append> {
        let mut sent = self.0.lock();
        let error = JournalError::Unavailable(String::new());
        sent.push(body);
        let outcome = match sent.len() {
            1 => Append::Unknown(error),
            2 => Append::Refused(error),
            _ => Append::Committed,
        };
        ready(outcome).boxed()
    }
    fn read(&self, _: Slot, _: usize) -> Response<'_, Vec<Record>> {
        unreachable!()
    }
    fn remember(&self, _: Slot, _: Option<Nonce>) {}
    fn tail(&self) -> Response<'_, Slot> {
        unreachable!()
    }
    fn trim(&self, _: Slot) -> Response<'_, ()> {
        unreachable!()
    }
    fn seal(&self, _: Successor) -> Response<'_, Slot> {
        unreachable!()
    }
    fn successor(&self) -> Response<'_, Option<Successor>> {
        unreachable!()
    }
}
