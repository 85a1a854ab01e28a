//! Keeps what this host has seen of each account, until the `recorder` takes it.

use std::collections::BTreeMap;
use std::time::Duration;

use account::AccountId;
use account::service_record::Tally;
use observe::latencies::Latencies;
use observe::metrics::CallTotals;
use parking_lot::Mutex;
use services::Services;
use tokio::time::Instant;

/// A shorter wait is latency, and no outage.
const SHORTEST_OUTAGE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct CallLog {
    /// The members that run, each with its counters as they were last taken.
    members: Mutex<BTreeMap<AccountId, (Services, Reading)>>,
    seen: Mutex<BTreeMap<AccountId, Seen>>,
}

/// What was seen of one account.
#[derive(Default)]
pub(crate) struct Seen {
    /// Without outages, because only the recorder knows the time of day.
    pub(crate) tally: Tally,
    /// The end of each outage, by its start.
    pub(crate) outages: BTreeMap<Instant, Instant>,
}

#[derive(Default)]
struct Reading {
    calls: CallTotals,
    reads: Latencies,
    writes: Latencies,
}

/// Has the calls of a member counted, up to the moment when it is dropped.
pub(crate) struct Counting<'a>(&'a CallLog, AccountId);

impl CallLog {
    pub(crate) fn count(&self, id: AccountId, services: Services) -> Counting<'_> {
        self.members.lock().insert(id, (services, Reading::default()));
        Counting(self, id)
    }

    /// Notes that the account could not be served from `since` until `until`.
    pub(crate) fn note_outage(&self, id: AccountId, since: Instant, until: Instant) {
        if until.duration_since(since) >= SHORTEST_OUTAGE {
            let mut seen = self.seen.lock();
            let outages = &mut seen.entry(id).or_default().outages;
            // The many clients that wait through one outage make one entry.
            match outages.range_mut(..=since).next_back() {
                Some((_, end)) if *end >= since => *end = until.max(*end),
                _ => drop(outages.insert(since, until)),
            }
        }
    }

    pub(crate) fn note_backup_age(&self, id: AccountId, age: Duration) {
        let backup_age_ms = Some(age.as_millis() as u64);
        self.add(id, &Tally { backup_age_ms, ..Tally::default() });
    }

    /// All that was seen since the last call.
    pub(crate) fn take(&self) -> BTreeMap<AccountId, Seen> {
        for (id, (services, last)) in self.members.lock().iter_mut() {
            self.read(*id, services, last);
        }
        std::mem::take(&mut self.seen.lock())
    }

    fn read(&self, id: AccountId, services: &Services, last: &mut Reading) {
        let calls = services.metrics.totals();
        let now = Reading { calls, reads: services.reads(), writes: services.writes() };
        let mut tally = Tally {
            requests: calls.started - last.calls.started,
            errors: calls.errors - last.calls.errors,
            received: calls.received_bytes - last.calls.received_bytes,
            sent: calls.sent_bytes - last.calls.sent_bytes,
            reads: now.reads.since(&last.reads).counts().collect(),
            writes: now.writes.since(&last.writes).counts().collect(),
            ..Tally::default()
        };
        *last = now;

        if tally != Tally::default() {
            tally.backup_age_ms = services.archiver().map(|_| 0);
            self.add(id, &tally);
        }
    }

    fn add(&self, id: AccountId, tally: &Tally) {
        self.seen.lock().entry(id).or_default().tally.add(tally);
    }
}

impl Drop for Counting<'_> {
    fn drop(&mut self) {
        let Self(call_log, id) = *self;
        let member = call_log.members.lock().remove(&id);
        if let Some((services, mut last)) = member {
            call_log.read(id, &services, &mut last);
        }
    }
}

/// A client that waits for a member. Its wait is an outage, however it ends.
pub(crate) struct Waiting<'a>(&'a CallLog, AccountId, Instant);

impl<'a> Waiting<'a> {
    pub(crate) fn new(call_log: &'a CallLog, id: AccountId) -> Self {
        Self(call_log, id, Instant::now())
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.note_outage(self.1, self.2, Instant::now());
    }
}
