//! A member's clients of the simulated journal and object store. Their requests cross the network,
//! so each member can be partitioned from the database.

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use journal::{
    Append, Body, Journal, JournalError, MemoryJournal, MemoryObjects, Nonce, Object, Objects,
    Pieces, Record, Slot, Successor,
};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::database::{Database, failed};
use super::databases::Databases;
use super::journal_message::{Caller, JournalMessage, Operation, Reply};
use super::net::{Event, Net};
use crate::runtime::capture;
use crate::runtime::node::{JOURNAL, Node};

/// The timeout after which a member treats the outcome as unknown.
const REQUEST_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(2500);

thread_local! {
    /// Set while a blocking job runs between steps.
    static IS_BLOCKING: Cell<bool> = const { Cell::new(false) };
}

/// Runs a blocking job. Its journal calls complete immediately, because simulated time cannot
/// advance meanwhile.
pub(crate) fn run_blocking<T>(operation: impl FnOnce() -> T) -> T {
    IS_BLOCKING.set(true);
    let result = operation();
    IS_BLOCKING.set(false);
    result
}

/// True on the thread on which a member fetches a value file. The thread of the simulation may be
/// waiting for it, so its requests too must complete without simulated time.
pub(crate) fn is_fetching() -> bool {
    std::thread::current().name() == Some("fetch")
}

/// A member's client of the simulated journal.
pub(crate) struct SimJournal {
    pub(crate) node: Node,
    pub(crate) net: Net,
    pub(crate) database: Arc<Mutex<Database>>,
    /// The number of `database`, which cannot be locked wherever a request is made.
    number: usize,
    /// Tracks the entries known to this process.
    client: Arc<MemoryJournal>,
    /// Appends already sent once. A retry must not be reported as refused.
    sent: Mutex<std::collections::BTreeSet<(Slot, u128)>>,
    /// All databases of the store, if it moves.
    pub(crate) databases: Option<Databases>,
}

impl SimJournal {
    pub(crate) fn new(node: Node, net: &Net, database: &Arc<Mutex<Database>>) -> Self {
        let client = Arc::new(MemoryJournal::clone(&database.lock().log));
        let number = database.lock().number;
        let net = net.clone();
        let database = Arc::clone(database);
        Self { node, net, database, number, client, sent: Mutex::default(), databases: None }
    }

    /// Answers a request of a blocking job. A member that hears of a seal or a loss waits for a
    /// task, which cannot run until the job has ended. So the job only hears that its request
    /// failed.
    fn answer_job<T: Send + 'static>(
        &self,
        answer: impl FnOnce() -> Option<Result<T, JournalError>>,
    ) -> BoxFuture<'static, Result<T, JournalError>> {
        let answer = match self.is_reached().then(answer).flatten() {
            Some(Err(JournalError::Sealed(_) | JournalError::Diverged(_)))
                if self.databases.is_some() =>
            {
                None
            }
            answer => answer,
        };
        ready(answer.unwrap_or_else(|| Err(failed()))).boxed()
    }

    fn is_reached(&self) -> bool {
        let net = self.net.0.lock();
        !self.database.lock().is_down_for(self.node) && !net.is_cut(self.node, JOURNAL)
    }

    fn caller(&self) -> Caller {
        Caller { node: self.node, database: self.number, client: Arc::clone(&self.client) }
    }

    fn send(&self, operation: Operation) {
        let mut net = self.net.0.lock();
        if net.effect(self.node) {
            let delay = net.latency(self.node, JOURNAL);
            let request = JournalMessage::Request { from: self.caller(), operation, tries: 0 };
            net.after(delay, Event::Journal(request));
        }
    }

    /// Sends a request and waits for the response or the timeout.
    fn wait<T: Send + 'static>(
        &self,
        operation: impl FnOnce(Reply<T>) -> Operation,
    ) -> BoxFuture<'static, Option<T>> {
        let (reply, answer) = oneshot::channel();
        self.send(operation(Some(reply)));
        async move { timeout(REQUEST_TIMEOUT, answer).await.ok().and_then(Result::ok) }.boxed()
    }
}

