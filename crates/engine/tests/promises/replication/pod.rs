//! Members that add themselves and come back under other names and addresses, as pods do.

use std::sync::Arc;
use std::time::Duration;

use engine::Options;
use engine::replication::{Joining, LocalMember};
use journal::{Journal, MemoryJournal};
use state::{Level, MemberId};
use storage::OpenError;
use tokio::time::sleep;

use super::cluster::{Cluster, TestMember, local_member};

pub(crate) const RETIRE_AFTER: Duration = Duration::from_secs(60);

/// A cluster whose first member lists only itself.
pub(crate) fn cluster() -> Cluster {
    Cluster { initial_members: 0, ..Cluster::new(Arc::new(MemoryJournal::default())) }
}

/// The settings of one process. Starting it twice is opening its engine again.
#[derive(Clone)]
pub(crate) struct Pod {
    address: u64,
    pub(crate) local: LocalMember,
    pub(crate) joining: Joining,
    pub(crate) level: Level,
    /// Replaces the cluster's journal.
    pub(crate) journal: Option<Arc<dyn Journal>>,
}

impl Pod {
    pub(crate) fn new(name: &str, address: u64) -> Self {
        Self {
            address,
            local: LocalMember { name: name.to_owned(), ..local_member(address) },
            joining: Joining { retire_after: Some(RETIRE_AFTER), ..Joining::default() },
            level: Level::NEWEST,
            journal: None,
        }
    }

    /// Gives it the data directory of `member`.
    pub(crate) fn with_directory(mut self, member: MemberId) -> Self {
        self.local.member = Some(member);
        self
    }

    pub(crate) fn at_level(self, level: Level) -> Self {
        Self { level, ..self }
    }

    pub(crate) async fn try_start(&self, cluster: &Cluster) -> Result<TestMember, OpenError> {
        let journal = self.journal.clone().unwrap_or_else(|| Arc::clone(&cluster.journal));
        let options = Options { level: self.level, ..cluster.options.clone() };
        let started = cluster.try_start_as(
            journal,
            self.address,
            options,
            self.local.clone(),
            self.joining.clone(),
        );
        let member = started.await?;

        // Time is virtual. This lets the level rise and the process register.
        sleep(Duration::from_millis(200)).await;
        Ok(member)
    }

    pub(crate) async fn start(&self, cluster: &Cluster) -> TestMember {
        self.try_start(cluster).await.expect("starts")
    }

    pub(crate) async fn refusal(&self, cluster: &Cluster) -> String {
        self.try_start(cluster).await.err().expect("it is refused").to_string()
    }
}

/// Each member as `NAME=PEER-URLS`, sorted.
pub(crate) async fn listed(seen_by: &TestMember) -> Vec<String> {
    seen_by.engine.linearizable_view().await.unwrap();
    let cluster = seen_by.engine.status().cluster;
    let members = cluster.members().values();
    let mut all: Vec<_> =
        members.map(|member| format!("{}={}", member.name, member.peer_urls.join(","))).collect();
    all.sort();
    all
}

/// The entry of [`listed`] for a pod.
pub(crate) fn at(name: &str, address: u64) -> String {
    format!("{name}={}", local_member(address).peer_urls[0])
}
