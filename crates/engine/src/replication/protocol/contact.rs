//! Decides whether the journal answers this member, from the reads and appends that the member
//! makes anyway.
//!
//! A member without the journal can neither write nor serve a linearizable read. It must say so, or
//! its clients would stay with it and their watches would just fall silent. A leader must also let
//! its followers go, so that one who does reach the journal can take over. This is about
//! availability only: a wrong verdict here loses no data.
//!
//! An idle member reads the journal once a second, so watching costs no request. Only while a
//! request has no answer does the member add a *probe*, a request for the end of the journal. It is
//! small and has a connection of its own, so it tells an outage from a large entry on a slow link.

use std::time::Duration;

use state::Slot;

use super::event::{Action, Config, Step};

/// A member is cut off after this many election time-outs without an answer. etcd takes three to
/// five of them to end the streams that require a leader.
const PATIENCE_TIMEOUTS: u32 = 4;
/// A short election time-out is chosen for the network between members, and says nothing about the
/// database.
const MIN_PATIENCE: Duration = Duration::from_secs(2);
/// The bytes per second of the slowest link on which a large append still counts as making
/// progress.
const MIN_BANDWIDTH: u64 = 64 << 10;
/// Steps follow one another at least at every tick. After a longer pause the member itself was not
/// running.
const MAX_STEP_INTERVAL: Duration = Duration::from_millis(250);

/// For how long the journal may be silent before the member counts as cut off.
pub(super) fn patience(config: &Config) -> Duration {
    config.election_timeout.saturating_mul(PATIENCE_TIMEOUTS).max(MIN_PATIENCE)
}

/// The time that a journal which works may need on top of its latency to take this many bytes.
pub(super) fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64 / MIN_BANDWIDTH)
}

/// What a member knows of its way to the journal. It outlives roles and epochs.
pub(super) struct JournalContact {
    last_step: Duration,
    last_answer: Duration,
    /// The duration of the last read or append that succeeded.
    latency: Duration,
    /// When the first request since `last_answer` was made. Failures do not reset it.
    waiting_since: Option<Duration>,
    /// Since when appends have been in flight without any of them ending.
    appending_since: Option<Duration>,
    probing: bool,
    last_probe: Duration,
    cut_off: bool,
}

impl JournalContact {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            last_step: now,
            last_answer: now,
            latency: Duration::ZERO,
            waiting_since: None,
            appending_since: None,
            probing: false,
            last_probe: now,
            cut_off: false,
        }
    }

    /// True from the end of the [`patience`] until the journal has answered again.
    pub(super) fn is_cut_off(&self) -> bool {
        self.cut_off
    }

    /// True while a request is without an answer, or the last one has failed.
    pub(super) fn is_waiting(&self) -> bool {
        self.waiting_since.is_some() || self.probing || self.cut_off
    }

    pub(super) fn last_answer(&self) -> Duration {
        self.last_answer
    }

    /// For how long the member has been waiting for any answer.
    pub(super) fn wait(&self, now: Duration) -> Duration {
        self.waiting_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Begins a step. Time in which the member did not run is not the journal's fault: after a
    /// suspension or a long apply, the answer is probably the next event.
    pub(super) fn begin_step(&mut self, now: Duration) {
        let pause = now.saturating_sub(self.last_step).saturating_sub(MAX_STEP_INTERVAL);
        self.last_step = now;
        for since in [&mut self.waiting_since, &mut self.appending_since].into_iter().flatten() {
            *since += pause;
        }
    }

    pub(super) fn note_latency(&mut self, latency: Duration) {
        self.latency = latency;
    }

    /// A read has succeeded.
    pub(super) fn read_answered(&mut self, step: &Step<'_>) {
        // A read that began before a stuck append says nothing about that append.
        if !(self.cut_off && step.local.appending) {
            self.answered(step.now);
        }
    }

    /// A read has failed, perhaps so quickly that no tick saw it in flight.
    pub(super) fn read_failed(&mut self, now: Duration) {
        self.waiting_since.get_or_insert(now);
    }

    /// The journal has committed an entry of this member, or has refused it for lack of room.
    pub(super) fn append_answered(&mut self, now: Duration) {
        self.appending_since = None;
        self.answered(now);
    }

    /// Another member's entry was applied. An append in flight has lost its slot to it.
    pub(super) fn append_overtaken(&mut self) {
        self.appending_since = None;
    }

    /// A probe has found the last entry of the journal, or has failed.
    pub(super) fn probe_ended(&mut self, step: &Step<'_>, end: Option<Slot>) {
        self.probing = false;
        self.last_probe = step.now;
        let Some(end) = end else { return };

        // A leader that was cut off may have been replaced. It must not report that it leads before
        // it has seen all entries.
        if !self.cut_off || end <= step.applied() {
            self.read_answered(step);
        }
    }

    fn answered(&mut self, now: Duration) {
        self.last_answer = now;
        self.waiting_since = None;
        if std::mem::take(&mut self.cut_off) {
            tracing::info!("the journal answers again");
        }
    }

    /// Asks the journal now, unless an answer is awaited already.
    pub(super) fn confirm(&mut self, step: &mut Step<'_>) {
        if self.waiting_since.is_none() {
            self.waiting_since = Some(step.now);
            self.probe(step);
        }
    }

    /// Notes the requests in flight, and probes or gives up if they take long.
    pub(super) fn tick(&mut self, step: &mut Step<'_>, reading: bool) {
        if step.local.appending {
            self.appending_since.get_or_insert(step.now);
        } else {
            self.appending_since = None;
        }
        if reading || step.local.appending {
            self.waiting_since.get_or_insert(step.now);
        }

        // Several probes fit into the patience, so one that fails does not cut the member off.
        let patience = patience(&step.config);
        let wait = self.wait(step.now);
        if wait.min(step.since(self.last_probe)) >= patience / 4 {
            self.probe(step);
        }

        // On a journal that is slow already, a request may queue behind another, or need a second
        // round trip.
        let limit = patience + self.latency.min(patience / 2);
        if !self.cut_off
            && (wait >= limit || self.is_append_stuck(step))
            && !basics::planted("cut-off-leader-stays")
        {
            self.cut_off = true;
            tracing::warn!("the journal does not answer; check the database and the network to it");
        }
    }

    /// True if appends take longer than their size explains. A database may well answer probes and
    /// take no writes.
    fn is_append_stuck(&self, step: &Step<'_>) -> bool {
        let transfer = transfer_time(step.local.append_bytes);
        let limit = patience(&step.config).saturating_mul(2).saturating_add(transfer);
        self.appending_since.is_some_and(|since| step.since(since) >= limit)
    }

    fn probe(&mut self, step: &mut Step<'_>) {
        if !self.probing {
            self.probing = true;
            step.push(Action::ProbeJournal { timeout: patience(&step.config) });
        }
    }
}
