//! Rolling upgrades: clients of the other members wait neither for a member that stops or starts,
//! nor for the level to rise. Time is virtual, so every measured pause comes from a timer or the
//! journal.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::Role;
use state::Level;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, TestMember, assert_agree};
use super::slow_journal::SlowJournal;
use crate::support::put;

/// A client waits for the batch in flight, its own, and once for the entry that raises the level.
/// The rest is forwarding and the client's own sleep.
const MAX_PAUSE: Duration = Duration::from_millis(15);
/// The target for the pause of a leadership transfer.
const MAX_TRANSFER_PAUSE: Duration = Duration::from_millis(50);

/// A client that writes in a closed loop and measures its longest pause.
struct Client(JoinHandle<Duration>, tokio::sync::oneshot::Sender<()>);

impl Client {
    fn of(running: &TestMember) -> Self {
        let engine = running.engine.clone();
        let member = running.member;
        let (end, mut ended) = tokio::sync::oneshot::channel();
        let client = async move {
            let mut longest = Duration::ZERO;
            let mut last = Instant::now();
            let key = member.to_string();
            while ended.try_recv().is_err() {
                engine.commit(put(&key, "x")).await.expect("it is answered");
                longest = longest.max(last.elapsed());
                last = Instant::now();
                sleep(Duration::from_millis(1)).await;
            }
            longest
        };
        Self(tokio::spawn(client), end)
    }

    async fn longest(self) -> Duration {
        self.1.send(()).expect("the client is running");
        self.0.await.expect("it has not failed")
    }
}

async fn longest(clients: [Client; 2]) -> Duration {
    let [one, other] = clients;
    one.longest().await.max(other.longest().await)
}

fn slow_cluster() -> Cluster {
    Cluster::new(Arc::new(SlowJournal::default()))
}

#[tokio::test(start_paused = true)]
async fn follower_upgrade_and_level_raise_do_not_pause_clients() {
    let cluster = slow_cluster();
    let [first, mut second, third] = [
        cluster.start_at(1, Level(2)).await,
        cluster.start_at(2, Level(1)).await,
        cluster.start_at(3, Level(2)).await,
    ];
    // The clients begin when the last member has connected.
    third.engine.commit(put("started", "")).await.unwrap();
    for to in [1, 2] {
        let clients = [&first, &third].map(Client::of);
        sleep(Duration::from_millis(500)).await;
        second.stop().await;
        sleep(Duration::from_millis(500)).await;
        second = cluster.start_at(2, Level(to)).await;
        sleep(Duration::from_secs(3)).await;
        let paused = longest(clients).await;
        assert!(paused <= MAX_PAUSE, "to level {to}: {paused:?}");
        assert_eq!(first.engine.status().cluster.level(), Level(to));
        assert_eq!(first.engine.cluster().role(), Role::Leader);
    }
    assert_agree(&[&first, &second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn leader_upgrade_pauses_clients_only_briefly() {
    let cluster = slow_cluster();
    let [mut first, second, third] = [
        cluster.start_at(1, Level(1)).await,
        cluster.start_at(2, Level(2)).await,
        cluster.start_at(3, Level(2)).await,
    ];
    let clients = [&second, &third].map(Client::of);
    sleep(Duration::from_millis(500)).await;
    first.engine.cluster().transfer_leadership(None).await.expect("a new leader");
    first.stop().await;
    sleep(Duration::from_millis(500)).await;
    first = cluster.start_at(1, Level(2)).await;
    sleep(Duration::from_secs(3)).await;
    let paused = longest(clients).await;
    assert!(paused <= MAX_TRANSFER_PAUSE, "{paused:?}");
    assert_eq!(third.engine.status().cluster.level(), Level(2));
    assert_agree(&[&first, &second, &third]).await;
}
