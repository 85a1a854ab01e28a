//! A simulated shared journal and object store that guarantee no more than the contract. Requests
//! may be lost, duplicated or delayed by seconds, responses may be lost, and each member can be
//! partitioned from it.

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use journal::{
    Append, Body, Journal, JournalError, MemoryJournal, MemoryObjects, Nonce, Object, Objects,
    Pieces, Record, Slot, Successor,
};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::journal_message::{Caller, JournalMessage, Operation, Reply};
use super::moves::Databases;
use super::net::{Event, Net, State};
use super::rng::Rng;
use super::{JOURNAL, MILLISECOND, Nanos, Node, SECOND, capture};

/// The timeout after which a member treats the outcome as unknown.
const REQUEST_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(2500);
/// The maximum delay of a request, far beyond the timeout.
const MAX_DELAY: Nanos = 20 * SECOND;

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

/// Faults per thousand requests.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FaultRates {
    /// The request is lost.
    pub(crate) lost: u64,
    /// The request is executed and its response is lost.
    pub(crate) unanswered: u64,
    /// The request arrives seconds late.
    pub(crate) late: u64,
    /// The request arrives twice.
    pub(crate) doubled: u64,
    /// The append is refused for lack of space.
    pub(crate) refused: u64,
    /// Reads that lag, and other requests that fail.
    pub(crate) other: u64,
}

impl FaultRates {
    /// Rates of which about half are zero.
    pub(crate) fn random(rng: &mut Rng) -> Self {
        let mut some = || if rng.chance(500) { rng.below(250) } else { 0 };
        Self {
            lost: some(),
            unanswered: some(),
            late: some() / 2,
            doubled: some(),
            refused: some() / 4,
            other: some(),
        }
    }
}

/// An append that waits for the slot before its own.
struct Waiting {
    from: Node,
    record: Record,
    outcome: BoxFuture<'static, Append>,
    reply: Reply<Append>,
}

/// The database behind the journal.
#[derive(Default)]
pub(crate) struct Database {
    /// Tells the journals of a world apart, if it has several.
    pub(crate) number: usize,
    log: Arc<MemoryJournal>,
    pub(crate) objects: Arc<MemoryObjects>,
    pub(crate) rates: FaultRates,
    /// True during an outage.
    pub(crate) is_down: bool,
    /// Every record ever committed, including trimmed ones.
    pub(crate) committed: Vec<Record>,
    /// Only `committed` is used, to mirror the file journal of a single server.
    pub(crate) is_single: bool,
    waiting: Vec<Waiting>,
    /// Keeps the reply channels of lost requests open, so that callers time out.
    unanswered: Vec<Box<dyn std::any::Any + Send>>,
}

impl Database {
    pub(crate) fn numbered(number: usize) -> Self {
        Self { number, ..Self::default() }
    }

    /// Delivers, retransmits or drops a message.
    pub(crate) fn arrive(&mut self, message: JournalMessage, net: &mut State) {
        match message {
            JournalMessage::Request { from, operation, tries } => {
                self.request(from, operation, tries, net)
            }
            JournalMessage::Response { to, deliver, tries } => {
                if net.is_cut(JOURNAL, to) {
                    if tries < 4 {
                        let pause = net.retransmit_delay(tries);
                        let retry = JournalMessage::Response { to, deliver, tries: tries + 1 };
                        net.after(pause, Event::Journal(retry));
                    } else {
                        self.unanswered.push(Box::new(deliver));
                    }
                } else {
                    deliver();
                }
            }
        }
    }

    fn request(&mut self, caller: Caller, operation: Operation, tries: u32, net: &mut State) {
        let from = caller.node;
        if net.is_cut(from, JOURNAL) || self.is_down {
            if tries < 4 && !net.rng.chance(200) {
                let pause = net.retransmit_delay(tries);
                let retry = JournalMessage::Request { from: caller, operation, tries: tries + 1 };
                net.after(pause, Event::Journal(retry));
            } else {
                self.unanswered.push(Box::new(operation));
            }
            return;
        }
        match operation {
            Operation::Append { slot, nonce, body, retry, reply } => {
                self.append(&caller, Record { slot, nonce, body }, retry, reply, net);
            }
            Operation::Read { from: first, limit, reply } => {
                let found = self.read(&caller.client, first, limit, net);
                respond(from, reply, found, net);
            }
            Operation::Tail { reply } => {
                let tail = caller.client.tail().now_or_never();
                let tail = tail.unwrap_or_else(|| Err(failed()));
                let tail = if net.rng.chance(self.rates.other) { Err(failed()) } else { tail };
                respond(from, reply, tail, net);
            }
            Operation::End { reply } => {
                let end = caller.client.end().now_or_never().unwrap_or_else(|| Err(failed()));
                let end = if net.rng.chance(self.rates.other) { Err(failed()) } else { end };
                respond(from, reply, end, net);
            }
            Operation::Seal { successor, reply } => self.seal(caller, successor, reply, net),
            Operation::BeginAt { first, reply } => self.begin_at(caller, first, reply, net),
            Operation::Trim { before, reply } => {
                net.trace.record(from, format_args!("trims before slot {before}"));
                let done = caller.client.trim(before).now_or_never();
                let done = done.unwrap_or_else(|| Err(failed()));
                respond(from, reply, done, net);
            }
        }
    }

