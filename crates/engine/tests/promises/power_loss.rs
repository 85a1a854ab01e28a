//! Invariant 5 under power loss: the engine runs on a recording disk, which is crashed after every
//! operation with various subsets of the unsynced writes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engine::{Engine, Options};
use journal::{FileJournal, FileOptions};
use parking_lot::Mutex;

use crate::disk::{Keeps, Recorder};
use crate::support::{Node, put};

const DIR: &str = "/journal";
const CLIENTS: usize = 8;
const PUTS: usize = 8;

fn open(disk: &Recorder) -> Arc<FileJournal> {
    let options = FileOptions {
        segment_bytes: 12 << 10,
        confirm_after: Duration::from_millis(5),
        on_fault: Arc::new(|what| panic!("the disk failed: {what}")),
        ..FileOptions::default()
    };
    let opened = FileJournal::open_on(Arc::new(disk.clone()), Path::new(DIR), options);
    Arc::new(opened.expect("opens").0)
}

/// An acknowledged put and the number of disk operations at that time.
struct Acknowledged {
    key: String,
    value: String,
    revision: i64,
    disk_ops: usize,
}

#[derive(Default)]
struct Recording {
    disk: Recorder,
    acknowledged: Mutex<Vec<Acknowledged>>,
}

async fn client(engine: Engine, recording: Arc<Recording>, run: usize, client: usize) {
    for number in 0..PUTS {
        let key = format!("client{client}");
        // Some values fill most of a segment.
        let value = format!("{run}.{number}.{}", "v".repeat((client * number * 97) % 4000));
        let outcome = engine.commit(put(&key, &value)).await.expect("taken");
        let revision = outcome.revision.0;
        let disk_ops = recording.disk.ops();
        recording.acknowledged.lock().push(Acknowledged { key, value, revision, disk_ops });
    }
}

/// Runs the engine twice under load.
async fn load() -> Arc<Recording> {
    let recording = Arc::new(Recording::default());
    for run in 0..2 {
        let node = Node::start(open(&recording.disk), Options::default()).await;
        let clients = (0..CLIENTS)
            .map(|n| tokio::spawn(client(node.engine.clone(), Arc::clone(&recording), run, n)));
        for ended in futures::future::join_all(clients).await {
            ended.expect("no client fails");
        }
        node.stop().await;
    }
    recording
}

/// Opens a crash image and compares it with the puts acknowledged before the crash.
async fn check_image(
    recording: &Recording,
    files: BTreeMap<PathBuf, Vec<u8>>,
    at: usize,
    what: &str,
) {
    let node = Node::start(open(&Recorder::with(files)), Options::default()).await;
    let revision = node.engine.view().revision().0;
    let acknowledged =
        recording.acknowledged.lock().iter().map(|ack| (ack.revision, ack.disk_ops)).max();
    assert!(revision <= acknowledged.expect("some").0, "{what}: revisions that no client wrote");
    let newest = recording
        .acknowledged
        .lock()
        .iter()
        .filter(|ack| ack.disk_ops <= at)
        .map(|ack| ack.revision)
        .max();
    assert!(revision >= newest.unwrap_or(1), "{what}: acknowledged, and lost");
    let mut expected: BTreeMap<String, (i64, String)> = BTreeMap::new();
    for ack in recording.acknowledged.lock().iter().filter(|ack| ack.revision <= revision) {
        let newest = expected.entry(ack.key.clone()).or_default();
        if ack.revision > newest.0 {
            *newest = (ack.revision, ack.value.clone());
        }
    }
    for (key, (revision, value)) in expected {
        let kv = node.get(&key).unwrap_or_else(|| panic!("{what}: {key} is not there"));
        assert_eq!(
            (kv.mod_revision.0, &kv.value[..]),
            (revision, value.as_bytes()),
            "{what}: {key}"
        );
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_writes_survive_power_loss() {
    let recording = load().await;
    let mut images = 0;
    let ops = recording.disk.ops();
    for at in 0..=ops {
        let seed = at as u64;
        for keeps in [Keeps::Nothing, Keeps::Everything, Keeps::Some(seed), Keeps::Some(seed + 1)] {
            let what = format!("operation {at} of {ops}, {keeps:?}");
            check_image(&recording, recording.disk.crash(at, keeps), at, &what).await;
            images += 1;
        }
    }
    assert!(images > 200, "only {images} images");
}

/// Shows that the check can fail, using images from before the last acknowledgement.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[should_panic(expected = "acknowledged, and lost")]
async fn a_disk_that_lied_is_noticed() {
    let recording = load().await;
    let ops = recording.disk.ops();
    for at in (0..ops).rev() {
        check_image(&recording, recording.disk.crash(at, Keeps::Nothing), ops, "planted").await;
    }
}
