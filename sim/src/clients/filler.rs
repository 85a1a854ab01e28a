//! A client that uses up a single server's disk or memory, and then does what the manual says: it
//! deletes and compacts.
//!
//! The rules: puts are refused once the resource is used up; deletes, revocations and compactions
//! never are; and puts are accepted again afterwards, without a restart. `full_disk.rs` and
//! `memory_cap.rs` put these steps together.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

use super::workload::Worker;
use crate::oracle::history::{KeyRange, LeaseId, Op, Outcome, Put, Refusal, Revision};
use crate::runtime::node::Node;

/// The server that is filled.
pub(crate) const SERVER: Node = Node(1);
/// The range of this client's keys, which no other client writes.
pub(crate) const FIRST_KEY: &[u8] = b"z";
pub(crate) const END_KEY: &[u8] = b"{";

/// The pause after a call that has not succeeded.
const RETRY: Duration = Duration::from_millis(100);

/// What the client is waiting for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    #[default]
    Filling,
    Refusal,
    Deletes,
    Compaction,
    FreedSpace,
    WritesAgain,
    Done,
}

impl Stage {
    /// The violation, if the client never gets beyond this stage.
    pub(crate) const fn failure(self) -> Option<&'static str> {
        match self {
            Self::Filling => Some("puts are not accepted although there is room"),
            Self::Refusal => Some("puts are not refused although there is no room"),
            Self::Deletes => Some("a full store takes no delete"),
            Self::Compaction => Some("a full store takes no compaction"),
            Self::FreedSpace => Some("deleting and compacting frees no disk space"),
            Self::WritesAgain => Some("puts are still refused after deleting and compacting"),
            Self::Done => None,
        }
    }
}

/// The lengths of a key and its value.
#[derive(Clone, Copy)]
pub(crate) struct Lengths {
    pub(crate) key: usize,
    pub(crate) value: usize,
}

/// What became of a put.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    Accepted,
    NoSpace,
    Other,
}

/// The client. The world reads its stage.
pub(crate) struct Filler {
    pub(crate) worker: Worker,
    stage: Arc<Mutex<Stage>>,
    keys: u64,
}

impl Filler {
    pub(crate) fn new(worker: Worker, stage: &Arc<Mutex<Stage>>) -> Self {
        Self { worker, stage: Arc::clone(stage), keys: 0 }
    }

    pub(crate) fn enter(&self, stage: Stage) {
        self.worker.workload.record(self.worker.node, format_args!("waits for: {stage:?}"));
        *self.stage.lock() = stage;
    }

    /// Puts a new key.
    pub(crate) async fn put(&mut self, lengths: Lengths) -> Answer {
        let key = self.new_key(lengths.key);
        let value = padded(&format!("filler-{}", self.keys), lengths.value);
        match self.call(Op::Put(Put { key, value, lease: LeaseId(0), prev_kv: false })).await {
            Some(Outcome::Done { .. }) => Answer::Accepted,
            outcome if is_no_space(outcome.as_ref()) => Answer::NoSpace,
            _ => Answer::Other,
        }
    }

    /// Deletes a key that does not exist, which takes as much of the journal as the key is long.
    pub(crate) async fn delete_nothing(&mut self, key_bytes: usize) {
        let range = KeyRange { key: self.new_key(key_bytes), end: Vec::new() };
        self.call(Op::Delete { range, prev_kv: false }).await;
    }

    /// Deletes all that this client has put, and compacts the history.
    pub(crate) async fn delete_and_compact(&mut self) {
        self.enter(Stage::Deletes);
        let revision = self.delete_all().await;

        self.enter(Stage::Compaction);
        loop {
            let outcome = self.call(Op::Compact { revision }).await;
            if let Some(Outcome::Done { .. } | Outcome::Refused(Refusal::Compacted)) = outcome {
                return;
            }
        }
    }

    /// Returns once a put is accepted.
    pub(crate) async fn write_again(&mut self) {
        self.enter(Stage::WritesAgain);
        while self.put(Lengths { key: 0, value: 0 }).await != Answer::Accepted {}
    }

    async fn delete_all(&mut self) -> Revision {
        loop {
            let range = KeyRange { key: FIRST_KEY.to_vec(), end: END_KEY.to_vec() };
            let outcome = self.call(Op::Delete { range, prev_kv: false }).await;
            if let Some(Outcome::Done { revision, .. }) = outcome {
                return revision;
            }
        }
    }

    fn new_key(&mut self, bytes: usize) -> Vec<u8> {
        self.keys += 1;
        padded(&format!("z{:05}", self.keys), bytes)
    }

    async fn call(&mut self, op: Op) -> Option<Outcome> {
        let outcome = self.worker.call(SERVER, op).await;
        if !matches!(outcome, Some(Outcome::Done { .. })) {
            sleep(RETRY).await;
        }
        outcome
    }
}

fn padded(text: &str, bytes: usize) -> Vec<u8> {
    let mut padded = vec![b'.'; bytes.max(text.len())];
    padded[..text.len()].copy_from_slice(text.as_bytes());
    padded
}

pub(crate) fn is_no_space(outcome: Option<&Outcome>) -> bool {
    matches!(outcome, Some(Outcome::Refused(Refusal::Other(why))) if why.contains("space exceeded"))
}
