//! Keeps the [service records](account::service_record) of the accounts.
//!
//! The `call_log` has what this host has seen, and the `outage_detector` adds the outages for which
//! no client is waiting. The recorder gives all that its time of day, and adds it to the catalogue
//! now and then (`stored`). What it has not written when the host dies is lost, and the time since
//! its last write counts as an outage unless another host ran.

mod outage_detector;
mod stored;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use account::service_record::{Period, ServiceRecord, Spans, Tally};
use account::{Account, AccountId, Contents};
use parking_lot::Mutex;
use server::hosted::Site;
use tokio::time::{Instant, sleep};

use self::outage_detector::OutageDetector;
pub(crate) use self::stored::remove_tallies;
use crate::catalogue::CatalogueError;
use crate::host::Host;

/// The pause between two looks.
const TICK: Duration = Duration::from_millis(500);
/// A process that is late for a look by this much has not been serving either.
const FROZEN: Duration = Duration::from_secs(3);
/// The pause between two writes for each loaded account, and its bounds. So the catalogue's load
/// grows with the hosts, and hardly with the accounts.
const PAUSE_PER_ACCOUNT: Duration = Duration::from_secs(3);
const SHORTEST_PAUSE: Duration = Duration::from_secs(10);
const LONGEST_PAUSE: Duration = Duration::from_secs(5 * 60);
/// The accounts whose tallies one change of the catalogue has.
const ACCOUNTS_AT_ONCE: usize = 128;

type Tallies = BTreeMap<AccountId, BTreeMap<Period, Tally>>;

/// The recorder of one host.
pub struct Recorder {
    host: Host,
    site: Arc<Site>,
    /// What is not in the catalogue yet.
    tallies: Mutex<Tallies>,
    uptime: Mutex<BTreeMap<String, Spans>>,
    /// The backends that answered at the last look, and its time on both clocks.
    last_look: Mutex<(Vec<String>, Instant, u64)>,
}

impl Recorder {
    pub(crate) fn new(host: Host, site: Arc<Site>) -> Self {
        let last_look = Mutex::new((Vec::new(), Instant::now(), 0));
        Self { host, site, tallies: Mutex::default(), uptime: Mutex::default(), last_look }
    }

    /// Returns a function that gives the present record of an account, without what other hosts
    /// have not written yet. The function reads the uptime of each backend only once.
    pub fn reader(&self) -> impl Fn(&Account) -> ServiceRecord {
        self.collect();
        let catalogue = self.host.catalogue();
        let now = self.note_uptime(None);
        let uptimes = RefCell::new(BTreeMap::new());

        move |account| {
            let mut tallies = stored::tallies(catalogue, account.id);
            for (day, tally) in self.tallies.lock().get(&account.id).into_iter().flatten() {
                tallies.entry(*day).or_default().add(tally);
            }

            let uptime = |backend: &str| {
                let mut known = uptimes.borrow_mut();
                known.entry(backend.to_owned()).or_insert_with(|| self.uptime_of(backend)).clone()
            };
            ServiceRecord::new(account, &tallies, uptime, now)
        }
    }

    fn uptime_of(&self, backend: &str) -> Spans {
        let mut all = self.uptime.lock().get(backend).cloned().unwrap_or_default();
        all.add(&stored::uptime(self.host.catalogue(), backend, 0));
        all
    }

    /// Runs while the host accepts clients. Looks go on while a write waits for the catalogue.
    pub(crate) async fn run(&self) -> ! {
        tokio::join!(self.keep_looking(), self.keep_writing()).0
    }

    async fn keep_looking(&self) -> ! {
        let mut outage_detector = OutageDetector::default();
        loop {
            outage_detector.look(self.host.context());
            self.note_uptime(Some(self.answering_backends()));
            sleep(TICK).await;
        }
    }

    fn answering_backends(&self) -> Vec<String> {
        let mut backends = Vec::from_iter(self.site.backends().addresses().into_keys());
        backends.retain(|name| !self.host.lacks_backend(name));
        backends
    }

    /// Extends the uptime of the backends that answer, and returns the time. `answering` says which
    /// do from now on.
    fn note_uptime(&self, answering: Option<Vec<String>>) -> u64 {
        let (backends, at, then) = &mut *self.last_look.lock();
        let now = now_ms();

        // A host of an earlier release notes nothing, so its time would count as an outage.
        if !self.host.admits_earlier_releases() {
            let served = served_between(*then, now, at.elapsed());
            let mut uptime = self.uptime.lock();
            for backend in &*backends {
                uptime.entry(backend.clone()).or_default().add(&served);
            }
        }
        (*at, *then) = (Instant::now(), now);
        if let Some(answering) = answering {
            *backends = answering;
        }
        now
    }

