//! A client that gives a server with a memory limit a store that is larger than its memory.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;

use super::filler::{Answer, Filler, Lengths, Stage};
use super::workload::Workload;
use crate::member::memory_limit::KEYS;
use crate::oracle::history::{Call, EventKind, Log, Op, Revision};
use crate::runtime::node::CLIENTS;

/// By the time that these keys fill the limit, their values are larger than the cap.
const RECORD: Lengths = Lengths { key: 8 << 10, value: 256 << 10 };
/// A key counts only once its value is on disk, so more than `KEYS` are accepted, but never this
/// many.
const TOO_MANY_RECORDS: u64 = 2 * KEYS / RECORD.key as u64;
/// The time that readers get with the full store, and with the emptied one.
const READING_TIME: Duration = Duration::from_secs(3);

/// Puts as fast as the server lets it until the keys fill the limit, and then frees the memory.
pub(crate) async fn run(mut filler: Filler) {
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

/// Adds the compactions that the server may have made by itself to the history, as calls with an
/// unknown outcome.
///
/// A compaction keeps the deletions at its revision. While keys fill the limit, the server then
/// compacts one revision further to be rid of them (`docs/reference/sizing.md`). Any other
/// compaction that nobody has asked for is still a finding.
pub(crate) fn allow_own_compactions(workload: &Workload, log: &Log) {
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
