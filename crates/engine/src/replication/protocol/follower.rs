//! The role of every member but the leader: connect, forward, and claim the next epoch if the
//! leader fails.
//!
//! A follower is in one of three modes:
//!
//! ```text
//!                   a new leader cannot be reached
//!     Forwarding -------------------------------------> Detached
//!       |    ^   <-------------------------------------     |
//!       |    |            a connection opens                |
//!       |    |                                              | the leader does not answer
//!       |    | the claim is withdrawn                       | through the journal either
//!       v    |                                              |
//!     Candidate <-------------------------------------------+
//! ```
//!
//! It goes straight from forwarding to candidate if a leader fails that it has reached before (see
//! `election`). A claim that is granted, whoever made it, ends the epoch and with it this role.
//!
//! An observer always forwards. A far member is never detached, because from its distance it would
//! win no slot against a leader that works.

use std::time::Duration;

use basics::EngineError;
use journal::{JournalError, Slot};
use state::{Entry, Outcome};

use super::catch_up::{CatchUp, EntrySource, SLOW_POLL, fast_poll};
use super::caution::Caution;
use super::contact::{JournalContact, transfer_time};
use super::detachment::Detached;
use super::election::{Failure, FailureDetector, idle_delay};
use super::event::{Action, Config, Event, Step};
use super::forwarding::Outstanding;
use super::geography::Geography;
use super::leases::{LeaseRequests, Route};
use super::reports::Reports;
use super::sources::Sources;
use super::turns::extra_gap;
use crate::entries::Stored;
use crate::replication::message::{FollowerMessage, LeaderMessage, Overview, Reach};
use crate::replication::place::Standing;
use crate::status::Role;
use crate::verdicts::PeerFault;

const RECONNECT_PAUSE: Duration = Duration::from_millis(50);

/// A member's data for an epoch that another member leads.
pub(super) struct Follower {
    mode: Mode,
    connection: Connection,
    outstanding: Outstanding,
    detector: FailureDetector,
    /// Present while a leader in another place is suspected.
    caution: Option<Caution>,
    /// Present once the leader has sent an overview on this connection.
    reports: Option<Reports>,
    sources: Sources,
    /// Another member has taken a slot. An append can succeed only after reading to the end of the
    /// journal.
    behind: bool,
    /// At the last event, the leader's host stood in for its heartbeats.
    is_vouched_for: bool,
    /// Since when the leader has counted as failed.
    failed_since: Option<Duration>,
    /// At the last tick, this member was within its [`idle_delay`].
    is_delaying: bool,
}

/// The parts of the protocol that outlive the epoch, for the time of one event.
pub(super) struct Lasting<'a> {
    pub(super) catch_up: &'a mut CatchUp,
    pub(super) leases: &'a mut LeaseRequests,
    pub(super) geography: &'a mut Geography,
}

/// Where the commands of local clients go.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// To the leader.
    Forwarding,
    /// Into the journal, in the epoch of a leader that works but cannot be reached.
    Detached(Detached),
    /// Nowhere: they wait for the outcome of this member's claim.
    Candidate,
}

/// The state of the connection to the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Connection {
    Closed {
        retry_at: Duration,
    },
    Connecting,
    /// As `Connecting`, with [overlapping tries](super::event::Dial::overlap).
    Persisting,
    Open,
}

impl Follower {
    pub(super) fn new(now: Duration, epoch_began: Option<Duration>) -> Self {
        Self {
            mode: Mode::Forwarding,
            connection: Connection::Closed { retry_at: now },
            outstanding: Outstanding::default(),
            detector: FailureDetector::new(now, epoch_began),
            caution: None,
            reports: None,
            sources: Sources::new(),
            behind: false,
            is_vouched_for: false,
            failed_since: None,
            is_delaying: false,
        }
    }

    pub(super) fn role(&self) -> Role {
        match self.mode {
            Mode::Forwarding => Role::Follower,
            Mode::Detached(_) => Role::Detached,
            Mode::Candidate => Role::Candidate,
        }
    }

