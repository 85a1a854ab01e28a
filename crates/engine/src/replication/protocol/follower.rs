//! The role of every member but the leader: connect, forward, and claim the next epoch if the
//! leader fails.
//!
//! A follower is in one of three modes:
//!
//! ```text
//!                   the leader fails, and is in grace
//!     Forwarding -------------------------------------> Detached
//!       |    ^   <-------------------------------------     |
//!       |    |            a connection opens                |
//!       |    |                                              | the leader still fails,
//!       |    | the claim is withdrawn                       | and its grace is over
//!       v    |                                              |
//!     Candidate <-------------------------------------------+
//! ```
//!
//! It goes straight from forwarding to candidate if the leader fails and is not in grace (see
//! `election`). A claim that is granted, whoever made it, ends the epoch and with it this role.

use std::time::Duration;

use state::{Entry, Outcome};

use super::catch_up::{CatchUp, EntrySource, FAST_POLL, SLOW_POLL};
use super::contact::{JournalContact, transfer_time};
use super::election::{Failure, FailureDetector};
use super::event::{Action, Config, Event, Step};
use super::forwarding::Outstanding;
use super::leases::{LeaseRequests, Route};
use crate::error::EngineError;
use crate::replication::message::{FollowerMessage, Hello, LeaderMessage};
use crate::status::Role;

const RECONNECT_PAUSE: Duration = Duration::from_millis(50);
/// An idle detached member appends an empty entry this often, so that the leader keeps pausing for
/// it.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(3);

/// A member's data for an epoch that another member leads.
pub(super) struct Follower {
    mode: Mode,
    connection: Connection,
    outstanding: Outstanding,
    detector: FailureDetector,
    /// Another member has taken a slot. An append can succeed only after reading to the end of the
    /// journal.
    behind: bool,
}

/// Where the commands of local clients go.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// To the leader.
    Forwarding,
    /// Into the journal, in the epoch of a leader that works but cannot be reached.
    Detached { announce_at: Duration },
    /// Nowhere: they wait for the outcome of this member's claim.
    Candidate,
}

/// The state of the connection to the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Connection {
    Closed { retry_at: Duration },
    Connecting,
    Open,
}

impl Follower {
    pub(super) fn new(now: Duration, epoch_began: Option<Duration>) -> Self {
        Self {
            mode: Mode::Forwarding,
            connection: Connection::Closed { retry_at: now },
            outstanding: Outstanding::default(),
            detector: FailureDetector::new(now, epoch_began),
            behind: false,
        }
    }

    pub(super) fn role(&self) -> Role {
        match self.mode {
            Mode::Forwarding => Role::Follower,
            Mode::Detached { .. } => Role::Detached,
            Mode::Candidate => Role::Candidate,
        }
    }

    /// Where lease requests go at present.
    pub(super) fn lease_route(&self) -> Route {
        match (self.mode, self.connection) {
            (Mode::Detached { .. }, _) => Route::Unreachable,
            (_, Connection::Open) => Route::Leader,
            _ => Route::Wait,
        }
    }

    pub(super) fn has_lost_leader(&self, config: &Config, now: Duration) -> bool {
        self.detector.has_lost_leader(config, now)
    }

    /// True if the leader cannot be found at fault before `until`, unless the connection breaks.
    pub(super) fn is_calm(&self, config: &Config, until: Duration) -> bool {
        self.mode == Mode::Forwarding
            && self.is_connected()
            && !self.detector.is_silent_by(config, until)
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connection == Connection::Open
    }

    /// Tells the failure detector how long this member has been waiting for the journal.
    pub(super) fn follow_contact(&mut self, step: &Step<'_>, contact: &JournalContact) {
        self.detector.journal_waited(step, contact.wait(step.now));
    }

