//! Members of different levels on one journal. No entry is written that some member cannot apply,
//! and a member that meets an entry above its level stops with an explanation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use engine::replication::{Role, held_back};
use engine::{Engine, EngineError};
use journal::{JournalError, MemoryJournal, Slot};
use parking_lot::Mutex;
use state::{ClusterVersion, Command, Entry, Level, MemberId, State};
use tokio::task::JoinHandle;

use super::altered_journal::AlteredJournal;
use super::cluster::{Cluster, TestMember, assert_agree};
use super::slow_journal::SlowJournal;
use crate::support::{Node, get, put};

const OLD: Level = Level(1);
const NEW: Level = Level::NEWEST;

fn takes_newest() -> String {
    format!("takes level {NEW}")
}
/// The milliseconds within which a member starts and the level rises.
const OFFSETS: u64 = 80;

fn memory() -> Cluster {
    Cluster::new(Arc::new(MemoryJournal::default()))
}

fn level(of: &TestMember) -> Level {
    of.engine.status().cluster.level()
}

/// Waits until this member sees the cluster at the given level.
async fn wait_for_level(of: &TestMember, wanted: Level) {
    for _ in 0..1_000 {
        if level(of) == wanted {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!(
        "the level is {}, held back by {:?}",
        level(of),
        held_back(&of.engine.status().cluster, NEW)
    );
}

/// Clients that each update one key through all members in turn. A put of unknown outcome may take
/// effect at most once.
struct Load {
    engines: Arc<Mutex<Vec<Engine>>>,
    ended: Arc<AtomicBool>,
    clients: Vec<JoinHandle<u64>>,
}

impl Load {
    fn begin(of: &[&TestMember]) -> Self {
        let engines = of.iter().map(|one| one.engine.clone()).collect();
        let engines = Arc::new(Mutex::new(engines));
        let ended = Arc::new(AtomicBool::new(false));
        let clients =
            (0..6).map(|n| tokio::spawn(client(n, Arc::clone(&engines), Arc::clone(&ended))));
        Self { clients: clients.collect(), engines, ended }
    }

    /// Restarts the member at index `at` with another level.
    async fn replace(
        &self,
        cluster: &Cluster,
        at: usize,
        old: TestMember,
        level: Level,
    ) -> TestMember {
        tokio::time::sleep(Duration::from_millis(300)).await;
        if old.engine.cluster().role() == Role::Leader {
            old.engine.cluster().transfer_leadership(None).await.expect("a new leader");
        }
        old.stop().await;
        let new = cluster.start_at(at as u64 + 1, level).await;
        self.engines.lock()[at] = new.engine.clone();
        new
    }

    async fn end(self) {
        self.ended.store(true, Ordering::Release);
        for client in self.clients {
            assert!(client.await.expect("no client has failed") > 20, "too few puts");
        }
    }
}

async fn client(n: usize, engines: Arc<Mutex<Vec<Engine>>>, ended: Arc<AtomicBool>) -> u64 {
    let key = format!("count-{n}");
    let mut least = 0;
    let mut most = 0;
    let mut turn = n;
    while !ended.load(Ordering::Acquire) {
        turn += 1;
        let engine = engines.lock()[turn % 3].clone();
        match engine.commit_for_response(put(&key, &turn.to_string())).await {
            Ok(outcome) => {
                let before = crate::support::replaced_version(&outcome);
                assert!((least..=most).contains(&before), "{key}: {before} puts took effect");
                (least, most) = (before + 1, before + 1);
            }
            Err(EngineError::Timeout | EngineError::Unavailable(_)) => most += 1,
            Err(EngineError::Stopped) => {}
            Err(error) => panic!("{error}"),
        }
        tokio::time::sleep(Duration::from_millis(7)).await;
    }
    let engine = engines.lock()[0].clone();
    engine.linearizable_view().await.unwrap();
    let version = get(&engine, &key).map_or(0, |kv| kv.version);
    assert!((least..=most).contains(&version), "{key}: {version} puts took effect");
    version.unsigned_abs()
}

#[tokio::test(start_paused = true)]
async fn a_cluster_is_rolled_to_another_level_and_back_under_load() {
    let cluster = memory();
    let [mut first, mut second, mut third] = [
        cluster.start_at(1, OLD).await,
        cluster.start_at(2, OLD).await,
        cluster.start_at(3, OLD).await,
    ];
    let load = Load::begin(&[&first, &second, &third]);
    // Upgrade two of three members and roll them back.
    for to in [NEW, OLD] {
        second = load.replace(&cluster, 1, second, to).await;
        first = load.replace(&cluster, 0, first, to).await;
        third.engine.linearizable_view().await.unwrap();
        let known = third.engine.status().cluster;
        assert_eq!([1, 2, 3].map(|id| known.members()[&MemberId(id)].level), [to, to, OLD]);
        assert_eq!(level(&third), OLD);
    }
    // Upgrade all members, which is irreversible.
    third = load.replace(&cluster, 2, third, NEW).await;
    second = load.replace(&cluster, 1, second, NEW).await;
    assert_eq!(level(&third), OLD, "the first holds them back");
    first = load.replace(&cluster, 0, first, NEW).await;
    for one in [&first, &second, &third] {
        wait_for_level(one, NEW).await;
    }
    tokio::time::sleep(Duration::from_millis(300)).await;
    load.end().await;
    assert_agree(&[&first, &second, &third]).await;
    third.stop().await;
    let refused = cluster.try_start_at(3, OLD).await.err().expect("it is refused").to_string();
    assert!(refused.contains(&takes_newest()) && refused.contains("--hold-level"), "{refused}");
    let third = cluster.start(3).await;
    assert_agree(&[&first, &second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn member_of_a_lower_level_blocks_the_raise() {
    let cluster = memory();
    let first = cluster.start_at(1, NEW).await;
    let second = cluster.start_at(2, NEW).await;
    let raise = || Command::LevelRaise { level: NEW };
    let held = first.engine.commit(raise()).await;
    let Err(EngineError::HeldBack(why)) = &held else { panic!("{held:?}") };
    assert!(why.contains("which has not started"), "{why}");
    let third = cluster.start_at(3, OLD).await;
    for one in [&first, &second, &third] {
        one.engine.linearizable_view().await.unwrap();
        let held = one.engine.commit(raise()).await;
        let Err(EngineError::HeldBack(why)) = &held else { panic!("{held:?}") };
        let words = [&takes_newest(), "the cluster's is 1", "member3, which can apply level 1"];
        assert!(words.iter().all(|words| why.contains(words)), "{why}");
        assert_eq!(one.engine.status().cluster.level(), OLD);
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(level(&first), OLD, "the level must not rise by itself");
    // A removed member no longer blocks the raise.
    first.engine.commit(Command::MemberRemove { member: third.member }).await.unwrap();
    for one in [&first, &second] {
        wait_for_level(one, NEW).await;
        assert_eq!(held_back(&one.engine.status().cluster, NEW), None);
        one.engine.commit(raise()).await.unwrap().result.expect("the level is reached");
    }
    assert_agree(&[&first, &second]).await;
}

#[tokio::test]
async fn single_server_is_limited_by_its_own_level() {
    let options = engine::Options { level: OLD, ..engine::Options::default() };
    let node = Node::start(Arc::new(MemoryJournal::default()), options).await;
    let held = node.engine.commit(Command::LevelRaise { level: NEW }).await;
    let Err(EngineError::HeldBack(why)) = &held else { panic!("{held:?}") };
    assert!(why.contains("this member goes up to level 1"), "{why}");
}

#[tokio::test(start_paused = true)]
async fn joining_member_of_a_lower_level_is_refused_without_a_trace() {
    let cluster = memory();
    let [first, second, third] = cluster.three().await;
    wait_for_level(&first, NEW).await;
    assert_agree(&[&first, &second, &third]).await;
    let before = first.engine.status().applied;
    let refused = cluster.try_start_at(4, OLD).await.err().expect("it is refused").to_string();
    let words = ["the journal's entry at slot", &takes_newest(), "held at level 1"];
    assert!(words.iter().all(|words| refused.contains(words)), "{refused}");
    assert_agree(&[&first, &second, &third]).await;
    assert_eq!(first.engine.status().cluster.members().len(), 3);
    assert_eq!(first.engine.status().applied, before, "it has written nothing");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn checkpoint_above_the_members_level_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = memory();
    cluster.folder = Some(folder.path().to_owned());
    cluster.options.checkpoint_after = 20_000;
    let [first, second, third] = cluster.three().await;
    wait_for_level(&first, NEW).await;
    let raised = first.engine.status().applied.0;
    loop {
        let there = cluster.journal.read(Slot(raised), 1).await;
        if matches!(there, Err(JournalError::Trimmed { .. })) {
            break;
        }
        second.engine.commit(put("key", &"v".repeat(1_000))).await.unwrap();
    }
    // The entry that raised the level is trimmed, so the checkpoint must carry it.
    let refused = cluster.try_start_at(4, OLD).await.err().expect("it is refused").to_string();
    assert!(refused.contains("the checkpoint at slot"), "{refused}");
    assert!(refused.contains(&takes_newest()), "{refused}");
    let fourth = cluster.start_at(4, NEW).await;
    assert_agree(&[&first, &second, &third, &fourth]).await;
}

#[tokio::test(start_paused = true)]
async fn joining_member_of_an_older_version_is_refused_without_a_trace() {
    let mut cluster = memory();
    cluster.version = ClusterVersion { major: 3, minor: 8 };
    let [first, second, third] = cluster.three().await;
    wait_for_level(&first, NEW).await;
    cluster.version = ClusterVersion { major: 3, minor: 7 };
    let refused = cluster.try_start(4).await.err().expect("it is refused").to_string();
    let words = ["the cluster's version is 3.8.0", "speaks 3.7.0 at most", "start the version"];
    assert!(words.iter().all(|words| refused.contains(words)), "{refused}");
    assert_agree(&[&first, &second, &third]).await;
    assert_eq!(first.engine.status().cluster.members().len(), 3);
}

/// Replaces marked entries with a command that only a later version could write.
fn with_unknown_command(body: &Bytes) -> Bytes {
    let marked = body.windows(7).any(|bytes| bytes == b"unknown");
    if marked { Bytes::from_static(b"\xe5\x01\x01\x02\x7f\x00\x01") } else { body.clone() }
}

#[tokio::test(start_paused = true)]
async fn unknown_entry_stops_only_the_member_that_cannot_apply_it() {
    let journal = MemoryJournal::default();
    let cluster = Cluster::new(Arc::new(journal.clone()));
    let first = cluster.start(1).await;
    let second = cluster.start(2).await;
    let altered = || Arc::new(AlteredJournal(journal.clone(), with_unknown_command));
    let third = cluster.try_start_on(altered(), 3).await.unwrap();
    wait_for_level(&third, NEW).await;
    // The members register once the level allows it, and the put must be the last entry.
    tokio::time::sleep(Duration::from_secs(2)).await;
    // The third member reads the journal while it waits for its own command.
    cluster.network.cut(MemberId(1), MemberId(3), true);
    second.engine.commit(put("unknown", "to some")).await.unwrap();
    let slot = first.engine.status().applied;
    let engine = third.engine.clone();
    let stopped = engine.commit(put("after", "that")).await.expect_err("it stops").to_string();
    let words = [
        &format!("the journal's entry at slot {slot} cannot be understood"),
        "command 127 at byte 4 was made by a newer version",
        "start the version of Meridian that wrote it",
    ];
    assert!(words.iter().all(|words| stopped.contains(words)), "{stopped}");
    assert!(engine.stopping());
    assert!(get(&engine, "unknown").is_none(), "the unknown entry must not be applied");
    third.kill().await;
    // A restart fails too.
    let refused =
        cluster.try_start_on(altered(), 3).await.err().expect("it is refused").to_string();
    assert!(words.iter().all(|words| refused.contains(words)), "{refused}");
    // The others are unaffected, and a version that knows the command can replace the member.
    second.engine.commit(put("key", "value")).await.unwrap();
    cluster.network.cut(MemberId(1), MemberId(3), false);
    let third = cluster.start(3).await;
    assert_agree(&[&first, &second, &third]).await;
    assert!(get(&third.engine, "after").is_none());
}

/// An added member that has not started may be of any level. A raise appended after the addition
/// would be refused, but would still stop that member.
#[tokio::test(start_paused = true)]
async fn a_raise_waits_until_all_before_it_is_applied() {
    let mut raised = 0;
    for offset in 0..OFFSETS {
        let cluster = Cluster::new(Arc::new(SlowJournal::default()));
        let first = cluster.start(1).await;
        let second = cluster.start(2).await;
        cluster.start_at(3, OLD).await.stop().await;
        let peer_urls = vec!["http://late:2380".to_owned()];
        let add = Command::MemberAdd { member: MemberId(9), peer_urls, learner: false };
        let added = async {
            tokio::time::sleep(Duration::from_millis(offset)).await;
            first.engine.commit(add).await.unwrap().result.unwrap();
        };
        let (third, ()) = tokio::join!(cluster.start_at(3, NEW), added);
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert_agree(&[&first, &second, &third]).await;
        let mut state = State::default();
        let tail = cluster.journal.tail().await.unwrap();
        while state.slot().0 + 1 < tail.0 {
            let from = state.slot().next();
            for record in cluster.journal.read(from, 1 << 20).await.unwrap() {
                let entry = Entry::decode(&record.body).unwrap();
                let outcomes = state.apply(record.slot, &entry);
                for (command, outcome) in entry.commands.iter().zip(outcomes) {
                    if matches!(command, Command::LevelRaise { .. }) {
                        assert!(outcome.result.is_ok(), "{offset} ms: {outcome:?}");
                        raised += 1;
                    }
                }
            }
        }
    }
    assert!((1..OFFSETS).contains(&raised), "{raised}: both orders must occur");
}
