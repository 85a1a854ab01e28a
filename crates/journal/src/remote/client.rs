//! The client that all remote journals share: [`Journal`] and [`Objects`] over the primitives of a
//! [`Backend`].

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use rand::RngExt;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use super::MAX_BODY;
use super::appending::{Appender, MAX_WAITING, Pending};
use super::backend::{Backend, Content, State, Stored};
use super::background::Background;
use super::failure::{Failure, stopped, unavailable};
use super::log::Log;
use super::objects;
use super::reading::Reads;
use super::stats::Stats;
use crate::failure::FailureSignal;
use crate::{
    Append, Body, Journal, JournalError, Nonce, Object, Objects, Pieces, Record, Slot, Successor,
    Writers,
};

/// Attempts to seal a log while other members append to it.
const SEAL_ATTEMPTS: usize = 1000;

/// The settings of a [`Client`].
#[derive(Clone, Debug)]
pub struct Options {
    /// How long an append waits for a connection or a throttled database before its outcome is
    /// unknown. Also the maximum timeout of a response.
    pub deadline: Duration,
    /// The runtime of the append task. The caller's own avoids waking another thread. `None` means
    /// the runtime on which the client is opened.
    pub appends_from: Option<Handle>,
    /// Receives a panic of the client's tasks.
    pub failure: FailureSignal,
}

/// A journal in a remote database. Its tasks run on the runtime on which it was opened and end when
/// it is dropped; its futures may be awaited anywhere.
pub struct Client {
    log: Arc<Log>,
    reads: Reads,
    appends: mpsc::Sender<Pending>,
    background: Arc<Background>,
    removal: Option<AbortHandle>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("tail", &self.log.tail()).finish_non_exhaustive()
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        if let Some(removal) = &self.removal {
            removal.abort();
        }
    }
}

impl Client {
    /// Starts the client's tasks and reads the bounds of the log.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub async fn open(
        backend: Arc<dyn Backend>,
        stats: Arc<Stats>,
        options: Options,
    ) -> Result<Self, JournalError> {
        let log = Arc::new(Log::new(backend, stats, options.deadline));
        let background = Arc::new(Background::new(Arc::clone(&log)));
        let reads = Reads::start(&log, Arc::clone(&background), &options.failure);

        let (appends, requests) = mpsc::channel(MAX_WAITING);
        let runtime = options.appends_from.as_ref().unwrap_or(&log.runtime);
        let appender = Appender::new(Arc::clone(&log), reads.clone()).run(requests);
        runtime.spawn(options.failure.guard_task("the journal's appender", appender));

        let removal = log.limits.remove_every.map(|every| {
            let removal = remove(Arc::clone(&background), reads.clone(), every);
            log.runtime
                .spawn(options.failure.guard_task("the journal's removal", removal))
                .abort_handle()
        });

        let client = Self { log, reads, appends, background, removal };
        client.reads.state().await?;
        Ok(client)
    }

    /// Spawns `work`, so that it completes even if the caller is cancelled.
    fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, JournalError>> + Send + 'static,
    ) -> BoxFuture<'static, Result<T, JournalError>> {
        let task = self.log.runtime.spawn(work);
        task.map(|done| done.unwrap_or_else(|_| Err(stopped()))).boxed()
    }

    /// Hands an append to the task that sends it.
    fn send(&self, entry: Stored) -> BoxFuture<'static, Append> {
        let (reply, outcome) = oneshot::channel();
        if entry.content == Content::Body && entry.bytes.len() > self.log.limits.inline {
            let background = Arc::clone(&self.background);
            let appends = self.appends.clone();
            self.log.runtime.spawn(send_long(background, appends, entry, reply));
        } else if self.appends.try_send(Pending::new(entry, reply)).is_err() {
            // Only the append task knows whether an earlier attempt may land, so it alone refuses.
            return ready(Append::Unknown(unavailable("too many appends are waiting"))).boxed();
        }
        outcome.map(|outcome| outcome.unwrap_or_else(|_| Append::Unknown(stopped()))).boxed()
    }

    /// Rejects an append that no attempt could ever have written.
    fn check(&self, slot: Slot, body: &Bytes) -> Result<(), JournalError> {
        if slot == Slot(0) {
            return Err(unavailable("there is no slot 0"));
        }
        if slot.0 >= self.log.limits.slots {
            return Err(unavailable(format!("slots end before {}", self.log.limits.slots)));
        }
        if body.len() > MAX_BODY {
            let why = format!("a body of {} bytes; {MAX_BODY} is the most", body.len());
            return Err(unavailable(why));
        }
        Ok(())
    }
}

/// Stores the chunks of a long body, then appends the entry that points to them.
async fn send_long(
    background: Arc<Background>,
    appends: mpsc::Sender<Pending>,
    entry: Stored,
    reply: oneshot::Sender<Append>,
) {
    let Stored { slot, nonce, bytes, .. } = entry;

    // The chunks come first, so that whoever sees the slot can read its body.
    let entry = match super::chunks::store_body(&background, slot, nonce, bytes).await {
        Ok(entry) => entry,
        // An earlier attempt of the same append may still land.
        Err(failure) => return drop(reply.send(Append::Unknown(failure.into_journal()))),
    };

    let (inner, outcome) = oneshot::channel();
    if appends.send(Pending::new(entry.clone(), inner)).await.is_err() {
        return drop(reply.send(Append::Unknown(stopped())));
    }
    let outcome = outcome.await.unwrap_or_else(|_| Append::Unknown(stopped()));
    let lost = matches!(outcome, Append::Lost);
    drop(reply.send(outcome));

    // Only a lost append is certain never to point to its chunks. Those of an append with an
    // unknown outcome stay until their slot is trimmed.
    if lost {
        super::chunks::delete_body(&background, &entry).await;
    }
}

