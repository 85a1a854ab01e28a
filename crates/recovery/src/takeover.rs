//! Makes the leaders among a store's clients give up, before the store goes back.
//!
//! A leader has acted on the history that is about to be discarded, and remembers it. Kubernetes'
//! garbage collector, for one, would delete restored objects again, because it knows their owners
//! as gone. So the rollback becomes the leader itself, by ordinary writes: it takes each Lease of a
//! controller and each lock, and waits for as long as their holders may take to notice. A
//! controller ends its process then, and no other one starts while the rollback holds the Lease.
//!
//! It holds them as any client does, by renewals. If it is interrupted, they expire.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use engine::timeline::RollbackError;
use engine::{Clock, Engine, SystemClock};
use state::{Checkpoint, CompareTarget, LeaseId, Op, Put, Refusal, Reply, Revision, View};
use tokio::time::{Instant, sleep};

use crate::kubernetes::{self, Election};
use crate::locks::{HeldLocks, Reach, only_if};

const RENEWAL: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(100);
/// The longest wait for a controller. OpenShift's Leases last 137 s.
const MAX_CONTROLLER_WAIT: Duration = Duration::from_secs(180);
/// Clients may take locks of other names while the rollback waits, so it takes those too. Some
/// clients never cease to, and the result names the locks that are left.
const LOCK_ROUNDS: usize = 3;
/// The holder of a Lease may renew it between a read and the write that takes it.
const ATTEMPTS: usize = 20;

/// The leaderships that a rollback takes. The default takes none.
#[derive(Default)]
pub(crate) struct Takeover {
    /// The keys of the Leases of Kubernetes' controllers.
    controllers: Vec<Bytes>,
    locks: Option<HeldLocks>,
    /// Names this rollback in the Leases.
    id: LeaseId,
}

impl Takeover {
    /// For a store that goes back from `present` to `earlier` as a whole.
    pub(crate) fn of_whole(
        present: &Checkpoint,
        earlier: &View,
        warnings: &mut Vec<String>,
    ) -> Self {
        let view = present.view();
        let roots = kubernetes::roots(view);
        let leases = roots.iter().flat_map(|root| kubernetes::leases(view, root));
        let takeover = Self::of_controllers(view, &roots, leases.collect(), warnings);
        takeover.with_locks(Reach::All, present, earlier, warnings)
    }

    /// Also takes the locks within `reach`.
    pub(crate) fn with_locks(
        self,
        reach: Reach,
        present: &Checkpoint,
        earlier: &View,
        warnings: &mut Vec<String>,
    ) -> Self {
        let locks = HeldLocks::new(self.id, reach, present.view(), earlier);
        warnings.extend(locks.warnings(present));
        Self { locks: Some(locks), ..self }
    }

    /// For a change of some objects below each of `roots`.
    pub(crate) fn of_objects(view: &View, roots: &[Bytes], warnings: &mut Vec<String>) -> Self {
        let leases = roots.iter().map(|root| kubernetes::manager_lease(root));
        Self::of_controllers(view, roots, leases.collect(), warnings)
    }

    fn of_controllers(
        view: &View,
        roots: &[Bytes],
        leases: Vec<Bytes>,
        warnings: &mut Vec<String>,
    ) -> Self {
        let mut controllers = Vec::new();
        let mut wait = Duration::ZERO;
        let mut beyond_reach = Vec::new();
        for key in leases {
            let Some(value) = view.get(&key).and_then(|kv| kv.read_value().ok()) else { continue };
            match Election::read(&value) {
                Some(election) if election.duration() <= MAX_CONTROLLER_WAIT => {
                    wait = wait.max(election.duration());
                    controllers.push(key);
                }
                Some(_) => beyond_reach.push(key),
                None if kubernetes::is_encrypted(&value) => beyond_reach.push(key),
                None => {}
            }
        }

        if !controllers.is_empty() {
            warnings.push(format!(
                "controllers must forget what they have seen, so the rollback first takes their \
                 Leases for {} s, and they restart: {}",
                wait.as_secs(),
                kubernetes::names(controllers.iter().map(|key| &key[..]), 2)
            ));
        }
        if !beyond_reach.is_empty() {
            warnings.push(format!(
                "these Leases are encrypted or last too long to be taken, so stop their \
                 controllers before the rollback: {}",
                kubernetes::names(beyond_reach.iter().map(|key| &key[..]), 2)
            ));
        }
        if roots.iter().any(|root| view.get(&kubernetes::manager_lease(root)).is_none()) {
            warnings.push(kubernetes::NO_MANAGER_LEASE.to_owned());
        }
        Self { controllers, id: LeaseId(rand::random_range(1..i64::MAX)), locks: None }
    }

    /// True if the rollback writes this key in order to lead.
    pub(crate) fn holds(&self, key: &[u8]) -> bool {
        self.controllers.iter().any(|lease| lease == key)
    }

