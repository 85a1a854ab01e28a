//! Shares the failure detector between the tasks of a host, and gives it its clock.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use account::{Contents, Host};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use super::freezes::Freezes;
use super::gauge::Gauge;
use super::machine::{Detector, Observation, extra_rtt};
use super::times::{BEAT, RECOVERY, SLOW_BEAT};
use super::verdicts::{Condition, Resource, Verdicts};

/// A resource is busy with checks for at most one part in this many, down to the slow beat.
const PAUSE_ROUND_TRIPS: u32 = 10;

/// What this host has found out by itself about its own state and that of the others.
pub(crate) struct Health {
    pub(crate) freezes: Freezes,
    inner: Mutex<Inner>,
    verdicts: watch::Sender<Verdicts>,
    /// The processes of the hosts that were listed at the last judgement.
    processes: watch::Sender<Vec<u64>>,
    /// By the name of a host that does not answer directly, the one through which it does.
    bypasses: watch::Sender<BTreeMap<String, Arc<Host>>>,
    /// Notified when a sample may have changed a verdict.
    news: Notify,
    /// Notified when another host has a new complaint, which only a later check can prove.
    complaint: Notify,
}

struct Inner {
    detector: Detector,
    clock: Clock,
    /// The backends and hosts in which there is an [`Interest`].
    backends: BTreeMap<String, Weak<()>>,
    hosts: BTreeMap<String, Weak<()>>,
    /// By the name of a host, when the present link for its probes was opened.
    linked_at: BTreeMap<String, Instant>,
    /// See [`Host::detour_ms`]. `None` until this host has first measured it.
    own_extra_rtt_ms: Option<u32>,
}

/// Counts only the time in which this process runs. After it was frozen or starved, the answers
/// that it has waited for are about to be read, and nobody else is to blame.
struct Clock {
    now: Duration,
    read_at: Instant,
    /// The longest planned time between two readings.
    tick: Duration,
}

impl Clock {
    fn read(&mut self) -> Duration {
        let passed = self.read_at.elapsed();
        self.read_at += passed;
        self.now += passed.min(self.tick + self.tick / 4);
        self.now
    }
}

/// Has a host and a backend sampled at the fast beat, for as long as it exists.
pub(crate) struct Interest {
    _counts: [Arc<()>; 2],
}

fn is_wanted(interest: &Weak<()>) -> bool {
    interest.strong_count() > 0
}

impl Health {
    pub(crate) fn new(own: &Host) -> Self {
        let inner = Inner {
            detector: Detector::new(own),
            clock: Clock { now: Duration::ZERO, read_at: Instant::now(), tick: BEAT },
            backends: BTreeMap::new(),
            hosts: BTreeMap::new(),
            linked_at: BTreeMap::new(),
            own_extra_rtt_ms: None,
        };
        Self {
            freezes: Freezes::new(),
            inner: Mutex::new(inner),
            verdicts: watch::Sender::default(),
            processes: watch::Sender::default(),
            bypasses: watch::Sender::default(),
            news: Notify::new(),
            complaint: Notify::new(),
        }
    }

    pub(crate) fn observe(&self, observation: Observation) {
        let Inner { detector, clock, .. } = &mut *self.inner.lock();
        let verdicts = self.verdicts();
        let is_news = match &observation {
            Observation::CheckBegan(_) | Observation::ProbeSent(_) => false,
            Observation::CheckEnded(resource, None) => {
                let mut peers = verdicts.peers.values();
                verdicts.own.contains_key(resource)
                    || peers.any(|it| it.troubles.contains_key(resource))
            }
            Observation::Answered(process, answer) => detector.peer(*process).is_some_and(|peer| {
                if answer.troubles.len() > peer.answer.troubles.len() {
                    self.complaint.notify_waiters();
                }
                peer.answer != *answer || verdicts.peers.contains_key(&peer.record.name)
            }),
            _ => true,
        };

        detector.observe(clock.read(), observation);
        if is_news {
            self.news.notify_one();
        }
    }

    /// Brings the verdicts up to date. Returns the former ones if they have changed.
    pub(crate) fn judge(&self, contents: &Contents) -> Option<Verdicts> {
        // Without this call, a host whose clients are idle would take itself for frozen.
        self.freezes.last_thaw();

        let listed = Vec::from_iter(contents.hosts.values().map(|host| host.process));
        self.processes.send_if_modified(|known| std::mem::replace(known, listed) != *known);

        let Inner { detector, clock, .. } = &mut *self.inner.lock();
        let mut other = detector.judge(clock.read(), contents);
        let has_changed = self.verdicts.send_if_modified(|known| {
            std::mem::swap(known, &mut other);
            *known != other
        });
        has_changed.then_some(other)
    }

