//! The complete state of a run, and the calls of clients and of the operator.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId, placement};
use futures::future::BoxFuture;
use state::{Command, Put};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::buckets::{ARCHIVE, Buckets};
use super::fleet::Fleet;
use super::network::Running;
use super::process::RETENTION;
use super::tenant::{Overwritten, Tenant};
use crate::runtime::counts::Counts;
use crate::runtime::node::CLIENTS;
use crate::runtime::rng::Rng;
use crate::runtime::time::Nanos;
use crate::runtime::trace::Trace;
use crate::runtime::turns;

/// A promise that the service has broken.
pub(super) type Finding = String;

/// The time within which the service must do whatever is due. A turn at an account whose archive
/// was away may hold up the others for ten minutes.
pub(super) const BOUND: Duration = Duration::from_mins(15);
/// The pause between two looks at the service.
pub(super) const LOOK: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_mins(2);
/// Values are padded to this length, so that a few writes call for a checkpoint.
const VALUE_BYTES: usize = 1500;
const KEYS: [&str; 3] = ["a", "b", "c"];

/// A run.
pub(super) struct Service {
    pub(super) fleet: Fleet,
    pub(super) buckets: Buckets,
    pub(super) tenants: Vec<Tenant>,
    pub(super) rng: Rng,
    pub(super) counts: Counts,
    pub(super) writes: u64,
    trace: Trace,
}

impl Service {
    pub(super) fn new(seed: u64, trace: &Trace, folder: &Path) -> Self {
        let buckets = Buckets::new(Rng::new(seed, 2), trace);
        // A restore test loads an idle account, and so would hide that nothing else does.
        let test_interval = (seed % 4 != 3).then_some(Duration::from_hours(24));
        Self {
            fleet: Fleet::new(1 + (seed % 3) as u8, test_interval, folder, &buckets),
            buckets,
            tenants: Vec::new(),
            rng: Rng::new(seed, 1),
            counts: Counts::default(),
            writes: 0,
            trace: trace.clone(),
        }
    }

    /// Adds a line to the trace.
    pub(super) fn say(&self, what: fmt::Arguments<'_>) {
        self.trace.record(CLIENTS, what);
    }

    /// Adds a line that is no part of the digest. Memory depends on the length of paths.
    pub(super) fn log(&self, text: &str) {
        self.trace.log(CLIENTS, text);
    }

    /// Moves every clock forward at once.
    pub(super) fn leap(&mut self, by: Duration) {
        self.say(format_args!("the clocks leap by {} h", by.as_secs() / 3600));
        self.counts.leaps += 1;
        turns::set_time(turns::now() + by.as_nanos() as Nanos);

        for tenant in &mut self.tenants {
            if let Some(deletion) = &mut tenant.deletion {
                deletion.leaps_left = deletion.leaps_left.saturating_sub(1);
            } else if by > RETENTION {
                tenant.is_damaged = false;
                tenant.overwritten.iter_mut().for_each(|old| old.long_leaps += 1);
            }
        }
    }

    /// The account's first host, or any without an account. `None` until all hosts are up.
    pub(super) fn first_host(&self, id: Option<AccountId>) -> Option<Running> {
        let contents = self.fleet.contents()?;
        let Some(id) = id else { return self.fleet.network.all().pop() };
        let hosts = placement::hosts(&contents, contents.account_by_id(id)?);
        self.fleet.network.get(&hosts.first()?.name)
    }

    pub(super) fn record(&self, id: AccountId) -> Option<Arc<Account>> {
        self.fleet.network.all().first()?.host.catalogue().contents().account_by_id(id).cloned()
    }

    /// Has the first host of an account do `work`, again and again until that succeeds.
    pub(super) async fn call<T: Send + 'static>(
        &self,
        what: &str,
        id: Option<AccountId>,
        work: impl Fn(Running) -> BoxFuture<'static, Result<T, String>>,
    ) -> Result<T, Finding> {
        let began = Instant::now();
        let mut why = "the hosts are not all up".to_owned();
        while began.elapsed() < BOUND {
            if let Some(running) = self.first_host(id) {
                let task = running.runtime.clone().spawn(work(running));
                why = match timeout(CALL_TIMEOUT, task).await {
                    Ok(Ok(Ok(result))) => return Ok(result),
                    Ok(Ok(Err(why))) => why,
                    Ok(Err(_)) | Err(_) => "no answer".to_owned(),
                };
                self.say(format_args!("{what} has failed: {why}"));
            }
            sleep(LOOK).await;
        }
        Err(format!("{what} has not succeeded within {BOUND:?}: {why}"))
    }

    /// Overwrites a key of an account, and compacts the old value away.
    pub(super) async fn write(&mut self, number: usize) -> Result<(), Finding> {
        self.writes += 1;
        let key = *self.rng.pick(&KEYS);
        let value = format!("<value {:06}>", self.writes);
        let Tenant { id, ref name, .. } = self.tenants[number];
        self.say(format_args!("{name} puts {key} = {value}"));

        let began = Instant::now();
        let put = Put {
            key: key.into(),
            value: format!("{value:VALUE_BYTES$}").into(),
            ..Put::default()
        };
        let write = |running: Running| -> BoxFuture<'static, _> {
            let put = Command::Put(put.clone());
            Box::pin(async move {
                let visit = running.host.open(id).await.map_err(|why| why.to_string())?;
                let engine = &visit.door().services().engine;
                let outcome = engine.commit(put).await.map_err(|why| why.to_string())?;
                outcome.result.map_err(|why| format!("{why:?}"))?;
                let compact = Command::Compact { revision: engine.view().revision() };
                let outcome = engine.commit(compact).await.map_err(|why| why.to_string())?;
                outcome.result.map(drop).map_err(|why| format!("{why:?}"))
            })
        };
        self.call(&format!("a write to {name}"), Some(id), write).await?;

        if let Some(value) = self.tenants[number].content.insert(key.to_owned(), value) {
            let kept_until = self.archive_has(id, &value).then_some(began + RETENTION);
            self.tenants[number].overwritten.push(Overwritten { value, kept_until, long_leaps: 0 });
        }
        Ok(())
    }

    /// Has a client keep the account loaded, until it leaves or its host does.
    pub(super) async fn connect(&mut self, number: usize) -> Result<(), Finding> {
        let Tenant { id, ref name, .. } = self.tenants[number];
        let connect = |running: Running| -> BoxFuture<'static, _> {
            Box::pin(async move {
                let visit = running.host.open(id).await.map_err(|why| why.to_string())?;
                let (connection, closed) = oneshot::channel::<()>();
                tokio::spawn(async move {
                    drop(closed.await);
                    drop(visit);
                });
                Ok(connection)
            })
        };
        let connection = self.call(&format!("a connection to {name}"), Some(id), connect).await?;
        self.tenants[number].connection = Some(connection);
        Ok(())
    }

    /// True if any object in the account's archive has these bytes.
    pub(super) fn archive_has(&self, id: AccountId, value: &str) -> bool {
        let objects = self.buckets.of_account(ARCHIVE, id);
        let value = value.as_bytes();
        objects.iter().any(|(_, bytes)| bytes.windows(value.len()).any(|part| part == value))
    }
}
