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
//!
//! Members below [`Level::INTRODUCTIONS`] check none of this, so the caller *tests* them first. It
//! calls as a process that wants to join, and gives as its proof the nonce of an entry that is
//! newer than itself. Only a member on the same journal can find that entry.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::{StreamExt, stream};
use journal::stored;
use journal::{Journal, JournalError, Objects};
use state::{Cluster, Level, MemberId};

use super::message::{Hello, Processes};
use super::nonces::nonce_at;
use super::options::{ClusterOptions, ConnectError, PeerConnection, Peers};
use super::process::Process;

/// The beginning of the name of a process's object.
const PREFIX: &str = stored::PEER;
/// With more such objects than this, they are those of starts that have failed.
const MAX_LEFT_OVER: usize = 16;
/// The pause before a full backend is offered the object again.
const FULL_PAUSE: Duration = Duration::from_millis(100);

/// The way from one process to its peers.
pub(crate) struct Introduction {
    peers: Arc<dyn Peers>,
    objects: Arc<dyn Objects>,
    /// `None` for a member whose owner has checked the other end of each connection.
    process: Option<Process>,
    /// The process's object is believed to exist.
    is_stored: AtomicBool,
}

impl Introduction {
    pub(crate) fn new(options: &ClusterOptions) -> Self {
        Self {
            peers: Arc::clone(&options.peers),
            objects: Arc::clone(&options.objects),
            process: (!options.joining.takes_over).then(|| options.joining.process.clone()),
            is_stored: AtomicBool::new(false),
        }
    }

    fn id(&self) -> Option<u64> {
        self.process.as_ref().map(Process::id)
    }

    /// True if a caller that names no processes is refused. It is of an earlier release, which can
    /// have started only on a copy from before the level rose.
    pub(super) fn is_required(&self, cluster: &Cluster) -> bool {
        self.process.is_some() && cluster.level() >= Level::INTRODUCTIONS
    }

    /// True if this process must test `member` before it calls it, for which it needs a new entry.
    pub(super) fn must_test(&self, cluster: &Cluster, member: MemberId) -> bool {
        let started = cluster.members().get(&member).filter(|it| it.version.is_some());
        started.is_some_and(|it| it.level < Level::INTRODUCTIONS)
            && self
                .process
                .as_ref()
                .is_some_and(|own| !own.has_tested(member, process_of(cluster, member)))
    }

    /// Stores the process's object, unless that is done. If the backend refuses, so do the peers,
    /// and the next connection tries again.
    pub(crate) async fn store(&self) -> Result<(), JournalError> {
        let Some(process) = self.id() else { return Ok(()) };
        if self.is_stored.load(Relaxed) {
            return Ok(());
        }

        match self.objects.put(&name(process), stream::empty().boxed()).await {
            Ok(()) | Err(JournalError::Occupied(_)) => self.is_stored.store(true, Relaxed),
            Err(error) => {
                tracing::debug!(%error, "cannot store the id of this process");
                return Err(error);
            }
        }
        Ok(())
    }

    /// Deletes the object of a process that `cluster` lists as `member`, and those among `listed`
    /// that failed starts have left. What cannot be deleted is left to a later start.
    pub(crate) fn tidy(&self, cluster: &Cluster, member: MemberId, listed: &[String]) {
        let Some(process) = self.id().filter(|it| process_of(cluster, member) == *it) else {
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
        journal: &dyn Journal,
        cluster: &Cluster,
        callee: MemberId,
        urls: Vec<String>,
        hello: Hello,
    ) -> Result<PeerConnection, ConnectError> {
        if self.must_test(cluster, callee) {
            self.test(journal, callee, process_of(cluster, callee), &urls, hello).await?;
        }

        let processes =
            self.id().map(|caller| Processes { caller, callee: process_of(cluster, callee) });
        let is_unregistered = self.id().is_some_and(|own| process_of(cluster, hello.member) != own);
        if is_unregistered && let Err(JournalError::Full(_)) = self.store().await {
            // The callee would refuse this process as a stranger, which hides the cause.
            tokio::time::sleep(FULL_PAUSE).await;
            return Err("the journal is full, so this process cannot show that it uses it: make \
                        room in the backend"
                .into());
        }

        let opened = self.peers.connect(callee, urls, Hello { processes, ..hello }).await;
        if opened.as_ref().is_err_and(|error| error.is_refusal) {
            // Another start may have deleted the object.
            self.is_stored.store(false, Relaxed);
        }
        opened
    }

    /// Fails unless the process `called` of `callee` has the last entry that `hello` names.
    async fn test(
        &self,
        journal: &dyn Journal,
        callee: MemberId,
        called: u64,
        urls: &[String],
        hello: Hello,
    ) -> Result<(), ConnectError> {
        let Some(own) = &self.process else { return Ok(()) };
        let proof =
            if own.is_fresh(hello.applied) { nonce_at(journal, hello.applied).await } else { None };
        if proof.is_none() {
            return Err(
                "it is below level 6, and no new entry can show yet that it uses this journal"
                    .into(),
            );
        }

        let member = MemberId(rand::random_range(1..=u64::MAX));
        let hello = Hello { member, session: rand::random(), proof, processes: None, ..hello };
        self.peers.connect(callee, urls.to_vec(), hello).await?;
        own.note_tested(callee, called);
        Ok(())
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
