//! A store in memory with the faults and the defects of real ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use journal::Object;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::runtime::Handle;

use crate::Address;
use crate::bucket::Bucket;
use crate::error::Error;
use crate::refusal::Refusal;
use crate::store::{Blob, Condition, Store};

/// The error for this response of a store.
pub(super) fn refused(status: u16, body: &str) -> Error {
    Refusal::parse(status, body).of_store()
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Defect {
    IgnoresAbsent,
    IgnoresVersion,
    /// Checks the condition and writes in two steps.
    NotAtomic,
    /// Answers a third of the reads as if the object did not exist.
    MissesObjects,
    /// Answers every write with this status.
    Rejects(u16),
}

#[derive(Clone)]
struct Write {
    key: String,
    bytes: Bytes,
    condition: Condition,
}

pub(super) struct State {
    pub(super) objects: BTreeMap<String, Blob>,
    pub(super) defect: Option<Defect>,
    pub(super) writes: u64,
    /// The share of requests that fail.
    faults: f64,
    random: StdRng,
    /// A write that has timed out, and arrives before the next one.
    late: Option<Write>,
}

#[derive(Clone)]
pub(super) struct MemoryStore(pub(super) Arc<Mutex<State>>);

impl MemoryStore {
    pub(super) fn new(faults: f64) -> Self {
        let objects = BTreeMap::new();
        let random = StdRng::seed_from_u64(1);
        let state = State { objects, defect: None, writes: 0, faults, random, late: None };
        Self(Arc::new(Mutex::new(state)))
    }

    pub(super) fn bucket(&self, runtime: &Handle) -> Bucket {
        let address = Address::parse("s3://b/p").unwrap();
        let store = self.clone();
        Bucket::new(address, runtime, Box::new(move || Ok(Arc::new(store.clone())))).unwrap()
    }
}

impl State {
    fn write(&mut self, Write { key, bytes, condition }: Write) -> Result<(), Error> {
        let current = self.objects.get(&key).map(|blob| &blob.version);
        let holds = match (condition, self.defect) {
            (_, Some(Defect::Rejects(status))) => return Err(refused(status, "")),
            (Condition::Always, _)
            | (Condition::Absent, Some(Defect::IgnoresAbsent))
            | (Condition::Version(_), Some(Defect::IgnoresVersion)) => true,
            (Condition::Absent, _) => current.is_none(),
            (Condition::Version(version), _) => current == Some(&version),
        };
        if !holds {
            return Err(refused(412, ""));
        }
        self.writes += 1;
        self.objects.insert(key, Blob { bytes, version: self.writes.to_string() });
        Ok(())
    }

    fn maybe_fail(&mut self) -> Result<(), Error> {
        if self.random.random_bool(self.faults) { Err(refused(503, "")) } else { Ok(()) }
    }
}

#[async_trait]
impl Store for MemoryStore {
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error> {
        if self.0.lock().defect == Some(Defect::NotAtomic) && self.get(key, None).await.is_err() {
            tokio::task::yield_now().await;
            self.0.lock().objects.remove(key);
        }
        let mut state = self.0.lock();
        let write = Write { key: key.into(), bytes, condition };
        if let Some(late) = state.late.take() {
            drop(state.write(late));
        }
        let Err(error) = state.maybe_fail() else { return state.write(write) };
        match state.random.random_range(0..4) {
            0 => drop(state.write(write)),
            1 => state.late = Some(write),
            2 => return Err(refused(409, "<Code>ConditionalRequestConflict</Code>")),
            _ => return Err(refused(429, "")),
        }
        Err(error)
    }

    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error> {
        let mut state = self.0.lock();
        state.maybe_fail()?;
        let missing = || refused(404, "<Code>NoSuchKey</Code>");
        if state.defect == Some(Defect::MissesObjects) && state.random.random_ratio(1, 3) {
            return Err(missing());
        }
        let mut blob = state.objects.get(key).cloned().ok_or_else(missing)?;
        blob.bytes.truncate(limit.map_or(usize::MAX, |limit| limit as usize));
        Ok(blob)
    }

    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        let mut state = self.0.lock();
        state.maybe_fail()?;
        let is_child = |key: &str| key.strip_prefix(prefix).is_some_and(|name| !name.contains('/'));
        let children = state.objects.iter().rev().filter(|(key, _)| is_child(key));
        Ok(children
            .map(|(key, blob)| Object { name: key.clone(), size: blob.bytes.len() as u64 })
            .collect())
    }

    async fn list_deep(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        let mut state = self.0.lock();
        state.maybe_fail()?;
        let below = state.objects.iter().filter(|(key, _)| key.starts_with(prefix));
        Ok(below
            .map(|(key, blob)| Object { name: key.clone(), size: blob.bytes.len() as u64 })
            .collect())
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        let mut state = self.0.lock();
        state.maybe_fail()?;
        state.objects.remove(key);
        Ok(())
    }

    fn name(&self) -> String {
        "memory (TestStore)".into()
    }
}