    /// Waits until [`Health::judge`] is due.
    pub(crate) async fn tick(&self) {
        let tick = {
            let mut inner = self.inner.lock();
            inner.hosts.retain(|_, interest| is_wanted(interest));
            inner.clock.tick = if inner.hosts.is_empty() { SLOW_BEAT / 4 } else { BEAT / 2 };
            inner.clock.tick
        };
        drop(timeout(tick, self.news.notified()).await);
    }

    /// Do not hold them across a wait, or across another call of this type.
    pub(crate) fn verdicts(&self) -> watch::Ref<'_, Verdicts> {
        self.verdicts.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Verdicts> {
        self.verdicts.subscribe()
    }

    pub(crate) async fn until(&self, holds: impl FnMut(&Verdicts) -> bool) {
        drop(self.subscribe().wait_for(holds).await);
    }

    /// This host's resources that do not work at this very moment.
    pub(crate) fn troubles(&self) -> Vec<(Resource, Condition)> {
        let Inner { detector, clock, .. } = &mut *self.inner.lock();
        detector.troubles(clock.read()).into_iter().collect()
    }

    /// Notes that this host and `host` each have a member of an account in `backend`.
    pub(crate) fn take_interest(&self, host: &str, backend: &str) -> Interest {
        let count = |all: &mut BTreeMap<String, Weak<()>>, name: &str| {
            let count = all.get(name).and_then(Weak::upgrade).unwrap_or_default();
            all.insert(name.to_owned(), Arc::downgrade(&count));
            count
        };
        let mut inner = self.inner.lock();
        Interest { _counts: [count(&mut inner.hosts, host), count(&mut inner.backends, backend)] }
    }

    pub(crate) fn probe_pause(&self, host: &Host) -> Duration {
        if self.inner.lock().hosts.get(&host.name).is_some_and(is_wanted) {
            BEAT
        } else {
            SLOW_BEAT / 2
        }
    }

    /// Waits until the next check of `resource` is due.
    pub(crate) async fn check_due(&self, resource: &Resource) {
        let pause = {
            let inner = self.inner.lock();
            let is_wanted = match resource {
                Resource::Backend(name) => inner.backends.get(name).is_some_and(is_wanted),
                Resource::Disk => !inner.hosts.is_empty(),
            };
            let checks = inner.detector.checks_of(resource);
            match checks.filter(|it| is_wanted && it.error().is_none()).and_then(Gauge::round_trip)
            {
                Some(round_trip) => (PAUSE_ROUND_TRIPS * round_trip).clamp(BEAT, SLOW_BEAT),
                None => SLOW_BEAT,
            }
        };
        drop(timeout(pause, self.complaint.notified()).await);
    }

    pub(crate) fn check_error(&self, resource: &Resource) -> Option<String> {
        Some(self.inner.lock().detector.checks_of(resource)?.error()?.to_owned())
    }

    pub(crate) fn probe_error(&self, host: &Host) -> Option<String> {
        Some(self.inner.lock().detector.peer(host.process)?.probes.error()?.to_owned())
    }

    pub(crate) fn last_answer(&self, host: &Host) -> Option<Instant> {
        let Inner { detector, clock, .. } = &mut *self.inner.lock();
        let answered = detector.peer(host.process)?.probes.last_good()?;
        Some(Instant::now() - clock.read().saturating_sub(answered))
    }

    /// The round trip to `host`. Until a probe has measured it, it is that by way of the journal.
    pub(crate) fn round_trip(&self, host: &Host) -> Duration {
        let inner = self.inner.lock();
        let measured = inner.detector.peer(host.process).and_then(|it| it.probes.round_trip());
        let estimate = extra_rtt(inner.own_extra_rtt_ms) + extra_rtt(host.detour_ms);
        measured.unwrap_or(estimate.min(SLOW_BEAT))
    }

    pub(crate) fn own_extra_rtt(&self) -> Duration {
        extra_rtt(self.own_extra_rtt_ms())
    }

