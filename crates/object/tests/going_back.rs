//! A bucket that goes back to an earlier state while a request is being repeated.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::ready;
use journal::{Append, Journal, Nonce, Object, Slot};
use object_journal::service::{ErrorResponse, Response, Service, open_journal};
use object_journal::{Blob, Condition};
use parking_lot::Mutex;

#[derive(Default)]
struct Bucket(Mutex<State>);

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Blob>,
    writes: u64,
    /// The next write fails, and these objects take the place of all.
    backup: Option<BTreeMap<String, Blob>>,
}

impl State {
    fn put(&mut self, key: String, bytes: Bytes, only_if: Condition) -> Result<(), ErrorResponse> {
        if let Some(backup) = self.backup.take() {
            self.objects = backup;
            return Err(ErrorResponse { status: 503, code: "SlowDown" });
        }

        let present = self.objects.get(&key).map(|blob| &blob.version);
        let holds = match only_if {
            Condition::Absent => present.is_none(),
            Condition::Version(version) => present == Some(&version),
            Condition::Always => true,
        };
        if !holds {
            return Err(ErrorResponse { status: 412, code: "PreconditionFailed" });
        }
        self.writes += 1;
        self.objects.insert(key, Blob { bytes, version: self.writes.to_string() });
        Ok(())
    }
}

impl Service for Bucket {
    fn put(&self, key: String, bytes: Bytes, condition: Condition) -> Response<'_, ()> {
        ready(self.0.lock().put(key, bytes, condition)).boxed()
    }

    fn get(&self, key: String) -> Response<'_, Blob> {
        let found = self.0.lock().objects.get(&key).cloned();
        ready(found.ok_or(ErrorResponse { status: 404, code: "NoSuchKey" })).boxed()
    }

    fn list(&self, prefix: String) -> Response<'_, Vec<Object>> {
        let mut listed = Vec::new();
        for (key, blob) in &self.0.lock().objects {
            if key.strip_prefix(&prefix).is_some_and(|name| !name.contains('/')) {
                listed.push(Object { name: key.clone(), size: blob.bytes.len() as u64 });
            }
        }
        ready(Ok(listed)).boxed()
    }

    fn list_deep(&self, _: String) -> Response<'_, Vec<Object>> {
        unreachable!("only an erasure lists all levels")
    }

    fn delete(&self, key: String) -> Response<'_, ()> {
        self.0.lock().objects.remove(&key);
        ready(Ok(())).boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_trim_does_not_pass_the_end_of_a_journal_that_has_gone_back() {
    let bucket = Arc::new(Bucket::default());
    let open = || open_journal(bucket.clone(), "c", Default::default());
    let journal = open().await.unwrap();
    let mut backup = None;
    for slot in 1..=9 {
        let appended = journal.append(Slot(slot), Nonce(slot.into()), Bytes::new()).await;
        assert!(matches!(appended, Append::Committed), "{appended:?}");
        if slot == 3 {
            backup = Some(bucket.0.lock().objects.clone());
        }
    }

    bucket.0.lock().backup = backup;
    // It does not matter whether this client notices the loss.
    drop(journal.trim(Slot(8)).await);
    assert!(bucket.0.lock().backup.is_none(), "the trim has tried to write");

    let later = open().await.unwrap();
    assert_eq!(later.tail().await, Ok(Slot(4)));
    assert_eq!(later.read(Slot(1), 1).await.unwrap()[0].nonce, Nonce(1));
}
