//! Hashes and verifies passwords with bcrypt. It is deliberately slow (about 0.1 s), so it runs on
//! a few low-priority threads behind a [`FairQueue`]. Passwords are never logged.
//!
//! The accounts of a host share the threads, and each has a queue of its own. The jobs at the front
//! of these queues take turns on the threads, one step at a time. So neither the number of an
//! account's logins nor the cost of its hashes holds up another account for more than a step.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::thread;

use bcrypt::Version;
use tokio::sync::Semaphore;
use wire::grpc::{Code, Limit, Status};

use super::password_check::{MAX_BYTES, PasswordCheck, Progress};
use super::queue::{FairQueue, Full, Limits, ThreadPermit, acquire};

/// etcd's error for a longer password.
const TOO_LONG: Status = Status::fixed(Code::Unknown, "bcrypt: password length exceeds 72 bytes");
/// One address can queue about ten seconds of CPU time at the default cost.
const LIMITS: Limits = Limits { per_address: 128, total: 1024 };
/// The priority of these threads; when all cores are busy, they get a quarter of one.
const NICE: i32 = 5;

/// A password as a client sent it.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(String);

impl Password {
    /// Checks that it is short enough to be hashed.
    ///
    /// # Errors
    /// It exceeds 72 bytes, as in etcd.
    pub const fn check_length(&self) -> Result<(), Status> {
        if self.0.len() > MAX_BYTES { Err(TOO_LONG) } else { Ok(()) }
    }
}

impl From<String> for Password {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

/// Hashes and checks passwords.
#[derive(Clone, Debug)]
pub struct Passwords {
    cost: u32,
    queue: Arc<FairQueue>,
    /// One permit for each thread, shared by all queues, and granted in the order of arrival.
    threads: Arc<Semaphore>,
}

impl Passwords {
    /// Uses the given bcrypt cost and all cores but one.
    #[must_use]
    pub fn new(cost: u32) -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        Self::on_threads(cost, cores.saturating_sub(1).max(1), LIMITS)
    }

    pub(super) fn on_threads(cost: u32, threads: usize, limits: Limits) -> Self {
        Self {
            cost,
            queue: FairQueue::new(threads, limits),
            threads: Arc::new(Semaphore::new(threads)),
        }
    }

    /// Shares the threads of `self`, and has a queue of its own. Each account of a host gets one.
    #[must_use]
    pub fn with_own_queue(&self) -> Self {
        Self { queue: self.queue.sibling(), ..self.clone() }
    }

    #[cfg(test)]
    pub(super) fn waiting(&self) -> usize {
        self.queue.waiting().0
    }

    /// Hashes a password in etcd's format.
    ///
    /// # Errors
    /// The password exceeds 72 bytes, as in etcd, or the queue is full.
    pub async fn hash(&self, caller: Option<IpAddr>, password: Password) -> Result<String, Status> {
        password.check_length()?;
        let cost = self.cost;
        self.work(caller, move || {
            let mut salt = [0; 16];
            aws_lc_rs::rand::fill(&mut salt).map_err(|_| failed("no randomness"))?;
            let parts = bcrypt::hash_with_salt(&password.0, cost, salt);
            let parts = parts.map_err(|error| failed(&error.to_string()))?;
            Ok(parts.format_for_version(Version::TwoA))
        })
        .await?
    }

    /// Verifies a password. A malformed hash matches no password. Dropping the future ends the
    /// work after its present step.
    ///
    /// # Errors
    /// The queue is full.
    pub async fn check(
        &self,
        caller: Option<IpAddr>,
        password: Password,
        hash: impl AsRef<[u8]> + Send + 'static,
    ) -> Result<bool, Status> {
        let Some(mut check) = PasswordCheck::new(&password.0, hash.as_ref()) else {
            return Ok(false);
        };

        let permit = self.enter(caller).await?;
        loop {
            match self.run(Arc::clone(&permit), move || check.step()).await? {
                Progress::Unfinished(rest) => check = rest,
                Progress::Finished { matches } => return Ok(matches),
            }
        }
    }

    /// Runs a job that has one step.
    pub(super) async fn work<T: Send + 'static>(
        &self,
        caller: Option<IpAddr>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        self.run(self.enter(caller).await?, work).await
    }

    /// Waits until a job is at the front of the queue.
    async fn enter(&self, caller: Option<IpAddr>) -> Result<Arc<ThreadPermit>, Status> {
        self.queue.take(caller).await.map(Arc::new).map_err(busy)
    }

    /// Runs `work` on a new thread when its turn has come. The thread holds the permits, so
    /// canceling the future cannot exceed the thread limit.
    async fn run<T: Send + 'static>(
        &self,
        permit: Arc<ThreadPermit>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let turn = acquire(Arc::clone(&self.threads)).await;
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let run = move || {
            let _permits = (turn, permit);
            // Best effort: hashing also works at normal priority.
            rustix::process::nice(NICE).ok();
            sender.send(work()).ok();
        };
        let started = thread::Builder::new().name("bcrypt".to_owned()).spawn(run);
        started.map_err(|error| failed(&error.to_string()))?;
        receiver.await.map_err(|_| failed("the thread ended"))
    }
}

fn failed(why: &str) -> Status {
    Status::new(Code::Internal, format!("the password could not be hashed: {why}"))
}

fn busy(full: Full) -> Status {
    let scope = match full {
        Full::PerAddress => "from this address",
        Full::Total => "from all clients",
    };
    Status::new(
        Code::ResourceExhausted,
        format!(
            "etcdserver: too many requests: too many passwords {scope} are waiting to be checked; \
             try again later, authenticate once and keep the token, or lower --bcrypt-cost"
        ),
    )
    .at_limit(Limit::Logins)
}