    pub(crate) fn own_extra_rtt_ms(&self) -> Option<u32> {
        self.inner.lock().own_extra_rtt_ms
    }

    pub(crate) fn set_own_extra_rtt_ms(&self, milliseconds: u32) {
        self.inner.lock().own_extra_rtt_ms = Some(milliseconds);
    }

    pub(crate) fn is_lost(&self, host: &Host) -> bool {
        self.verdicts().is_lost(&host.name)
    }

    pub(crate) fn is_cut_off(&self, host: &Host) -> bool {
        self.verdicts().is_cut_off(&host.name)
    }

    /// Completes when `host` is lost. The caller has just reached it, which the probes may not have
    /// done yet, so a verdict from before gets the time to change.
    pub(crate) async fn loss(&self, host: &Host) {
        drop(timeout(RECOVERY, self.until(|it| !it.is_lost(&host.name))).await);
        self.until(|it| it.is_lost(&host.name)).await;
    }

    /// Returns true if that is a change.
    pub(crate) fn set_bypass(&self, host: &Host, bypass: Option<Arc<Host>>) -> bool {
        self.bypasses.send_if_modified(|all| match bypass {
            Some(bypass) => all.insert(host.name.clone(), Arc::clone(&bypass)) != Some(bypass),
            None => all.remove(&host.name).is_some(),
        })
    }

    /// The host through which links to `host` go, unless they are direct.
    pub(crate) fn bypass(&self, host: &Host) -> Option<Arc<Host>> {
        self.bypasses.borrow().get(&host.name).cloned()
    }

    /// The names of the hosts that this one reaches only through another.
    pub(crate) fn bypassed(&self) -> Vec<String> {
        self.bypasses.borrow().keys().cloned().collect()
    }

    /// Completes when links to `host` take another way than now. No probe watches the old one then.
    pub(crate) async fn way_changed(&self, host: &Host) {
        let way = || self.bypass(host).map(|bypass| bypass.process);
        let mut changes = self.bypasses.subscribe();
        let known = way();
        while changes.changed().await.is_ok() && way() == known {}
    }

    pub(crate) fn note_new_link(&self, host: &Host) {
        self.inner.lock().linked_at.insert(host.name.clone(), Instant::now());
        self.observe(Observation::Linked(host.process));
    }

    /// Completes when a link with `host` that is open now may be so only at this end.
    pub(crate) async fn link_in_doubt(&self, host: &Host) {
        tokio::select! {
            biased;
            () = self.process_unlisted(host) => {}
            () = self.lasting_loss(host) => {}
        }
    }

    /// Verdicts go by name, so a successor's registration would pass for the return of `host`.
    async fn process_unlisted(&self, host: &Host) {
        let mut processes = self.processes.subscribe();
        // The caller may have read the catalogue after the last judgement.
        drop(processes.wait_for(|listed| listed.contains(&host.process)).await);
        drop(processes.wait_for(|listed| !listed.contains(&host.process)).await);
    }

    /// A host that soon answers again on the probes' old link was only busy, and keeps its other
    /// links too.
    async fn lasting_loss(&self, host: &Host) {
        let opened = Instant::now();
        loop {
            self.loss(host).await;
            let is_back = timeout(RECOVERY, self.until(|it| !it.is_lost(&host.name))).await.is_ok();
            if !is_back || self.inner.lock().linked_at.get(&host.name) > Some(&opened) {
                return;
            }
        }
    }

    /// The same for a link that this host has opened, and so has chosen the way of.
    pub(crate) async fn own_link_in_doubt(&self, host: &Host) {
        tokio::select! {
            biased;
            () = self.link_in_doubt(host) => {}
            () = self.way_changed(host) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use account::Change;
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_link_is_in_doubt_once_another_process_has_the_name_of_its_host() {
        let own = Host { process: 1, ..Host::named("h1") };
        let other = Host { process: 2, ..Host::named("h2") };
        let health = Health::new(&own);
        let mut contents = Contents::default();
        let mut in_doubt = std::pin::pin!(health.link_in_doubt(&other));

        let successor = Host { process: 3, ..other.clone() };
        for (host, is_in_doubt) in [(&own, false), (&other, false), (&successor, true)] {
            contents.apply(&Change::Host(host.clone()));
            health.judge(&contents);
            assert_eq!(in_doubt.as_mut().now_or_never().is_some(), is_in_doubt, "{}", host.process);
        }
    }
}