    /// Where lease requests go at present.
    pub(super) fn lease_route(&self) -> Route {
        match (self.mode, self.connection) {
            (Mode::Detached(detached), _) => Route::Unreachable(detached.renewals),
            (_, Connection::Open) => Route::Leader,
            _ => Route::Wait,
        }
    }

    /// True if there has been no sign of a leader for longer than an election should take. Entries
    /// in the journal are one only for a member that can append beside them. The clients of any
    /// other would wait in vain, and must be told so that they go elsewhere.
    pub(super) fn has_lost_leader(&self, step: &Step<'_>, geography: &Geography) -> bool {
        let can_detach = !step.config.is_observer && !geography.is_far(step.config.member);
        let since_sign = if can_detach {
            self.detector.since_last_sign(step.now)
        } else {
            self.detector.silence(step.now)
        };
        let has_resigned = step.cluster().leader() == Some(step.config.member);
        has_resigned || since_sign > 2 * step.config.election_timeout
    }

    /// True if nothing about the leader is urgent before `until`, unless the connection breaks.
    pub(super) fn is_calm(&self, config: &Config, until: Duration) -> bool {
        let is_in_touch = (self.is_connected() || self.is_vouched_for)
            && !self.detector.is_silent_by(config, until);
        self.mode == Mode::Forwarding && (is_in_touch || self.is_delaying)
    }

    /// True if this member waits for nothing, and its host would tell it of the leader's failure.
    pub(super) fn is_idle(&self) -> bool {
        // The first overview of a connection says whether any entry is missing from before it.
        self.mode == Mode::Forwarding && self.reports.is_some() && self.outstanding.is_empty()
    }

    /// Call this before each event. The time since the last one is no silence if the leader's host
    /// has been answering.
    pub(super) fn follow_host(&mut self, step: &Step<'_>) {
        let is_first_try =
            self.connection == Connection::Connecting && !self.detector.has_failed_to_connect();
        let is_vouched_for = step.config.relies_on_host
            && (self.is_connected() || is_first_try)
            && step.leader_fault() != Some(PeerFault::Silent);
        if std::mem::replace(&mut self.is_vouched_for, is_vouched_for) || is_vouched_for {
            self.detector.host_answered(step.now);
        }
    }

    /// True while a member without the journal may yet find the successor of its leader.
    pub(super) fn is_changing_leader(&self, step: &Step<'_>) -> bool {
        let is_recent = self.detector.has_recent_message(step);
        step.lacks_journal() && is_recent && step.leader_fault() != Some(PeerFault::Troubled)
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connection == Connection::Open
    }

    pub(super) fn standing(&self, now: Duration, applied: Slot, geography: &Geography) -> Standing {
        match &self.reports {
            Some(reports) => reports.standing(now, applied, geography, self.sources.relay_in_use()),
            None if self.is_connected() => geography.own_standing(),
            None => {
                let lag = Some(self.detector.since_last_sign(now));
                Standing { is_connected: false, lag, ..geography.own_standing() }
            }
        }
    }

    /// Tells the failure detector how long this member has been waiting for the journal.
    pub(super) fn follow_contact(&mut self, step: &Step<'_>, contact: &JournalContact) {
        self.detector.journal_waited(step, contact.wait(step.now));
    }