    fn seal(
        &mut self,
        caller: Caller,
        successor: Successor,
        reply: Reply<Result<Slot, JournalError>>,
        net: &mut State,
    ) {
        let from = caller.node;
        if reply.is_some() && net.rng.chance(self.rates.late) {
            net.counts.seals_late += 1;
            self.unanswered.push(Box::new(reply));
            return send_late(caller, Operation::Seal { successor, reply: None }, net);
        }

        let was_sealed = self.successor().is_some();
        let sealed = caller.client.seal(successor.clone()).now_or_never();
        let sealed = sealed.unwrap_or_else(|| Err(failed()));
        net.counts.moves_sealed += u64::from(!was_sealed);
        let number = self.number;
        net.trace.record(from, format_args!("seals database {number}, {successor:?}: {sealed:?}"));
        self.poll_waiting(net);
        self.respond_unreliably(from, reply, sealed, net);
    }

    fn begin_at(
        &mut self,
        caller: Caller,
        first: Slot,
        reply: Reply<Result<(), JournalError>>,
        net: &mut State,
    ) {
        let from = caller.node;
        if reply.is_some() && net.rng.chance(self.rates.late) {
            self.unanswered.push(Box::new(reply));
            return send_late(caller, Operation::BeginAt { first, reply: None }, net);
        }

        let begun = self.skip_to(first);
        let number = self.number;
        net.trace.record(from, format_args!("begins database {number} at slot {first}: {begun:?}"));
        self.poll_waiting(net);
        self.respond_unreliably(from, reply, begun, net);
    }

    /// Fills the slots before `first`, and trims them.
    fn skip_to(&self, first: Slot) -> Result<(), JournalError> {
        if let Some(successor) = self.successor() {
            return Err(JournalError::Sealed(successor));
        }
        if self.tail() > first {
            return Err(JournalError::Unavailable("somebody else is writing to the log".into()));
        }

        let filler = MemoryJournal::clone(&self.log);
        while self.tail() < first {
            drop(filler.append(self.tail(), Nonce(0), Body::new()));
        }
        filler.trim(first).now_or_never().unwrap_or_else(|| Err(failed()))
    }

