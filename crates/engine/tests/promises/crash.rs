//! Invariant 5: acknowledged writes survive any crash of the process.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command as Process, Stdio};
use std::sync::Arc;
use std::time::Duration;

use engine::{Engine, EngineError, Options};
use journal::faulty::Odds;
use journal::{Faulty, Journal, MemoryJournal};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::support::{Node, memory, put, reopen, replay};

const CLIENTS: usize = 16;

/// The puts of one client, which writes the numbers from 1 to its own key.
#[derive(Clone, Copy, Debug, Default)]
struct ClientLog {
    sent: i64,
    /// The highest acknowledged number; `revision` is its revision.
    acked: i64,
    revision: i64,
    /// The number of acknowledged puts.
    acks: i64,
    /// The number of puts that certainly had no effect.
    refused: i64,
}

type ClientLogs = Arc<Mutex<HashMap<usize, ClientLog>>>;

async fn client(engine: Engine, logs: ClientLogs, client: usize) {
    loop {
        let number = {
            let mut logs = logs.lock();
            let log = logs.entry(client).or_default();
            log.sent += 1;
            log.sent
        };
        let outcome = engine.commit(put(&format!("client{client}"), &number.to_string())).await;
        let mut logs = logs.lock();
        let log = logs.entry(client).or_default();
        match outcome {
            Ok(outcome) => {
                assert!(outcome.revision.0 > log.revision, "revisions go forward");
                (log.acked, log.revision) = (number, outcome.revision.0);
                log.acks += 1;
            }
            Err(EngineError::NoSpace) => log.refused += 1,
            Err(_) => return,
        }
    }
}

fn check(engine: &Engine, logs: &ClientLogs) {
    for (client, log) in &*logs.lock() {
        let found = crate::support::get(engine, &format!("client{client}"));
        let Some(kv) = found else {
            assert_eq!(log.acks, 0, "client {client}: {log:?}, but no key");
            continue;
        };
        let value: i64 = std::str::from_utf8(&kv.value).unwrap().parse().unwrap();
        assert!(value >= log.acked && value <= log.sent, "{value}: {log:?}");
        assert!(kv.mod_revision.0 >= log.revision, "{kv:?}: {log:?}");
        assert!(kv.version >= log.acks, "an acknowledged put is gone: {kv:?}: {log:?}");
        assert!(kv.version <= log.sent - log.refused, "one took effect twice: {kv:?} {log:?}");
    }
}

async fn rounds(
    rounds: u64,
    folder: &Path,
    mut open: impl FnMut(u64) -> Arc<dyn Journal>,
) -> (i64, u64) {
    let logs = ClientLogs::default();
    let mut checkpoint = 0;
    for round in 0..rounds {
        let mut random = StdRng::seed_from_u64(round);
        let journal = open(round);
        // Reads of a faulty journal may fail until the open times out, so retry.
        let options = Options { checkpoint_after: 8 << 10, ..Options::default() };
        let mut node = None;
        for _ in 0..20 {
            let folder = Some(folder.to_path_buf());
            node = Node::try_start(Arc::clone(&journal), folder, options.clone()).await.ok();
            if node.is_some() {
                break;
            }
        }
        let node = node.expect("opens in the end");
        check(&node.engine, &logs);
        checkpoint = node.engine.status().checkpoint.0.max(checkpoint);
        let load: Vec<_> = (0..CLIENTS)
            .map(|n| tokio::spawn(client(node.engine.clone(), Arc::clone(&logs), n)))
            .collect();
        tokio::time::sleep(Duration::from_micros(random.random_range(500..60_000))).await;
        node.kill().await;
        drop(journal);
        for client in load {
            client.await.expect("every client gets a response");
        }
    }
    let node = Node::try_start(open(rounds), Some(folder.to_path_buf()), Options::default()).await;
    let node = node.unwrap();
    check(&node.engine, &logs);
    node.stop().await;
    let acks = logs.lock().values().map(|log| log.acks).sum();
    (acks, checkpoint)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_acknowledged_is_lost_by_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (acks, checkpoint) = rounds(25, folder.path(), |_| reopen(dir.path())).await;
    assert!(acks > 100, "only {acks} acknowledged");
    assert!(checkpoint > 0, "no restart was from a checkpoint");
}