    pub(super) fn handle(
        &mut self,
        step: &mut Step<'_>,
        event: Event<'_>,
        parts: &mut Lasting<'_>,
    ) {
        let connected = self.connection == Connection::Open;
        match event {
            Event::Tick => self.tick(step, parts),
            Event::Ready => self.dispatch(step, parts),
            Event::Forward(commands) => self.outstanding.forward(step, commands),
            Event::Connected => self.connected(step, parts),
            Event::ConnectFailed { is_refusal, is_over } => {
                self.detector.connect_failed(step.now, is_refusal);
                if is_over {
                    let retry_at = step.now + self.reconnect_pause(step);
                    self.connection = Connection::Closed { retry_at };
                }
            }
            Event::Disconnected if connected => {
                tracing::debug!("the connection to the leader has closed");
                self.detector.disconnected(step.now);
                self.disconnect(step, parts);
                self.connect_if_due(step, parts.geography);
                // The leader may have been replaced, and on a host the regular read comes late.
                if step.config.relies_on_host {
                    parts.catch_up.read(step);
                }
            }
            Event::Received(message) => {
                self.detector.message_received(step.now);
                match message {
                    LeaderMessage::Refused { first, count, error } => {
                        self.outstanding.refused(step, first, count, &error);
                    }
                    LeaderMessage::Overview(overview) => self.overview(step, *overview, parts),
                    _ => {}
                }
            }
            Event::Relayed(message) => self.relayed(step, &message, parts),
            Event::RelayLost => {
                self.sources.relay_failed(step);
                self.review_sources(step, parts);
            }
            Event::JournalRead(Ok(true)) => self.detector.journal_advanced(step.now),
            // The read has reached the end, or has failed. Either way an append is worth trying.
            Event::JournalRead(_) => self.behind = false,
            Event::ReadWaiting(slot) => {
                let source = if connected { EntrySource::Leader } else { EntrySource::Journal };
                parts.catch_up.want(step, slot, source);
            }
            Event::Transfer(_) => {
                step.push(Action::CompleteTransfer(Err(EngineError::not_leader())))
            }
            Event::Shutdown if connected && self.mode == Mode::Forwarding => {
                step.push(Action::SendToLeader(FollowerMessage::Leaving));
            }
            _ => {}
        }
    }

    fn reconnect_pause(&self, step: &Step<'_>) -> Duration {
        let longest = if step.config.relies_on_host { SLOW_POLL } else { RECONNECT_PAUSE };
        (self.detector.silence(step.now) / 2).clamp(RECONNECT_PAUSE, longest)
    }

    /// Takes the result of [`Event::JournalRead`]. It must come before the next read begins,
    /// because `began` is the start of the read that has ended.
    pub(super) fn journal_read(
        &mut self,
        now: Duration,
        began: Duration,
        result: &Result<bool, JournalError>,
    ) {
        let Some(caution) = &mut self.caution else { return };
        let was_quiet = caution.is_quiet();
        match result {
            Ok(true) => caution.entries_found(),
            Ok(false) => caution.end_found(now, began),
            Err(_) => caution.read_failed(),
        }

        // A lone try that began while the link was cut would end only by its time-out.
        if !was_quiet && caution.is_quiet() && self.connection == Connection::Connecting {
            self.connection = Connection::Closed { retry_at: now };
        }
    }

    fn overview(&mut self, step: &mut Step<'_>, overview: Overview, parts: &mut Lasting<'_>) {
        self.reports.get_or_insert_default().overview_received(step, overview, parts.geography);
        self.review_sources(step, parts);

        let is_far = parts.geography.is_far(step.config.member);
        step.push(match parts.geography.distance_to_remote_leader() {
            Some(distance) if is_far => Action::ConfirmByLeader { distance },
            _ if step.lacks_journal() => Action::ConfirmByLeader { distance: Duration::ZERO },
            _ => Action::ConfirmByJournal,
        });
    }

    fn relayed(&mut self, step: &mut Step<'_>, message: &LeaderMessage, parts: &mut Lasting<'_>) {
        match message {
            LeaderMessage::Continues(position) => parts.catch_up.relay_continues(*position),
            LeaderMessage::Entry { slot, nonce, body } => {
                let stored = Stored { slot: *slot, nonce: *nonce, body };
                let fits = parts.catch_up.entry_relayed(step, stored);
                if !fits && self.sources.relay_in_use().is_some() {
                    self.sources.relay_failed(step);
                    self.review_sources(step, parts);
                }
            }
            _ => {}
        }
    }

    /// Chooses the source of entries and reports to the leader, if that knows of regions.
    fn review_sources(&mut self, step: &mut Step<'_>, parts: &mut Lasting<'_>) {
        let Some(reports) = &mut self.reports else { return };
        let overdue = reports.overdue(step.now, step.applied());
        self.sources.review(step, parts.geography, parts.catch_up, overdue);
        reports.report_if_due(step, parts.geography, self.sources.relay_in_use());

        let distance = parts.geography.distance_to_remote_leader().unwrap_or_default();
        parts.catch_up.set_supply_delay(self.sources.is_supplied().then_some(distance));
    }

