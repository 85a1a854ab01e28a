//! The buckets of the service: two backends and the archive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use account::AccountId;
use bytes::Bytes;
use futures::FutureExt;
use journal::Object;
use object_journal::service::{ErrorResponse, Response, Service, open_prefix};
use object_journal::{Address, Blob, Condition, Prefix};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::sleep;

use crate::machine::objects::{Objects, UNAVAILABLE};
use crate::runtime::heap;
use crate::runtime::rng::Rng;
use crate::runtime::trace::Trace;

pub(super) const JOURNALS: &str = "journals";
pub(super) const SECOND: &str = "second";
pub(super) const ARCHIVE: &str = "archive";

/// A handle to all buckets.
#[derive(Clone)]
pub(super) struct Buckets(Arc<Mutex<State>>);

struct State {
    by_name: BTreeMap<String, Objects>,
    archive: Mood,
    rng: Rng,
    writes: u64,
    trace: Trace,
}

/// How the archive answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mood {
    Willing,
    ReadOnly,
    Away,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    Write,
}

impl Buckets {
    pub(super) fn new(rng: Rng, trace: &Trace) -> Self {
        let by_name = [JOURNALS, SECOND, ARCHIVE].map(|name| (name.to_owned(), Objects::default()));
        let trace = trace.clone();
        let state =
            State { by_name: by_name.into(), archive: Mood::Willing, rng, writes: 0, trace };
        Self(Arc::new(Mutex::new(state)))
    }

    /// A client whose requests run on `runtime`, and so end with its process.
    pub(super) fn open(&self, address: &Address, runtime: &Handle) -> Prefix {
        let client = Client { buckets: self.clone(), name: address.bucket.clone() };
        open_prefix(Arc::new(client), address, runtime)
    }

    pub(super) fn set_archive(&self, mood: Mood) {
        self.0.lock().archive = mood;
    }

    /// The number of objects in a bucket.
    pub(super) fn count(&self, bucket: &str) -> u64 {
        self.0.lock().by_name[bucket].0.len() as u64
    }

    pub(super) fn keys(&self, bucket: &str) -> Vec<String> {
        self.0.lock().by_name[bucket].0.keys().cloned().collect()
    }

    /// The keys and contents of what a bucket has of an account.
    pub(super) fn of_account(&self, bucket: &str, id: AccountId) -> Vec<(String, Bytes)> {
        let id = id.to_string();
        let state = self.0.lock();
        let own = state.by_name[bucket].0.iter().filter(|(key, _)| key.contains(&id));
        own.map(|(key, blob)| (key.clone(), blob.bytes.clone())).collect()
    }

    /// Removes an object behind the back of the service.
    pub(super) fn lose(&self, bucket: &str, key: &str) {
        self.0.lock().by_name.get_mut(bucket).expect("a bucket").0.remove(key);
    }
}

struct Client {
    buckets: Buckets,
    name: String,
}

impl Client {
    /// What the bucket keeps is not the memory of the process that asks.
    async fn send<T>(
        &self,
        access: Access,
        request: impl FnOnce(&mut Objects, u64) -> Result<T, ErrorResponse>,
    ) -> Result<T, ErrorResponse> {
        let latency = self.buckets.0.lock().rng.between(2, 20);
        sleep(Duration::from_millis(latency)).await;

        let mut state = self.buckets.0.lock();
        let mood = if self.name == ARCHIVE { state.archive } else { Mood::Willing };
        if mood == Mood::Away || (mood == Mood::ReadOnly && access == Access::Write) {
            return Err(UNAVAILABLE);
        }
        if access == Access::Write {
            state.writes += 1;
            state.trace.sum(&[state.writes], self.name.as_bytes());
        }
        let version = state.writes;
        heap::uncharged(|| request(state.by_name.get_mut(&self.name).expect("a bucket"), version))
    }
}

impl Service for Client {
    fn put(&self, key: String, bytes: Bytes, condition: Condition) -> Response<'_, ()> {
        let write = move |objects: &mut Objects, version: u64| {
            objects.check(&key, condition)?;
            let blob = Blob { bytes: Bytes::copy_from_slice(&bytes), version: version.to_string() };
            objects.0.insert(key.as_str().to_owned(), blob);
            Ok(())
        };
        self.send(Access::Write, write).boxed()
    }

    fn get(&self, key: String) -> Response<'_, Blob> {
        self.send(Access::Read, move |objects, _| objects.get(&key)).boxed()
    }

    fn list(&self, prefix: String) -> Response<'_, Vec<Object>> {
        self.send(Access::Read, move |objects, _| Ok(objects.list(&prefix))).boxed()
    }

    fn list_deep(&self, prefix: String) -> Response<'_, Vec<Object>> {
        self.send(Access::Read, move |objects, _| Ok(objects.list_deep(&prefix))).boxed()
    }

    fn delete(&self, key: String) -> Response<'_, ()> {
        let delete = move |objects: &mut Objects, _| {
            objects.0.remove(&key);
            Ok(())
        };
        self.send(Access::Write, delete).boxed()
    }
}
