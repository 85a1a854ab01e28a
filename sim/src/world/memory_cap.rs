//! A server with a memory limit, a store that is larger than its memory, and a cap on what its
//! process may allocate.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;

use super::CLIENTS;
use super::filler::{Answer, Filler, Lengths, Stage};
use super::heap::Account;
use super::workload::Workload;
use crate::oracle::history::{Call, EventKind, Log, Op, Revision};

const MIB: u64 = 1 << 20;
/// The part of a memory limit that is left to the program (`docs/reference/sizing.md`), and the
/// least that values need of it.
const PROGRAM: u64 = 32 * MIB;
const VALUES: u64 = 16 * MIB;
/// The memory that keys may take. It is small, so that few puts reach it.
const KEYS: u64 = MIB;

/// The server's `--memory-limit`.
pub(super) const LIMIT: u64 = PROGRAM + VALUES + KEYS;
/// The part of `PROGRAM` that is set aside for code, stacks and the waste of an allocator. The rest
/// is for buffers.
const NOT_ALLOCATED: u64 = 24 * MIB;
/// The most that the process may allocate. It may exceed its limit by a quarter.
const CAP: u64 = LIMIT + LIMIT / 4 - NOT_ALLOCATED;

/// By the time that these keys fill the limit, their values are larger than the cap.
const RECORD: Lengths = Lengths { key: 8 << 10, value: 256 << 10 };
/// A key counts only once its value is on disk, so more than `KEYS` are accepted, but never this
/// many.
const TOO_MANY_RECORDS: u64 = 2 * KEYS / RECORD.key as u64;
/// The time that readers get with the full store, and with the emptied one.
const READING_TIME: Duration = Duration::from_secs(3);

/// Puts as fast as the server lets it until the keys fill the limit, and then frees the memory.
pub(super) async fn run(mut filler: Filler) {
    filler.enter(Stage::Refusal);
    let mut accepted = 0;
    loop {
        match filler.put(RECORD).await {
            Answer::Accepted => accepted += 1,
            Answer::NoSpace => break,
            Answer::Other => {}
        }
        if accepted == TOO_MANY_RECORDS {
            // The stage tells that no refusal came.
            return;
        }
    }
    filler.worker.workload.net.0.lock().counts.memories_filled += 1;
    sleep(READING_TIME).await;

    filler.delete_and_compact().await;
    filler.write_again().await;
    sleep(READING_TIME).await;
    filler.enter(Stage::Done);
}

/// The violation, if the process has ever held more than the cap.
pub(super) fn check(heap: &Account) -> Option<String> {
    let peak = heap.peak();
    (peak > CAP).then(|| {
        format!("holds {} MiB, but its memory limit allows {} MiB", peak.div_ceil(MIB), CAP / MIB)
    })
}

/// Adds the compactions that the server may have made by itself to the history, as calls with an
/// unknown outcome.
///
/// A compaction keeps the deletions at its revision. While keys fill the limit, the server then
/// compacts one revision further to be rid of them (`docs/reference/sizing.md`). Any other
/// compaction that nobody has asked for is still a finding.
pub(super) fn allow_own_compactions(workload: &Workload, log: &Log) {
    let deletions = log.events.iter().filter(|event| event.kind == EventKind::Delete);
    let deletions: BTreeSet<Revision> = deletions.map(|event| event.kv.mod_revision).collect();

    let mut history = workload.history.lock();
    let mut own = Vec::new();
    for call in &history.calls {
        let Op::Compact { mut revision } = call.op else { continue };
        while deletions.contains(&revision) {
            revision = Revision(revision.0 + 1);
            own.push(Call {
                client: CLIENTS.0.into(),
                id: workload.next_id(),
                end: None,
                op: Op::Compact { revision },
                outcome: None,
                ..*call
            });
        }
    }
    history.calls.extend(own);
}