    /// Sends waiting commands where the mode says.
    fn dispatch(&mut self, step: &mut Step<'_>, parts: &mut Lasting<'_>) {
        match &mut self.mode {
            Mode::Forwarding => {
                let limit = self.outstanding.room();
                if step.local.has_backlog && self.connection == Connection::Open && limit > 0 {
                    step.push(Action::ForwardBacklog { limit });
                }
            }
            // The other modes compete for slots. They append one entry at a time, because a second
            // would probably lose its slot along with the first.
            _ if step.local.appending => {}
            _ if self.behind => parts.catch_up.read(step),
            Mode::Candidate => step.push(Action::Append(vec![step.claim(step.config.member)])),
            Mode::Detached(detached) => detached.dispatch(step, parts.geography),
        }
    }

    fn tick(&mut self, step: &mut Step<'_>, parts: &mut Lasting<'_>) {
        self.detector.ticked(step);
        // A detached member serves by itself, and replaces a leader that does not answer.
        if matches!(self.mode, Mode::Detached(_)) {
            self.detector.journal_advanced(step.now);
        }
        if step.lacks_journal() && self.reports.is_some() {
            let distance = parts.geography.distance_to_remote_leader().unwrap_or_default();
            step.push(Action::ConfirmByLeader { distance });
        }
        self.review_sources(step, parts);

        let interval = match (self.mode, self.connection) {
            (Mode::Forwarding, Connection::Open) | (Mode::Candidate, _) => SLOW_POLL,
            _ if self.is_vouched_for || self.is_delaying => SLOW_POLL,
            _ => fast_poll(&step.config),
        };
        parts.catch_up.poll(step, interval);
        self.connect_if_due(step, parts.geography);

        // A command's wait counts against the leader only while the journal answers this member.
        let catch_up = &*parts.catch_up;
        let blocked = self.outstanding.longest_wait(step).min(catch_up.reachable_for(step));
        // On a slow journal another leader would be no faster, so an append gets the time it needs.
        let expected = || {
            let append = catch_up.latency() + transfer_time(self.outstanding.bytes());
            append + extra_gap(step, parts.geography)
        };
        let failure = self.detector.failure(step, parts.geography, blocked, expected);
        self.failed_since = failure.map(|_| self.failed_since.unwrap_or(step.now));
        self.is_delaying = failure.is_some_and(|failure| self.may_delay(step, failure, parts));
        if self.is_delaying {
            // A request would get a leader at once, so no client is told that there is none.
            self.detector.journal_advanced(step.now);
        } else if let Some(failure) = failure
            && self.mode != Mode::Candidate
        {
            self.leader_failed(step, failure, parts);
        }
    }

    fn may_delay(&self, step: &Step<'_>, failure: Failure, parts: &Lasting<'_>) -> bool {
        let is_needed =
            step.local.has_backlog || !self.outstanding.is_empty() || !parts.leases.is_empty();
        step.config.relies_on_host
            && self.mode == Mode::Forwarding
            && !is_needed
            && parts.geography.is_one_place()
            && self
                .failed_since
                .is_some_and(|at| step.since(at) < idle_delay(&step.config, failure))
    }

    /// Becomes a candidate, or detaches from a leader that it has never reached.
    fn leader_failed(&mut self, step: &mut Step<'_>, failure: Failure, parts: &mut Lasting<'_>) {
        if failure == Failure::Silent && self.connection == Connection::Open {
            // If the leader is alive, this tells it that its messages do not arrive.
            self.disconnect(step, parts);
        }

        let is_far = parts.geography.is_far(step.config.member);
        if matches!(failure, Failure::Silent | Failure::Unreachable)
            && let Some(distance) = parts.geography.distance_to_remote_leader()
            && !parts.geography.is_beside_journal(distance)
        {
            let caution = self.caution.get_or_insert(Caution::new(step.now));
            let is_over = if is_far {
                caution.is_over_if_far(step, distance, parts.catch_up.latency())
            } else {
                caution.is_over_if_near(step, distance)
            };
            if !is_over {
                parts.geography.measure_urgently(step.now);
                return;
            }
        }

        let epoch = step.epoch();
        let may_work = match self.mode {
            Mode::Detached(detached) => {
                !detached.is_leader_overdue(step, parts.catch_up, parts.geography)
            }
            _ => self.detector.is_unreached(),
        };
        if matches!(failure, Failure::Removed | Failure::Unfit) || is_far || !may_work {
            tracing::warn!(%epoch, ?failure, "the leader has failed, claiming the next epoch");
            self.mode = Mode::Candidate;
        } else if self.mode == Mode::Forwarding {
            // Nothing was forwarded in this epoch, so no command can take effect twice.
            tracing::warn!(%epoch, "the leader works but cannot be reached, appending directly");
            self.mode = Mode::Detached(Detached::new(step.now));
        }
    }

