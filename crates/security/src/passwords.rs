//! Hashes and verifies passwords with bcrypt. It is deliberately slow (about 0.1 s), so it runs on
//! a few low-priority threads behind a [`FairQueue`]. Passwords are never logged.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::thread;

use bcrypt::Version;
use wire::grpc::{Code, Status};

use super::queue::{FairQueue, Full, Limits, ThreadPermit};

/// bcrypt's input limit.
const MAX_BYTES: usize = 72;
/// etcd's error for a longer password.
const TOO_LONG: Status = Status::fixed(Code::Unknown, "bcrypt: password length exceeds 72 bytes");
/// One address can queue about ten seconds of CPU time at the default cost.
const LIMITS: Limits = Limits { per_address: 128, total: 1024 };
/// The priority of these threads; when all cores are busy, they get a quarter of one.
const NICE: i32 = 5;

/// A password as a client sent it.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(String);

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
}

impl Passwords {
    /// Uses the given bcrypt cost and all cores but one.
    #[must_use]
    pub fn new(cost: u32) -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        Self::on_threads(cost, cores.saturating_sub(1).max(1), LIMITS)
    }

    pub(super) fn on_threads(cost: u32, threads: usize, limits: Limits) -> Self {
        Self { cost, queue: FairQueue::new(threads, limits) }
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
        if password.0.len() > MAX_BYTES {
            return Err(TOO_LONG);
        }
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

    /// Verifies a password. A malformed hash matches no password.
    ///
    /// # Errors
    /// The queue is full.
    pub async fn check(
        &self,
        caller: Option<IpAddr>,
        password: Password,
        hash: impl AsRef<[u8]> + Send + 'static,
    ) -> Result<bool, Status> {
        self.work(caller, move || {
            let hash = std::str::from_utf8(hash.as_ref()).unwrap_or_default();
            bcrypt::verify(&password.0, hash).unwrap_or(false)
        })
        .await
    }

    /// Runs `work` on a new thread after acquiring a permit. The thread holds the permit, so
    /// canceling the future cannot exceed the thread limit.
    pub(super) async fn work<T: Send + 'static>(
        &self,
        caller: Option<IpAddr>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let permit = self.queue.take(caller).await.map_err(busy)?;
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let run = move || {
            let _permit: ThreadPermit = permit;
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
}
