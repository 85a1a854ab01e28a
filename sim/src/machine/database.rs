//! The database behind a shared journal, which guarantees no more than the contract. Requests may
//! be lost, duplicated or delayed by seconds, and responses may be lost.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{
    Append, Body, Journal, JournalError, MemoryJournal, MemoryObjects, Nonce, Record, Slot,
    Successor,
};
use parking_lot::Mutex;

use super::journal_message::{Caller, JournalMessage, Operation, Reply};
use super::net::{Event, State};
use crate::runtime::node::{JOURNAL, Node};
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};

/// The maximum delay of a request, far beyond the timeout.
const MAX_DELAY: Nanos = 20 * SECOND;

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
    pub(super) log: Arc<MemoryJournal>,
    pub(crate) objects: Arc<MemoryObjects>,
    pub(crate) rates: FaultRates,
    /// True during an outage.
    pub(crate) is_down: bool,
    /// The machines that do not reach this database, though they may reach others.
    pub(crate) cut_off: Vec<Node>,
    /// How many requests have arrived.
    pub(crate) requests: u64,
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

    pub(crate) fn is_down_for(&self, node: Node) -> bool {
        self.is_down || self.cut_off.contains(&node)
    }

    /// Delivers, retransmits or drops a message.
    pub(crate) fn arrive(&mut self, message: JournalMessage, net: &mut State) {
        match message {
            JournalMessage::Request { from, operation, tries } => {
                self.requests += 1;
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

    pub(super) fn request(
        &mut self,
        caller: Caller,
        operation: Operation,
        tries: u32,
        net: &mut State,
    ) {
        let from = caller.node;
        if net.is_cut(from, JOURNAL) || self.is_down_for(from) {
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

pub(super) fn failed() -> JournalError {
    JournalError::Unavailable("the journal does not answer".into())
}

/// Returns the slot and body of every entry ever committed.
pub(crate) fn bodies(database: &Mutex<Database>) -> Vec<(Slot, Bytes)> {
    database.lock().committed.iter().map(|record| (record.slot, record.body.clone())).collect()
}