    /// Takes over what the call log has seen.
    fn collect(&self) {
        let seen = self.host.context().call_log.take();
        let (instant, now) = (Instant::now(), now_ms());
        let time_of = |at: &Instant| now.saturating_sub((instant - *at).as_millis() as u64);

        let mut tallies = self.tallies.lock();
        for (id, seen) in seen {
            let days = tallies.entry(id).or_default();
            days.entry(Period::day(now)).or_default().add(&seen.tally);
            for (since, until) in &seen.outages {
                for (day, outages) in stored::by_day(&Spans::of(time_of(since), time_of(until))) {
                    days.entry(day).or_default().add(&Tally { outages, ..Tally::default() });
                }
            }
        }
    }

    async fn keep_writing(&self) -> ! {
        let mut written: Option<Instant> = None;
        loop {
            sleep(TICK).await;
            let loaded = self.host.context().residents.all().len() as u32;
            let pause = (PAUSE_PER_ACCOUNT * loaded).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
            if written.is_none_or(|at| at.elapsed() >= pause) {
                // The first write shows the other hosts a gap, which they close if they ran in it.
                let is_first = written.replace(Instant::now()).is_none();
                self.collect();
                if !is_first && self.tallies.lock().is_empty() && !self.lacks_uptime(LONGEST_PAUSE)
                {
                    continue;
                }
            } else if !self.lacks_uptime(Duration::MAX) {
                continue;
            }

            if let Err(error) = self.write().await {
                tracing::debug!(%error, "cannot add to the service records");
                sleep(SHORTEST_PAUSE).await;
            }
        }
    }

    /// Forgets the uptime that the catalogue has. True if some of the rest is older than `age`, or
    /// lies in a gap there.
    fn lacks_uptime(&self, age: Duration) -> bool {
        let mut is_lacking = false;
        for (backend, own) in self.uptime.lock().iter_mut() {
            let (Some(start), Some(end)) = (own.start(), own.end()) else { continue };
            // What a host with a fast clock has written ahead leaves no gap yet.
            let stored = stored::uptime(self.host.catalogue(), backend, start).within(start, end);
            *own = own.without(&stored);
            is_lacking |= own.start().is_some_and(|start| {
                Some(start) < stored.end() || Duration::from_millis(end - start) >= age
            });
        }
        is_lacking
    }

    /// Adds all that this host has seen to the catalogue.
    pub(crate) async fn write(&self) -> Result<(), CatalogueError> {
        self.collect();
        self.note_uptime(None);
        let catalogue = self.host.catalogue();
        loop {
            let mut taken = Tallies::new();
            let mut is_first_plan = true;
            let plan = |contents: &Contents| {
                // This comes after a read of the journal, so an outage leaves the tallies here.
                if std::mem::take(&mut is_first_plan) {
                    let mut tallies = self.tallies.lock();
                    taken.extend(std::iter::from_fn(|| tallies.pop_first()).take(ACCOUNTS_AT_ONCE));
                }

                let mut changes = Vec::new();
                for (backend, own) in self.uptime.lock().iter() {
                    changes.extend(stored::add_uptime(catalogue, backend, own));
                }
                for (id, days) in &taken {
                    if contents.account_by_id(*id).is_some() && !contents.is_erased(*id) {
                        changes.extend(stored::add_tallies(catalogue, *id, days));
                    }
                }
                Ok((changes, ()))
            };

            let written = catalogue.change(plan).await;
            if written.is_err() {
                self.keep_outages(taken);
            }
            if written.is_err() || self.tallies.lock().is_empty() {
                return written;
            }
        }
    }

    /// A change that has failed may take effect all the same. Counts would then be added twice,
    /// which does no harm to outages.
    fn keep_outages(&self, unsure: Tallies) {
        let mut tallies = self.tallies.lock();
        for (id, days) in unsure {
            for (day, Tally { outages, .. }) in days {
                let tally = tallies.entry(id).or_default().entry(day).or_default();
                tally.outages.add(&outages);
            }
        }
    }
}

/// The time that a host has served between two looks. `elapsed` is from the monotonic clock.
fn served_between(then: u64, now: u64, elapsed: Duration) -> Spans {
    // If the time of day has advanced further, the clock was set or the machine was suspended.
    let advanced = Duration::from_millis(now.saturating_sub(then));
    if elapsed.max(advanced) < FROZEN { Spans::of(then, now) } else { Spans::default() }
}

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_time_that_has_passed_on_both_clocks_is_uptime() {
        const YEAR: u64 = 365 * 86_400_000;
        assert_eq!(served_between(YEAR, YEAR + 500, TICK), Spans::of(YEAR, YEAR + 500));

        for (now, elapsed) in [(3 * YEAR, TICK), (0, TICK), (YEAR + 500, 2 * FROZEN)] {
            assert_eq!(served_between(YEAR, now, elapsed), Spans::default(), "{now}");
        }
    }
}
