//! What this host has found out about the others by itself, and is not in the catalogue.
//!
//! Time-outs between hosts are a fixed time, for a machine that is busy, and as many round trips as
//! the exchange takes. The round trips come from here.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use account::Host;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// The round trip is the least of this many probes, because load only ever adds to one.
const SAMPLES: usize = 4;
/// No two places on earth are further apart. Anything longer is load, and must not stretch the
/// time in which a failure is noticed.
const LONGEST_ROUND_TRIP: Duration = Duration::from_secs(1);

/// The other hosts by name.
#[derive(Default)]
pub(crate) struct Neighbours {
    /// Notifies only when a host is lost or cut off, or the way to it changes.
    hosts: watch::Sender<BTreeMap<String, Neighbour>>,
    /// See [`Host::detour_ms`]. `None` until this host has first measured it.
    own_detour_ms: Mutex<Option<u32>>,
}

#[derive(Default)]
struct Neighbour {
    round_trips: VecDeque<Duration>,
    last_answer: Option<Instant>,
    /// The error of the last probe, if it has not answered that.
    why_lost: Option<String>,
    /// It has shown through the catalogue that it runs, and still has not answered.
    is_cut_off: bool,
    /// The host through which it answers, while it does not directly.
    bypass: Option<Arc<Host>>,
    /// Its last answer was that it cannot serve.
    is_ailing: bool,
    last_alert: Option<Alert>,
}

/// A suspicion that this host has written to wake the members of another.
#[derive(Clone, Copy)]
struct Alert {
    process: u64,
    at: Instant,
}

impl Neighbours {
    /// The round trip to `host`. Until a probe has measured it, it is that by way of the journal.
    pub(crate) fn round_trip(&self, host: &Host) -> Duration {
        let hosts = self.hosts.borrow();
        let measured = hosts.get(&host.name).and_then(|it| it.round_trips.iter().min().copied());
        measured
            .unwrap_or_else(|| self.own_detour() + detour(host.detour_ms))
            .min(LONGEST_ROUND_TRIP)
    }

    /// The longer of the detours of this host and of `host`.
    pub(crate) fn longer_detour(&self, host: &Host) -> Duration {
        self.own_detour().max(detour(host.detour_ms))
    }

    pub(crate) fn own_detour(&self) -> Duration {
        detour(self.own_detour_ms())
    }

    pub(crate) fn own_detour_ms(&self) -> Option<u32> {
        *self.own_detour_ms.lock()
    }

    pub(crate) fn set_own_detour_ms(&self, detour_ms: u32) {
        *self.own_detour_ms.lock() = Some(detour_ms);
    }

    pub(crate) fn note_answer(&self, host: &Host, round_trip: Duration, is_ailing: bool) {
        self.edit_quietly(host, |neighbour| {
            neighbour.last_answer = Some(Instant::now());
            neighbour.why_lost = None;
            neighbour.is_cut_off = false;
            neighbour.is_ailing = is_ailing;
            neighbour.round_trips.push_front(round_trip);
            neighbour.round_trips.truncate(SAMPLES);
        });
    }

    pub(crate) fn last_answer(&self, host: &Host) -> Option<Instant> {
        self.hosts.borrow().get(&host.name)?.last_answer
    }

    pub(crate) fn note_no_answer(&self, host: &Host, error: &io::Error) {
        self.hosts.send_if_modified(|hosts| {
            let neighbour = hosts.entry(host.name.clone()).or_default();
            neighbour.why_lost.replace(error.to_string()).is_none()
        });
    }

    pub(crate) fn note_cut_off(&self, host: &Host) {
        self.hosts
            .send_modify(|hosts| hosts.entry(host.name.clone()).or_default().is_cut_off = true);
    }

    /// True if `host` runs, and this one cannot reach it.
    pub(crate) fn is_cut_off(&self, host: &Host) -> bool {
        self.hosts.borrow().get(&host.name).is_some_and(|it| it.is_cut_off)
    }

    /// Completes when `host` is next found to be cut off.
    pub(crate) async fn cut_off(&self, host: &Host) {
        let mut changes = self.hosts.subscribe();
        while changes.changed().await.is_ok() && !self.is_cut_off(host) {}
    }