impl Journal for SimJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        // Any member may complete the copy of a sealed journal.
        let is_copy = || self.databases.as_ref().is_some_and(|all| all.have_committed(slot, nonce));
        if self.net.0.lock().machine(self.node).is_observing && !is_copy() {
            capture::fail(format!(
                "{} appends to slot {slot}, though it is an observer",
                self.node
            ));
        }

        let retry = !self.sent.lock().insert((slot, nonce.0));
        let answered = self.wait(|reply| Operation::Append { slot, nonce, body, retry, reply });
        async move { answered.await.unwrap_or_else(|| Append::Unknown(failed())) }.boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        if IS_BLOCKING.get() {
            return self.answer_job(|| self.client.read(from, limit).now_or_never());
        }
        let answered = self.wait(|reply| Operation::Read { from, limit, reply });
        async move { answered.await.unwrap_or_else(|| Err(failed())) }.boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.client.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        if IS_BLOCKING.get() {
            return self.answer_job(|| self.client.tail().now_or_never());
        }
        let answered = self.wait(|reply| Operation::Tail { reply });
        async move { answered.await.unwrap_or_else(|| Err(failed())) }.boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        if !IS_BLOCKING.get() {
            let answered = self.wait(|reply| Operation::Trim { before, reply });
            return async move { answered.await.unwrap_or_else(|| Err(failed())) }.boxed();
        }
        let mut net = self.net.0.lock();
        let mut database = self.database.lock();
        if database.is_down_for(self.node)
            || net.is_cut(self.node, JOURNAL)
            || !net.effect(self.node)
        {
            return ready(Err(failed())).boxed();
        }
        database.request(self.caller(), Operation::Trim { before, reply: None }, 0, &mut net);
        ready(Ok(())).boxed()
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        let answered = self.wait(|reply| Operation::Seal { successor, reply });
        async move { answered.await.unwrap_or_else(|| Err(failed())) }.boxed()
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.end().map(|end| Ok(end?.1)).boxed()
    }

    fn end(&self) -> BoxFuture<'_, Result<(Slot, Option<Successor>), JournalError>> {
        if IS_BLOCKING.get() {
            let unless_sealed = |end| match end {
                Ok((_, Some(successor))) => Err(JournalError::Sealed(successor)),
                end => end,
            };
            return self.answer_job(|| self.client.end().now_or_never().map(unless_sealed));
        }
        let answered = self.wait(|reply| Operation::End { reply });
        async move { answered.await.unwrap_or_else(|| Err(failed())) }.boxed()
    }

    fn begin_at(&self, first: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        let answered = self.wait(|reply| Operation::BeginAt { first, reply });
        async move { answered.await.unwrap_or_else(|| Err(failed())) }.boxed()
    }
}

/// A member's client of the simulated object store.
pub(crate) struct SimObjects {
    pub(crate) node: Node,
    pub(crate) net: Net,
    pub(crate) database: Arc<Mutex<Database>>,
}

impl SimObjects {
    /// Simulates the round trip to the store, which may fail.
    fn reach(&self) -> BoxFuture<'static, Result<Arc<MemoryObjects>, JournalError>> {
        let node = self.node;
        let net = self.net.clone();
        let database = Arc::clone(&self.database);
        async move {
            let latency = net.0.lock().latency(node, JOURNAL);
            if !IS_BLOCKING.get() && !is_fetching() {
                tokio::time::sleep(std::time::Duration::from_nanos(2 * latency)).await;
            }
            let mut net = net.0.lock();
            let database = database.lock();
            let cut = net.is_cut(node, JOURNAL) || net.is_cut(JOURNAL, node);
            let fails = net.rng.chance(database.rates.other);
            if cut || fails || database.is_down_for(node) || !net.effect(node) {
                return Err(failed());
            }
            Ok(Arc::clone(&database.objects))
        }
        .boxed()
    }
}

impl Objects for SimObjects {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        let name = name.to_owned();
        async move {
            let objects = self.reach().await?;
            self.net.0.lock().trace.record(self.node, format_args!("writes object {name}"));
            objects.put(&name, pieces).await
        }
        .boxed()
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let name = name.to_owned();
        async move { self.reach().await?.get(&name).await }.boxed()
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let name = name.to_owned();
        async move {
            let objects = self.reach().await;
            if is_fetching() {
                self.net.0.lock().counts.note_fetch(&objects);
            }
            objects?.get_range(&name, range).await
        }
        .boxed()
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        async move { self.reach().await?.list().await }.boxed()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        let name = name.to_owned();
        async move { self.reach().await?.delete(&name).await }.boxed()
    }
}