    pub(super) fn handle(
        &mut self,
        step: &mut Step<'_>,
        event: Event<'_>,
        catch_up: &mut CatchUp,
        leases: &mut LeaseRequests,
    ) {
        let connected = self.connection == Connection::Open;
        match event {
            Event::Tick => self.tick(step, catch_up, leases),
            Event::Ready => self.dispatch(step, catch_up),
            Event::Forward(commands) => self.outstanding.forward(step, commands),
            Event::Connected => self.connected(step, catch_up, leases),
            Event::ConnectFailed => {
                self.detector.connect_failed(step.now);
                self.connection = Connection::Closed { retry_at: step.now + RECONNECT_PAUSE };
            }
            Event::Disconnected if connected => {
                tracing::debug!("the connection to the leader has closed");
                self.detector.disconnected(step.now);
                self.disconnect(step, leases);
                self.connect_if_due(step);
            }
            Event::Received(message) => {
                self.detector.message_received(step.now);
                if let LeaderMessage::Refused { first, count, error } = message {
                    self.outstanding.refused(step, first, count, &error);
                }
            }
            Event::JournalRead(Ok(true)) => self.detector.journal_advanced(step.now),
            // The read has reached the end, or has failed. Either way an append is worth trying.
            Event::JournalRead(_) => self.behind = false,
            Event::ReadWaiting(slot) => {
                let source = if connected { EntrySource::Leader } else { EntrySource::Journal };
                catch_up.want(step, slot, source);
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

    /// Sends waiting commands where the mode says.
    fn dispatch(&mut self, step: &mut Step<'_>, catch_up: &mut CatchUp) {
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
            _ if self.behind => catch_up.read(step),
            Mode::Candidate => step.push(Action::Append(vec![step.claim(step.config.member)])),
            Mode::Detached { .. } if step.local.has_backlog => step.push(Action::AppendOneBatch),
            Mode::Detached { announce_at } if *announce_at <= step.now => {
                *announce_at = step.now + ANNOUNCE_INTERVAL;
                step.push(Action::Append(Vec::new()));
            }
            Mode::Detached { .. } => {}
        }
    }

    fn tick(&mut self, step: &mut Step<'_>, catch_up: &mut CatchUp, leases: &mut LeaseRequests) {
        let interval = match (self.mode, self.connection) {
            (Mode::Forwarding, Connection::Open) | (Mode::Candidate, _) => SLOW_POLL,
            _ => FAST_POLL,
        };
        catch_up.poll(step, interval);
        self.connect_if_due(step);

        // A command's wait counts against the leader only while the journal answers this member.
        let blocked = self.outstanding.longest_wait(step).min(catch_up.reachable_for(step));
        // On a slow journal another leader would be no faster, so an append gets the time it needs.
        let expected = || catch_up.latency() + transfer_time(self.outstanding.bytes());
        if self.mode != Mode::Candidate
            && let Some(failure) = self.detector.failure(step, blocked, expected)
        {
            self.leader_failed(step, failure, leases);
        }
    }

    /// Becomes a candidate, or detaches from a leader that is in grace.
    fn leader_failed(&mut self, step: &mut Step<'_>, failure: Failure, leases: &mut LeaseRequests) {
        if failure == Failure::Silent && self.connection == Connection::Open {
            // If the leader is alive, this tells it that its messages do not arrive.
            self.disconnect(step, leases);
        }

        let epoch = step.epoch();
        if failure == Failure::Removed || !self.detector.is_in_grace(step) {
            tracing::warn!(%epoch, ?failure, "the leader has failed, claiming the next epoch");
            self.mode = Mode::Candidate;
        } else if self.mode == Mode::Forwarding {
            tracing::warn!(%epoch, "the leader works but cannot be reached, appending directly");
            // The outstanding commands are not appended with the rest. The leader may have received
            // them, and can order them for as long as its epoch lasts, so they could take effect
            // twice.
            self.mode = Mode::Detached { announce_at: step.now };
        }
    }

    pub(super) fn connect_if_due(&mut self, step: &mut Step<'_>) {
        let is_due =
            matches!(self.connection, Connection::Closed { retry_at } if retry_at <= step.now);
        if !is_due {
            return;
        }
        let Some(leader) = step.cluster().leader() else { return };

        let urls = step.cluster().peer_urls(leader).unwrap_or_default().to_vec();
        let Config { member, session, .. } = step.config;
        let hello =
            Hello { member, session, epoch: step.epoch(), applied: step.applied(), proof: None };
        self.connection = Connection::Connecting;
        step.push(Action::Connect { leader, urls, hello });
    }

    fn connected(
        &mut self,
        step: &mut Step<'_>,
        catch_up: &mut CatchUp,
        leases: &mut LeaseRequests,
    ) {
        self.connection = Connection::Open;
        self.detector.message_received(step.now);
        if matches!(self.mode, Mode::Detached { .. }) {
            self.mode = Mode::Forwarding;
        }

        // Nobody knows how much of the last connection arrived. The old commands go before any new
        // one, because the leader skips every number below the highest that it has seen.
        self.outstanding.resend(step);
        leases.retry(step, Route::Leader);

        // The leader sends only the entries that it commits from now on.
        catch_up.read(step);
    }

    fn disconnect(&mut self, step: &mut Step<'_>, leases: &mut LeaseRequests) {
        self.connection = Connection::Closed { retry_at: step.now };
        leases.connection_closed();
        step.push(Action::Disconnect);
    }

    /// Responds to the forwarded commands that an applied entry holds.
    pub(super) fn respond(&mut self, step: &mut Step<'_>, entry: &Entry, outcomes: &[Outcome]) {
        self.outstanding.applied(step, entry, outcomes);
    }

    /// An entry was applied that did not end the epoch. `is_own` if this member appended it.
    pub(super) fn applied(&mut self, step: &Step<'_>, is_own: bool) {
        self.detector.entry_applied(step.now);

        let leader_is_back = step.cluster().leader().is_some()
            && self.connection == Connection::Open
            && self.detector.has_recent_message(step);
        match self.mode {
            // Either the claim was not granted, or it lost its slot to a leader that would also win
            // the next ones.
            Mode::Candidate if is_own || leader_is_back => {
                tracing::info!(epoch = %step.epoch(), "withdrawing the claim");
                self.mode = Mode::Forwarding;
                self.behind = false;
            }
            Mode::Candidate | Mode::Detached { .. } => self.behind |= !is_own,
            Mode::Forwarding => {}
        }
    }

    pub(super) fn end_epoch(self, step: &mut Step<'_>) {
        self.outstanding.end_epoch(step);
    }
}