    pub(crate) fn set_bypass(&self, host: &Host, bypass: Option<Arc<Host>>) {
        self.hosts.send_if_modified(|hosts| {
            hosts.get_mut(&host.name).map(|neighbour| neighbour.bypass = bypass).is_some()
        });
    }

    /// The host through which links to `host` go, unless they are direct.
    pub(crate) fn bypass(&self, host: &Host) -> Option<Arc<Host>> {
        self.hosts.borrow().get(&host.name).and_then(|it| it.bypass.clone())
    }

    /// The names of the hosts that this one reaches only through another.
    pub(crate) fn bypassed(&self) -> Vec<String> {
        let hosts = self.hosts.borrow();
        hosts.iter().filter(|(_, it)| it.bypass.is_some()).map(|(name, _)| name.clone()).collect()
    }

    /// Completes when links to `host` take another way than now. No probe watches the old one then.
    pub(crate) async fn way_changed(&self, host: &Host) {
        let way = || self.bypass(host).map(|bypass| bypass.process);
        let mut changes = self.hosts.subscribe();
        let known = way();
        while changes.changed().await.is_ok() && way() == known {}
    }

    /// True if `host` has last said that it cannot serve.
    pub(crate) fn is_ailing(&self, host: &Host) -> bool {
        self.hosts.borrow().get(&host.name).is_some_and(|it| it.is_ailing)
    }

    /// True if `host` has answered the last probe, and needs no bypass.
    pub(crate) fn answers_directly(&self, host: &Host) -> bool {
        let hosts = self.hosts.borrow();
        hosts.get(&host.name).is_some_and(|it| it.why_lost.is_none() && it.bypass.is_none())
    }

    /// True if `host` has not answered the last probe.
    pub(crate) fn is_lost(&self, host: &Host) -> bool {
        self.hosts.borrow().get(&host.name).is_some_and(|it| it.why_lost.is_some())
    }

    pub(crate) fn why_lost(&self, host: &Host) -> Option<String> {
        self.hosts.borrow().get(&host.name)?.why_lost.clone()
    }

    /// Completes when `host` is lost. It waits for news first, because the caller has just reached
    /// that host, which the probes may not have done yet.
    pub(crate) async fn loss(&self, host: &Host) {
        let mut changes = self.hosts.subscribe();
        while changes.changed().await.is_ok() && !self.is_lost(host) {}
    }

    pub(crate) fn note_alert(&self, host: &Host) {
        let alert = Alert { process: host.process, at: Instant::now() };
        self.edit_quietly(host, |neighbour| neighbour.last_alert = Some(alert));
    }

    /// True if this very process of `host` was alerted within `time`.
    pub(crate) fn was_alerted_within(&self, host: &Host, time: Duration) -> bool {
        let alert = self.hosts.borrow().get(&host.name).and_then(|it| it.last_alert);
        alert.is_some_and(|alert| alert.process == host.process && alert.at.elapsed() < time)
    }

    /// Forgets the hosts for which `is_listed` is false.
    pub(crate) fn retain(&self, is_listed: impl Fn(&str) -> bool) {
        self.hosts.send_if_modified(|hosts| {
            hosts.retain(|name, _| is_listed(name));
            false
        });
    }

    fn edit_quietly(&self, host: &Host, edit: impl FnOnce(&mut Neighbour)) {
        self.hosts.send_if_modified(|hosts| {
            edit(hosts.entry(host.name.clone()).or_default());
            false
        });
    }
}

fn detour(detour_ms: Option<u32>) -> Duration {
    Duration::from_millis(detour_ms.unwrap_or(0).into()).min(LONGEST_ROUND_TRIP)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_trip_is_estimated_until_it_is_measured_and_one_slow_probe_does_not_count() {
        let neighbours = Neighbours::default();
        let host = Host { detour_ms: Some(200), ..Host::named("far") };
        neighbours.set_own_detour_ms(70);
        assert_eq!(neighbours.round_trip(&host).as_millis(), 270);

        for probe in [150, 900] {
            neighbours.note_answer(&host, Duration::from_millis(probe), false);
        }
        assert_eq!(neighbours.round_trip(&host).as_millis(), 150);
    }
}