#[tokio::test(start_paused = true)]
async fn nothing_acknowledged_is_lost_by_a_crash_over_faults() {
    for seed in 0..6 {
        let folder = tempfile::tempdir().unwrap();
        let kept = Arc::new(Faulty::seeded(MemoryJournal::default(), seed, Odds::default()));
        let (acks, _) = rounds(12, folder.path(), |round| {
            if round == 12 {
                kept.heal();
            }
            Arc::<Faulty<MemoryJournal>>::clone(&kept)
        })
        .await;
        assert!(acks > 20, "only {acks} acknowledged");
    }
}

#[tokio::test]
async fn a_restart_has_the_same_digest() {
    let journal = memory();
    let node = Node::start(Arc::<MemoryJournal>::clone(&journal), Options::default()).await;
    for n in 0..100 {
        node.put(&format!("k{}", n % 10), &n.to_string()).await.unwrap();
    }
    let (slot, digest) = node.digest().await;
    node.stop().await;
    assert_eq!(replay(&*journal, slot).await.digest(), digest);
}

const CHILD: &str = "MERIDIAN_CRASH_DIR";

/// The work of the process that [`a_killed_process_loses_nothing`] kills.
async fn write_until_killed(dir: &Path) {
    let options = Options { checkpoint_after: 16 << 10, ..Options::default() };
    let folder = Some(dir.join("checkpoints"));
    let node = Node::try_start(reopen(&dir.join("log")), folder, options).await.unwrap();
    let clients = (0..CLIENTS).map(|client| {
        let engine = node.engine.clone();
        tokio::spawn(async move {
            let key = format!("client{client}");
            let start = crate::support::get(&engine, &key).map_or(0, |kv| kv.version);
            for number in start + 1..i64::MAX {
                let outcome = engine.commit(put(&key, &number.to_string())).await.unwrap();
                let mut out = std::io::stdout().lock();
                writeln!(out, "\nacked {client} {number} {}", outcome.revision).unwrap();
                out.flush().unwrap();
            }
        })
    });
    futures::future::join_all(clients).await;
}

#[tokio::test]
async fn a_killed_process_loses_nothing() {
    if let Some(dir) = std::env::var_os(CHILD) {
        return write_until_killed(Path::new(&dir)).await;
    }

    let dir = tempfile::tempdir().unwrap();
    let mut acked: HashMap<usize, (i64, i64)> = HashMap::new();
    for round in 0..8_u64 {
        let mut child = Process::new(std::env::current_exe().unwrap())
            .args(["--exact", "crash::a_killed_process_loses_nothing", "--nocapture"])
            .env(CHILD, dir.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let lifetime =
            Duration::from_millis(30 + StdRng::seed_from_u64(round).random_range(0..150));
        let mut record_ack = |line: &str| {
            let mut words = line.split(' ');
            if words.next() != Some("acked") {
                return false;
            }
            let mut number = || words.next().and_then(|word| word.parse::<i64>().ok());
            // The last line may be cut.
            if let (Some(client), Some(number), Some(revision)) = (number(), number(), number()) {
                acked.insert(usize::try_from(client).unwrap(), (number, revision));
            }
            true
        };
        while lines.next().is_some_and(|line| !record_ack(&line.unwrap())) {}
        let killer = std::thread::spawn(move || {
            std::thread::sleep(lifetime);
            child.kill().unwrap();
            child.wait().unwrap();
        });
        lines.map_while(Result::ok).for_each(|line| {
            record_ack(&line);
        });
        killer.join().unwrap();
        let journal = reopen(&dir.path().join("log"));
        let folder = Some(dir.path().join("checkpoints"));
        let node = Node::try_start(journal, folder, Options::default()).await.unwrap();
        for (client, (number, revision)) in &acked {
            let kv = node.get(&format!("client{client}")).expect("acknowledged");
            assert!(kv.version >= *number, "{kv:?}, acknowledged {number}");
            assert!(kv.mod_revision.0 >= *revision, "{kv:?}, acknowledged {revision}");
            assert_eq!(kv.value, kv.version.to_string(), "each took effect once");
        }
        node.stop().await;
    }
    assert_eq!(acked.len(), CLIENTS);
}