    pub(super) fn connect_if_due(&mut self, step: &mut Step<'_>, geography: &Geography) {
        let is_due =
            matches!(self.connection, Connection::Closed { retry_at } if retry_at <= step.now);
        if !is_due {
            return;
        }
        let Some(leader) = step.cluster().leader() else { return };
        if leader == step.config.member {
            return;
        }

        let wants = self.sources.first_wish(step, geography);
        let mut dial =
            step.dial(leader, Reach::Leader { is_observer: step.config.is_observer, wants });
        let has_failed = self.detector.has_lost_connection() || self.caution.is_some();
        if step.config.may_overlap_tries && has_failed {
            dial.overlap = geography.distance_to_remote_leader().map(|it| it.max(RECONNECT_PAUSE));
        }
        self.connection =
            if dial.overlap.is_some() { Connection::Persisting } else { Connection::Connecting };
        step.push(Action::Connect(dial));
    }

    fn connected(&mut self, step: &mut Step<'_>, parts: &mut Lasting<'_>) {
        self.caution = None;
        self.connection = Connection::Open;
        self.detector.message_received(step.now);
        if matches!(self.mode, Mode::Detached(_)) {
            self.mode = Mode::Forwarding;
        }

        // Nobody knows how much of the last connection arrived. The old commands go before any new
        // one, because the leader skips every number below the highest that it has seen.
        self.outstanding.resend(step);
        parts.leases.retry(step, Route::Leader);

        // Unless it was asked for more, the leader sends only the entries that it commits from now
        // on. One of an earlier version ignores the wish, and the regular read makes up for that.
        if !self.sources.is_supplied() {
            parts.catch_up.read(step);
        }
    }

    fn disconnect(&mut self, step: &mut Step<'_>, parts: &mut Lasting<'_>) {
        self.connection = Connection::Closed { retry_at: step.now };
        self.reports = None;
        self.sources.leader_lost(step);
        parts.catch_up.set_supply_delay(None);
        parts.leases.connection_closed();
        step.push(Action::Disconnect);
    }

    /// Responds to the forwarded commands that an applied entry holds.
    pub(super) fn respond(&mut self, step: &mut Step<'_>, entry: &Entry, outcomes: &[Outcome]) {
        self.outstanding.applied(step, entry, outcomes);
    }

    /// An entry was applied that did not end the epoch. Without `append` it is another member's.
    pub(super) fn applied(&mut self, step: &mut Step<'_>, entry: &Entry, append: Option<Duration>) {
        self.detector.entry_applied(step.now);

        let leader_is_back = step.cluster().leader().is_some()
            && self.connection == Connection::Open
            && step.leader_fault().is_none()
            && self.detector.has_recent_message(step);
        match &mut self.mode {
            // Either the claim was not granted, or it lost its slot to a leader that would also win
            // the next ones.
            Mode::Candidate if append.is_some() || leader_is_back => {
                tracing::info!(epoch = %step.epoch(), "withdrawing the claim");
                self.mode = Mode::Forwarding;
                self.behind = false;
            }
            Mode::Detached(detached) if let Some(took) = append => {
                detached.own_entry_applied(step, entry, took);
            }
            Mode::Detached(detached) => {
                detached.other_entry_applied(step, entry);
                self.behind = true;
            }
            Mode::Candidate => self.behind = true,
            Mode::Forwarding => {}
        }
    }

    pub(super) fn end_epoch(self, step: &mut Step<'_>) {
        self.outstanding.end_epoch(step);
    }
}
