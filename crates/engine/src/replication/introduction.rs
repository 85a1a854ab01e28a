//! Shows that the two ends of a peer connection use the same journal.
//!
//! A copy of a database has the original's ids, names, addresses and old nonces, so a member that
//! starts on it dials the original's leader. Only a value that is newer than the copy can tell the
//! two apart. That is the random id of a process, which it writes to its own backend as it starts:
//!
//! * A member *registers* its process with an entry. Each end then finds the other's id in its own
//!   state, without a request.
//! * A process that has not registered yet stores an empty object with its id in the name. It does
//!   that while it recovers, and the leader reads the object through its own backend.
//!
//! The caller also names the process that it expects to answer. That protects the original's
//! followers if a copy has taken the address of their leader.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use futures::{StreamExt, stream};
use journal::{JournalError, Objects};
use state::{Cluster, MemberId};

use super::message::{Hello, Processes};
use super::options::{ClusterOptions, ConnectError, PeerConnection, Peers};

/// The beginning of the name of a process's object.
const PREFIX: &str = "store.peer.";
/// With more such objects than this, they are those of starts that have failed.
const MAX_LEFT_OVER: usize = 16;

/// The way from one process to its peers.
pub(crate) struct Introduction {
    peers: Arc<dyn Peers>,
    objects: Arc<dyn Objects>,
    /// `None` for a member whose owner has checked the other end of each connection.
    process: Option<u64>,
    /// The process's object is believed to exist.
    is_stored: AtomicBool,
}

impl Introduction {
    pub(crate) fn new(options: &ClusterOptions) -> Self {
        Self {
            peers: Arc::clone(&options.peers),
            objects: Arc::clone(&options.objects),
            process: (!options.joining.takes_over).then(|| options.joining.process.id()),
            is_stored: AtomicBool::new(false),
        }
    }

    /// Stores the process's object, unless that is done. If the backend refuses, so do the peers,
    /// and the next connection tries again.
    pub(crate) async fn store(&self) {
        let Some(process) = self.process.filter(|_| !self.is_stored.load(Relaxed)) else { return };
        match self.objects.put(&name(process), stream::empty().boxed()).await {
            Ok(()) | Err(JournalError::Occupied(_)) => self.is_stored.store(true, Relaxed),
            Err(error) => tracing::debug!(%error, "cannot store the id of this process"),
        }
    }

    /// Deletes the object of a process that `cluster` lists as `member`, and those among `listed`
    /// that failed starts have left. What cannot be deleted is left to a later start.
    pub(crate) fn tidy(&self, cluster: &Cluster, member: MemberId, listed: &[String]) {
        let Some(process) = self.process.filter(|it| process_of(cluster, member) == *it) else {
            return;
        };
        let mut names: Vec<_> =
            listed.iter().filter(|it| it.starts_with(PREFIX)).cloned().collect();
        // A few may be those of members that start together with this one.
        if names.len() <= MAX_LEFT_OVER {
            names.clear();
        }
        names.push(name(process));

        self.is_stored.store(false, Relaxed);
        let objects = Arc::clone(&self.objects);
        tokio::spawn(async move {
            for name in names {
                drop(objects.delete(&name).await);
            }
        });
    }

    /// Opens a connection to `callee`, as [`Peers::connect`] does. `cluster` is the one in the
    /// caller's state.
    pub(super) async fn connect(
        &self,
        cluster: &Cluster,
        callee: MemberId,
        urls: Vec<String>,
        hello: Hello,
    ) -> Result<PeerConnection, ConnectError> {
        let processes =
            self.process.map(|caller| Processes { caller, callee: process_of(cluster, callee) });
        if self.process.is_some_and(|own| process_of(cluster, hello.member) != own) {
            self.store().await;
        }

        let opened = self.peers.connect(callee, urls, Hello { processes, ..hello }).await;
        if opened.as_ref().is_err_and(|error| error.is_refusal) {
            // Another start may have deleted the object.
            self.is_stored.store(false, Relaxed);
        }
        opened
    }

    /// True if the process `caller` has stored its object in this process's backend.
    pub(super) async fn finds(&self, caller: u64) -> bool {
        matches!(self.objects.get(&name(caller)).await, Ok(Some(_)))
    }
}

/// The id of the process that has last registered as `member`; 0 if none has.
pub(super) fn process_of(cluster: &Cluster, member: MemberId) -> u64 {
    cluster.members().get(&member).map_or(0, |member| member.start.process)
}

fn name(process: u64) -> String {
    format!("{PREFIX}{process:016x}")
}