    fn respond_unreliably<T: Send + 'static>(
        &mut self,
        to: Node,
        reply: Reply<T>,
        value: T,
        net: &mut State,
    ) {
        if net.rng.chance(self.rates.unanswered) {
            self.unanswered.push(Box::new(reply));
        } else {
            respond(to, reply, value, net);
        }
    }

    fn read(
        &self,
        client: &MemoryJournal,
        first: Slot,
        limit: usize,
        net: &mut State,
    ) -> Result<Vec<Record>, JournalError> {
        let mut found =
            client.read(first, limit).now_or_never().unwrap_or_else(|| Err(failed()))?;
        if net.rng.chance(self.rates.other) {
            if net.rng.chance(500) {
                return Err(failed());
            }
            // Simulate a lagging read.
            net.counts.journal_lagged += 1;
            found.truncate(net.rng.below(found.len() as u64 + 1) as usize);
        }
        Ok(found)
    }

    fn append(
        &mut self,
        caller: &Caller,
        record: Record,
        retry: bool,
        reply: Reply<Append>,
        net: &mut State,
    ) {
        let rates = self.rates;
        let slot = record.slot;
        let from = caller.node;
        // After a move, the first append of an entry may find its copy.
        if !retry && net.rng.chance(rates.refused) && !self.has_committed(slot, record.nonce) {
            net.counts.journal_refused += 1;
            net.trace.record(from, format_args!("slot {slot} is refused"));
            return respond(
                from,
                reply,
                Append::Refused(JournalError::Full("no room".into())),
                net,
            );
        }
        if net.rng.chance(rates.lost) {
            net.counts.journal_lost += 1;
            net.trace.record(from, format_args!("slot {slot} is lost on the way"));
            self.unanswered.push(Box::new(reply));
            return;
        }
        if reply.is_some() && net.rng.chance(rates.late) {
            net.counts.journal_late += 1;
            let delay = net.rng.between(SECOND, MAX_DELAY);
            net.trace
                .record(from, format_args!("slot {slot} comes {} ms late", delay / MILLISECOND));
            self.unanswered.push(Box::new(reply));
            return self.append_later(caller, record, delay, net);
        }
        if reply.is_some() && net.rng.chance(rates.doubled) {
            net.counts.journal_doubled += 1;
            let delay = net.rng.below(3 * SECOND);
            self.append_later(caller, record.clone(), delay, net);
        }
        self.submit(caller, record, reply, net);
    }

    /// Delivers an append after `delay` and discards its outcome.
    fn append_later(&self, caller: &Caller, record: Record, delay: Nanos, net: &mut State) {
        let Record { slot, nonce, body } = record;
        let operation = Operation::Append { slot, nonce, body, retry: true, reply: None };
        let retry = JournalMessage::Request { from: caller.clone(), operation, tries: 0 };
        net.after(delay, Event::Journal(retry));
    }

    fn submit(&mut self, caller: &Caller, record: Record, reply: Reply<Append>, net: &mut State) {
        let Record { slot, nonce, body } = record.clone();
        let from = caller.node;
        let log = Arc::clone(&caller.client);
        let outcome = async move { log.append(slot, nonce, body).await }.boxed();
        self.waiting.push(Waiting { from, record, outcome, reply });
        self.poll_waiting(net);
    }

    /// Responds to every append whose outcome is now known.
    fn poll_waiting(&mut self, net: &mut State) {
        loop {
            let mut decided = Vec::new();
            let mut at = 0;
            while at < self.waiting.len() {
                match (&mut self.waiting[at].outcome).now_or_never() {
                    Some(outcome) => decided.push((self.waiting.remove(at), outcome)),
                    None => at += 1,
                }
            }
            if decided.is_empty() {
                return;
            }
            for (Waiting { from, record, reply, .. }, outcome) in decided {
                self.complete(from, record, reply, outcome, net);
            }
        }
    }

    fn complete(
        &mut self,
        from: Node,
        record: Record,
        reply: Reply<Append>,
        outcome: Append,
        net: &mut State,
    ) {
        let Record { slot, nonce, ref body } = record;
        let bytes = body.len();
        let how = match &outcome {
            Append::Committed => "committed",
            Append::Lost => "lost",
            Append::Unknown(_) => "unknown",
            Append::Refused(_) => "refused",
        };
        net.trace.record(
            from,
            format_args!("slot {slot} {how} by {:04x}, {bytes} bytes", nonce.0 as u16),
        );
        if matches!(outcome, Append::Committed) {
            self.committed.push(record);
            self.committed.sort_by_key(|record| record.slot);
            self.committed.dedup_by_key(|record| record.slot);
        }
        if reply.is_some() && net.rng.chance(self.rates.unanswered) {
            net.counts.journal_unanswered += 1;
            net.trace.record(from, format_args!("the response for slot {slot} is lost"));
            self.unanswered.push(Box::new(reply));
        } else {
            respond(from, reply, outcome, net);
        }
    }

    /// Loses the entries from `from` on, like a failover to a lagging standby, and optionally
    /// replaces them with others. Returns the number lost, which excludes trimmed entries.
    pub(crate) fn forget(&mut self, from: Slot, others: bool) -> usize {
        let other = MemoryJournal::clone(&self.log);
        let read = |from| other.read(from, usize::MAX).now_or_never();
        let lost = match read(from) {
            Some(Err(JournalError::Trimmed { first })) => read(first),
            lost => lost,
        };
        let lost = lost.and_then(Result::ok).unwrap_or_default();
        self.log.forget(from);
        let other = MemoryJournal::clone(&self.log);
        for Record { slot, nonce, body } in lost.iter().filter(|_| others).cloned() {
            drop(other.append(slot, Nonce(!nonce.0), body).now_or_never());
        }
        lost.len()
    }

    pub(crate) fn has_committed(&self, slot: Slot, nonce: Nonce) -> bool {
        let found = self.committed.binary_search_by_key(&slot, |record| record.slot);
        found.is_ok_and(|at| self.committed[at].nonce == nonce)
    }

    /// What the seal names, if there is one.
    pub(crate) fn successor(&self) -> Option<Successor> {
        self.log.successor().now_or_never()?.ok()?
    }

    /// The first free slot.
    pub(crate) fn tail(&self) -> Slot {
        if self.is_single {
            return Slot(self.committed.len() as u64 + 1);
        }
        self.log.tail().now_or_never().and_then(Result::ok).unwrap_or_default()
    }
}

fn respond<T: Send + 'static>(to: Node, reply: Reply<T>, value: T, net: &mut State) {
    let Some(reply) = reply else { return };
    let delay = net.latency(JOURNAL, to);
    // The caller may have timed out.
    let deliver = Box::new(move || drop(reply.send(value)));
    net.after(delay, Event::Journal(JournalMessage::Response { to, deliver, tries: 0 }));
}

/// Delivers a request again, long after its caller has given up.
fn send_late(caller: Caller, operation: Operation, net: &mut State) {
    let delay = net.rng.between(SECOND, MAX_DELAY);
    net.trace.record(caller.node, format_args!("a request comes {} ms late", delay / MILLISECOND));
    net.after(delay, Event::Journal(JournalMessage::Request { from: caller, operation, tries: 0 }));
}

fn failed() -> JournalError {
    JournalError::Unavailable("the journal does not answer".into())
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
        !self.database.lock().is_down && !net.is_cut(self.node, JOURNAL)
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
        if database.is_down || net.is_cut(self.node, JOURNAL) || !net.effect(self.node) {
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
            if cut || fails || database.is_down || !net.effect(node) {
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

/// Returns the slot and body of every entry ever committed.
pub(crate) fn bodies(database: &Mutex<Database>) -> Vec<(Slot, Bytes)> {
    database.lock().committed.iter().map(|record| (record.slot, record.body.clone())).collect()
}