    /// Takes all leaderships, and returns once their holders must have noticed. After a failure
    /// they are left to expire: a holder that has not noticed yet must not get a rival.
    pub(crate) async fn begin(
        &mut self,
        engine: &Engine,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(), RollbackError> {
        self.take_and_wait(engine, is_wanted).await.map_err(RollbackError::Refused)
    }

    async fn take_and_wait(
        &mut self,
        engine: &Engine,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(), String> {
        for round in 0..LOCK_ROUNDS {
            let wait = match &mut self.locks {
                Some(locks) => locks.take(engine).await.map_err(not_taken)?,
                None => None,
            };
            if round > 0 && wait.is_none() {
                break;
            }
            self.hold(engine, wait.unwrap_or_default(), is_wanted).await?;
        }
        Ok(())
    }

    /// Leads for `wait`, and until the controllers must have noticed.
    async fn hold(
        &self,
        engine: &Engine,
        wait: Duration,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(), String> {
        let mut end = Instant::now() + wait;
        let mut next_renewal = Instant::now();
        loop {
            if Instant::now() >= next_renewal {
                // A controller that has won a Lease back, after a stall here, gets its time again.
                let wait = self.renew(engine).await.map_err(not_taken)?;
                end = end.max(Instant::now() + wait);
                next_renewal = Instant::now() + RENEWAL;
            }
            if !is_wanted() {
                return Err("the command was interrupted".to_owned());
            }
            if Instant::now() >= end {
                return Ok(());
            }
            sleep(POLL).await;
        }
    }

    /// Keeps the leaderships while `work` runs.
    pub(crate) async fn during<T>(&self, engine: &Engine, work: impl Future<Output = T>) -> T {
        let renewals = async {
            loop {
                sleep(RENEWAL).await;
                // The work has to end either way, and the next renewal may succeed.
                drop(self.renew(engine).await);
            }
        };
        match futures::future::select(pin!(work), pin!(renewals)).await {
            futures::future::Either::Left((done, _)) => done,
            futures::future::Either::Right((never, _)) => never,
        }
    }

    /// Lets the clients lead again at once. If that fails, they do when the renewals have run out.
    pub(crate) async fn end(&self, engine: &Engine) {
        for key in &self.controllers {
            let release =
                |election: Election| election.is_held_by(&self.name()).then(|| election.released());
            drop(rewrite(engine, key, release).await);
        }
        if let Some(locks) = &self.locks {
            locks.release(engine).await;
        }
    }

    /// True if a client has lost a lock beside `key`.
    pub(crate) fn has_taken_lock_beside(&self, key: &[u8]) -> bool {
        self.locks.as_ref().is_some_and(|locks| locks.has_taken_beside(key))
    }

    /// The warning about clients that still led in `last`, the state that a rollback has replaced.
    pub(crate) fn missed(&self, last: &View) -> Option<String> {
        self.locks.as_ref()?.missed(last)
    }

    /// Returns for how long a controller from which it has just taken a Lease may go on.
    async fn renew(&self, engine: &Engine) -> Result<Duration, String> {
        if let Some(locks) = &self.locks {
            locks.renew(engine).await.map_err(|error| error.to_string())?;
        }

        let name = self.name();
        let take = async |key| {
            let mut wait = Duration::ZERO;
            let take = |election: Election| {
                let is_taken = election.is_held() && !election.is_held_by(&name);
                wait = if is_taken { election.duration() } else { Duration::ZERO };
                Some(election.held_by(&name, SystemClock::new().wall()))
            };
            rewrite(engine, key, take).await.map(|()| wait)
        };
        let waits = futures::future::try_join_all(self.controllers.iter().map(take)).await?;
        Ok(waits.into_iter().max().unwrap_or_default())
    }

    fn name(&self) -> String {
        format!("meridian-rollback_{:x}", self.id.0)
    }
}

/// Replaces the Lease at `key` by what `change` makes of it, as an API server would.
async fn rewrite(
    engine: &Engine,
    key: &Bytes,
    mut change: impl FnMut(Election) -> Option<Bytes>,
) -> Result<(), String> {
    for _ in 0..ATTEMPTS {
        let view = engine.linearizable_view().await.map_err(|error| error.to_string())?;
        let Some(kv) = view.get(key) else { return Ok(()) };
        let election = kv.read_value().ok().and_then(|value| Election::read(&value));
        let Some(value) = election.and_then(&mut change) else { return Ok(()) };

        let put = Put { key: key.clone(), value, ignore_lease: true, ..Put::default() };
        if commit_if_unchanged(engine, key, kv.mod_revision, Op::Put(put)).await? {
            return Ok(());
        }
    }
    Err(format!("{} changes all the time", key.escape_ascii()))
}

/// Commits `op` if `key` was last written at `revision`, or is absent and that is 0. Returns
/// whether it was.
pub(crate) async fn commit_if_unchanged(
    engine: &Engine,
    key: &Bytes,
    revision: Revision,
    op: Op,
) -> Result<bool, String> {
    let outcome = engine.commit_internal(only_if(key, CompareTarget::Mod(revision), op)).await;
    match outcome.map_err(|error| error.to_string())?.result {
        Ok(Reply::Txn(reply)) => Ok(reply.succeeded),
        Ok(_) => Err("the store has begun another timeline".to_owned()),
        // The key would have ended with that lease.
        Err(Refusal::LeaseNotFound) => Ok(false),
        Err(refusal) => Err(wire::grpc::Status::from(refusal).message.into_owned()),
    }
}

fn not_taken(why: impl std::fmt::Display) -> String {
    format!("its clients' Leases and locks cannot be taken: {why}")
}