/// Periodically deletes trimmed data.
async fn remove(background: Arc<Background>, reads: Reads, every: Duration) {
    // Jitter, so that one member starts first and the others leave the work to it.
    if !background.log.backend.removes_on_demand() {
        let first = every.mul_f64(rand::rng().random_range(0.0..1.0));
        sleep(first).await;
    }
    loop {
        background.wait_for_trimmed_data().await;

        // This task deletes nothing from a database that has gone back, because the trims that this
        // process has seen may not hold there.
        let compared = reads.compare().await;
        let removed = match compared {
            Ok(()) => background.remove().await.map_err(Failure::into_journal),
            Err(why) => Err(why),
        };
        if let Err(why) = removed {
            tracing::warn!(error = %why, "cannot delete trimmed slots; will retry");
        }
        sleep(every).await;
    }
}

/// A backend's journal type, which gets [`Journal`] and [`Objects`] from its [`Client`].
pub trait Remote: Send + Sync + 'static {
    /// The shared client.
    fn client(&self) -> &Client;
}

impl<R: Remote> Journal for R {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        let client = self.client();
        match client.check(slot, &body) {
            Ok(()) => client.send(Stored { slot, nonce, content: Content::Body, bytes: body }),
            Err(why) => ready(Append::Refused(why)).boxed(),
        }
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        self.client().reads.entries(from, limit)
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.client().log.known.note(slot, nonce);
    }

    fn serve(&self, writers: Writers) {
        self.client().log.backend.serve(writers);
    }

    fn hurry(&self, is_awaited: bool) {
        self.client().log.backend.hurry(is_awaited);
    }

    fn gathers_for(&self) -> Option<Duration> {
        self.client().log.backend.gathers_for()
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.client().reads.state().map(|state| Ok(state?.tail)).boxed()
    }

    fn ping(&self) -> BoxFuture<'_, Result<Duration, JournalError>> {
        self.client().reads.ping().boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        let client = self.client();
        let state = client.reads.state();
        let background = Arc::clone(&client.background);
        client.run(async move {
            // The log must not begin after its end. A trim that moves nothing still deletes what an
            // earlier one has left.
            let State { first, tail, .. } = state.await?;
            background.trim(before.min(tail).max(first)).await.map_err(Failure::into_journal)
        })
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        let client = self.client();
        async move {
            for _ in 0..SEAL_ATTEMPTS {
                let State { tail, successor: known, .. } = client.reads.state().await?;
                match known {
                    Some(known) if known == successor => return Ok(tail),
                    Some(known) => return Err(JournalError::Sealed(known)),
                    None => {}
                }

                // The seal competes for the first free slot like any entry, so nothing can be
                // appended behind it.
                let nonce = Nonce(rand::rng().random());
                let bytes = Bytes::from(successor.0.clone().into_bytes());
                match client.send(Stored { slot: tail, nonce, content: Content::End, bytes }).await
                {
                    Append::Committed => return Ok(tail),
                    // Another member appended or sealed first; retry.
                    Append::Lost | Append::Refused(JournalError::Sealed(_)) => {}
                    Append::Unknown(why) | Append::Refused(why) => return Err(why),
                }
            }
            Err(unavailable("cannot seal the log: other members keep appending"))
        }
        .boxed()
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.client().reads.state().map(|state| Ok(state?.successor)).boxed()
    }

    fn end(&self) -> BoxFuture<'_, Result<(Slot, Option<Successor>), JournalError>> {
        self.client().reads.state().map(|state| state.map(|it| (it.tail, it.successor))).boxed()
    }

    fn begin_at(&self, first: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        let client = self.client();
        async move {
            // An append depends on the slot before it, also if that is trimmed.
            let before = Slot(first.0.saturating_sub(1));
            let nonce = Nonce(rand::rng().random());
            let background = Arc::clone(&client.background);
            let skip = async move {
                background.skip_past(before, nonce).await.map_err(Failure::into_journal)
            };
            client.run(skip).await?;

            match client.reads.state().await? {
                State { first: found, tail, .. } if found == first && tail == first => Ok(()),
                _ => Err(unavailable("somebody else is writing to the log")),
            }
        }
        .boxed()
    }
}

impl<R: Remote> Objects for R {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        let background = Arc::clone(&self.client().background);
        let name = name.to_owned();
        self.client().run(async move { objects::put(&background, name, pieces).await })
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let background = Arc::clone(&self.client().background);
        let name = name.to_owned();
        self.client().run(async move { objects::get(background, name, None).await })
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let background = Arc::clone(&self.client().background);
        let name = name.to_owned();
        self.client().run(async move { objects::get(background, name, Some(range)).await })
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        let background = Arc::clone(&self.client().background);
        self.client().run(async move { objects::list(&background).await })
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        let background = Arc::clone(&self.client().background);
        let name = name.to_owned();
        self.client().run(async move { objects::delete(&background, name).await })
    }
}
