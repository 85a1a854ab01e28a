//! The replication protocol as a pure state machine: `step(now, event) -> actions`.
//!
//! It has no clock, randomness, task or channel, so a test can replay any order of events. The
//! files in `transcripts/` are such replays, and the quickest way to see the protocol at work.
//!
//! A member's role follows from its applied state alone: it leads if the last granted claim names
//! it, unless it has since become an observer. No message and no time-out makes a leader. A
//! follower that finds the leader dead merely *asks* for the next epoch, by appending a claim, and
//! learns the answer like everybody else, by applying the entry that got the slot.
//!
//! * `event` lists the inputs and outputs.
//! * `leader` and `follower` are the two roles. Their data lasts for one epoch. A follower keeps
//!   its outstanding commands in `forwarding`, and judges the leader with `election`. Where the two
//!   cannot reach each other, `detachment` has both sides, which share the journal in `turns`.
//! * The rest outlives epochs and serves both roles: `catch_up` reads the journal, `contact`
//!   watches whether it answers, `leases` routes renewals, and `digests` compares the members'
//!   states. A member without the journal finds the next leader by `search`.
//! * `geography` has the distances, which followers exchange with the leader in `reports`. By them
//!   `placement` moves the lead to the journal, `sources` sends each entry to a region once, and
//!   `caution` keeps a broken link from causing an election.

mod catch_up;
mod caution;
mod contact;
mod detachment;
mod digests;
mod election;
mod event;
mod follower;
mod forwarding;
mod geography;
mod leader;
mod leases;
mod placement;
mod reports;
mod search;
mod sources;
mod turns;

use std::time::Duration;

use basics::EngineError;
use state::{Cluster, Entry, Epoch, Level, Outcome, Slot, State};

use self::catch_up::{CatchUp, SLOW_POLL};
use self::contact::JournalContact;
use self::digests::Digests;
use self::event::Step;
pub(crate) use self::event::{Action, Config, Dial, Event, Forwarded, Local, Numbered};
use self::follower::{Follower, Lasting};
use self::geography::Geography;
use self::leader::Leader;
pub(crate) use self::leases::Renewals;
use self::leases::{LeaseRequests, Route};
use self::placement::Placement;
use self::search::Search;
use super::changes::REMOVED;
use super::message::LeaderMessage;
use super::place::{Place, Standing};
use crate::commit::JournalAnswers;
use crate::entries::Stored;
use crate::level::{held_back, next_level};
use crate::status::{Role, StopReason};
use crate::verdicts::Verdicts;

/// The interval of [`Event::Tick`].
pub(super) const TICK: Duration = Duration::from_millis(25);
/// That interval while the member is calm. Ticks are most of what an idle cluster costs.
const SLOW_TICK: Duration = crate::commit::TICK;
/// The election time-out grows by this many round trips to a leader in another place, and with it
/// every time-out that is derived from it. That is what a new connection takes.
const TIMEOUT_ROUND_TRIPS: u32 = 4;

/// What a member tells its clients about the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leadership {
    /// There is a leader, as far as this member knows.
    Present,
    /// There has been no sign of one for longer than an election should take. Requests that require
    /// one are refused.
    Missing,
    /// None is to be expected soon. Streams that require one end too.
    Gone,
}

/// One member's side of the protocol. It decides who leads and where commands go. Whether an entry
/// counts is decided by its slot and epoch alone, so a wrong time-out here costs time and never
/// data.
pub(super) struct Protocol {
    config: Config,
    /// The epoch that `role` belongs to.
    epoch: Epoch,
    role: RoleState,
    catch_up: CatchUp,
    contact: JournalContact,
    leadership: Leadership,
    /// When this member first found the leader missing, if it still is.
    missing_since: Option<Duration>,
    leases: LeaseRequests,
    digests: Digests,
    geography: Geography,
    placement: Placement,
    search: Option<Search>,
    /// When the overview is published next.
    next_overview: Duration,
    /// The journal has refused an append since the last tick. A claim is not repeated before the
    /// next one.
    refused: bool,
    /// The level is logged only when this changes.
    logged_level: Option<LevelReport>,
}

/// What the log says about the cluster's level.
#[derive(PartialEq, Eq)]
struct LevelReport {
    level: Level,
    /// Describes the member that keeps it from rising.
    held_back_by: Option<String>,
}

/// A role with its data. Each epoch starts with a new one.
enum RoleState {
    Leader(Box<Leader>),
    Follower(Box<Follower>),
}

impl RoleState {
    /// `epoch_began` is `None` if the member starts within an epoch.
    fn new(config: &Config, state: &State, now: Duration, epoch_began: Option<Duration>) -> Self {
        // A leader that is restarted as an observer leaves its epoch for another member to end.
        // One that could not claim at its start does so as any follower, once the journal has room.
        let has_resigned = (config.is_observer || config.lacks_claim) && epoch_began.is_none();
        if state.cluster().leader() == Some(config.member) && !has_resigned {
            Self::Leader(Box::new(Leader::new(epoch_began)))
        } else {
            Self::Follower(Box::new(Follower::new(now, epoch_began)))
        }
    }

    fn lease_route(&self) -> Route {
        match self {
            Self::Leader(_) => Route::Local,
            Self::Follower(follower) => follower.lease_route(),
        }
    }
}

impl Protocol {
    pub(super) fn new(config: Config, region: String, state: &State, now: Duration) -> Self {
        let place = Place { region, is_observer: config.is_observer };
        Self {
            config,
            epoch: state.epoch(),
            role: RoleState::new(&config, state, now, None),
            catch_up: CatchUp::new(now),
            contact: JournalContact::new(now),
            leadership: Leadership::Present,
            missing_since: None,
            leases: LeaseRequests::default(),
            digests: Digests::new(now, state.slot()),
            geography: Geography::new(config.member, place, state.cluster().leader()),
            placement: Placement::new(),
            search: None,
            next_overview: now,
            refused: false,
            logged_level: None,
        }
    }

    /// Changes how far the level may be raised. A leader acts on it at its next tick.
    pub(super) const fn set_target_level(&mut self, level: Level) {
        self.config.target_level = level;
    }

    pub(super) fn role(&self) -> Role {
        match &self.role {
            RoleState::Leader(_) => Role::Leader,
            RoleState::Follower(follower) => follower.role(),
        }
    }

    /// What this member tells its clients about the leader, as of the last step.
    pub(super) fn leadership(&self) -> Leadership {
        self.leadership
    }

    /// When the journal last answered. Leases expire by that moment, not by the present time.
    pub(super) fn journal_answers(&self, now: Duration) -> JournalAnswers {
        JournalAnswers { last: self.contact.last_answer(), wait: self.contact.wait(now) }
    }

    /// Where the renewals go that this member takes.
    pub(super) const fn renewals(&self) -> Renewals {
        match &self.role {
            RoleState::Leader(leader) => leader.renewals(),
            RoleState::Follower(_) => Renewals::InJournal,
        }
    }

    /// True while the leader appends nothing but the claim for its successor.
    pub(super) fn is_transferring(&self) -> bool {
        matches!(&self.role, RoleState::Leader(leader) if leader.is_transferring())
    }

    /// True if this member leads, and has a connection from every other member of `cluster` that
    /// could append. An observer cannot.
    pub(super) fn is_followed_by_all(&self, cluster: &Cluster) -> bool {
        let RoleState::Leader(leader) = &self.role else { return false };
        let mut others = cluster.members().keys().filter(|id| **id != self.config.member);
        others.all(|id| leader.connections_of(*id) > 0 || self.geography.is_observer(*id))
    }

    /// The number of listed members from which this one has a connection as their leader.
    pub(super) fn connected_members(&self, cluster: &Cluster) -> usize {
        let RoleState::Leader(leader) = &self.role else { return 0 };
        cluster.members().keys().filter(|id| leader.connections_of(**id) > 0).count()
    }

    /// The standings of all members that this one knows about.
    pub(super) fn overview(&self, now: Duration, applied: Slot) -> Vec<Standing> {
        let own = match &self.role {
            RoleState::Leader(_) => leader::standing(&self.geography),
            RoleState::Follower(follower) => follower.standing(now, applied, &self.geography),
        };
        self.geography.overview(now, own)
    }

    /// True if no time-out can run out within a [`SLOW_TICK`]: the member waits for nothing, and is
    /// in touch with its leader or with all its followers, or has a host that is.
    pub(super) fn is_calm(&self, cluster: &Cluster, now: Duration) -> bool {
        // On a busy host all members wait for reads, and their ticks would make it busier.
        let is_waiting = self.catch_up.is_reading() || self.contact.is_waiting();
        if self.refused || (is_waiting && !self.config.relies_on_host) {
            return false;
        }
        match &self.role {
            RoleState::Leader(leader) => {
                leader.has_no_plans()
                    && (self.config.relies_on_host || self.is_followed_by_all(cluster))
                    && next_level(cluster, self.config.target_level).is_none()
            }
            RoleState::Follower(follower) => follower.is_calm(&self.config, now + SLOW_TICK),
        }
    }

    /// True if this member waits for nothing, and is either the only one or can leave the watch
    /// over the others to its host. It then needs no [`Event::Tick`] until another event has come.
    pub(super) fn is_idle(&self, state: &State, verdicts: &Verdicts) -> bool {
        let cluster = state.cluster();
        if self.catch_up.is_reading() || self.contact.is_waiting() {
            return false;
        }

        // Members in several places go on measuring, so that the lead follows the journal.
        let is_watched = self.config.relies_on_host
            && cluster.level() >= Level::FAILOVER
            && verdicts.own.is_none()
            && self.geography.is_one_place();
        match &self.role {
            RoleState::Leader(leader) if cluster.members().len() == 1 => leader.is_idle(),
            RoleState::Leader(leader) => {
                let has_all = self.connected_members(cluster) + 1 == cluster.members().len();
                is_watched && has_all && verdicts.are_clear(cluster) && leader.has_no_plans()
            }
            RoleState::Follower(follower) => {
                let fault = cluster.leader().and_then(|leader| verdicts.on(cluster, leader));
                is_watched
                    && fault.is_none()
                    && follower.is_idle()
                    && !self.catch_up.lacks_entries(state.slot())
            }
        }
    }

    /// Ticks resume after a rest. The regular work starts its intervals anew, or every request that
    /// wakes the member would cost a read of the journal too.
    pub(super) fn end_rest(&mut self, now: Duration) {
        self.catch_up.put_off_poll(now);
        self.digests.put_off(now);
        self.geography.put_off_ping(now);
    }

    /// Processes one event. The caller carries out the actions in order.
    pub(super) fn step(
        &mut self,
        now: Duration,
        event: Event<'_>,
        local: Local<'_>,
    ) -> Vec<Action> {
        let mut step = Step { now, config: self.config, local, actions: Vec::new() };
        if matches!(self.role, RoleState::Follower(_))
            && let Some(distance) = self.geography.distance_to_remote_leader()
        {
            step.config.election_timeout += TIMEOUT_ROUND_TRIPS * distance;
        }

        let changes_followers =
            matches!(event, Event::FollowerIntroduced { .. } | Event::FollowerDisconnected { .. });
        if let RoleState::Follower(follower) = &mut self.role {
            follower.follow_host(&step);
        }
        self.watch_journal(&mut step, &event);
        self.search_for_leader(&mut step, &event);
        self.handle_in_any_role(&mut step, &event);
        let Self { role, catch_up, leases, geography, .. } = self;
        match (event, role) {
            (Event::Applied { entry, outcomes, append }, _) => {
                self.applied(&mut step, entry, outcomes, append)
            }
            (event, RoleState::Leader(leader)) => {
                leader.handle(&mut step, event, catch_up, geography)
            }
            (event, RoleState::Follower(follower)) => {
                follower.handle(&mut step, event, &mut Lasting { catch_up, leases, geography })
            }
        }
        self.judge_leadership(&mut step);

        // A move of the journal decides by the overview which members have to answer.
        if changes_followers {
            self.publish_overview(&mut step);
        }

        // The loop is ready again right after a refusal. Without this pause a claim would be
        // offered to a full journal in a busy loop.
        if self.refused {
            step.actions.retain(|action| !matches!(action, Action::Append(_)));
        }
        step.actions
    }

    /// Tells [`JournalContact`] about every event that shows whether the journal answers.
    fn watch_journal(&mut self, step: &mut Step<'_>, event: &Event<'_>) {
        self.contact.begin_step(step.now);
        match event {
            Event::Tick => self.contact.tick(step, self.catch_up.is_reading()),
            Event::JournalRead(Ok(_)) => {
                self.contact.note_latency(self.catch_up.reading_for(step));
                self.contact.read_answered(step);
            }
            Event::JournalRead(Err(_)) => self.contact.read_failed(step.now),
            Event::JournalProbed(end) => self.contact.probe_ended(step, *end),
            Event::Applied { append: Some(took), .. } => {
                self.contact.note_latency(*took);
                self.contact.append_answered(step.now);
            }
            // A journal that says that it is full has answered, and another leader would find it
            // just as full.
            Event::AppendRefused(_, EngineError::NoSpace) => self.contact.append_answered(step.now),
            Event::Applied { append: None, .. } => self.contact.append_overtaken(),
            Event::LeaseOverdue => self.contact.confirm(step),
            _ => {}
        }
    }

    /// Runs a [`Search`] while this member lacks the journal, and another may have taken over.
    fn search_for_leader(&mut self, step: &mut Step<'_>, event: &Event<'_>) {
        let is_led = || match &self.role {
            RoleState::Follower(follower) => {
                follower.is_connected() && step.leader_fault().is_none()
            }
            // A follower that takes over closes its connection.
            RoleState::Leader(_) => self.is_followed_by_all(step.cluster()),
        };
        if step.lacks_journal() && !is_led() {
            let search = self.search.get_or_insert(Search::new(step.now));
            search.handle(step, event, &mut self.catch_up);
        } else if self.search.take().is_some() {
            step.push(Action::EndSearch);
        }
    }

    /// Lets the role react to the state of the journal, and decides what clients are told about the
    /// leader.
    fn judge_leadership(&mut self, step: &mut Step<'_>) {
        let (is_cut_off, is_missing) = match &mut self.role {
            RoleState::Leader(leader) => {
                leader.follow_contact(step, &self.contact);
                (self.contact.is_cut_off(), false)
            }
            RoleState::Follower(follower) => {
                follower.follow_contact(step, &self.contact);
                // A follower can do without the journal for as long as it can apply what its leader
                // sends.
                let is_supplied = (follower.is_connected() || follower.is_changing_leader(step))
                    && !self.catch_up.needs_journal(step);
                let is_cut_off =
                    (self.contact.is_cut_off() && !is_supplied) || self.catch_up.is_split(step);
                (is_cut_off, follower.has_lost_leader(step, &self.geography))
            }
        };

        // This counts from the member's own observation, not from the leader's last message. After
        // a suspension that message is old, but newer ones are about to be read.
        self.missing_since = is_missing.then(|| self.missing_since.unwrap_or(step.now));
        let limit = 2 * step.config.election_timeout;
        self.leadership = match self.missing_since {
            _ if is_cut_off => Leadership::Gone,
            Some(since) if step.since(since) >= limit => Leadership::Gone,
            Some(_) => Leadership::Missing,
            None => Leadership::Present,
        };
    }

    fn handle_in_any_role(&mut self, step: &mut Step<'_>, event: &Event<'_>) {
        let route = self.role.lease_route();
        let role = self.role();
        match event {
            Event::AppendRefused(..) => self.refused = true,
            Event::Tick => {
                self.refused = false;
                self.leases.retry(step, route);
                if role == Role::Leader {
                    self.digests.propose_if_due(step);
                }
                self.log_level(step.local.state);
                self.survey(step);
            }
            // The regular read must not be late: `election` relies on its interval.
            Event::TicksSlowDown => self.catch_up.poll(step, SLOW_POLL - SLOW_TICK + TICK),
            Event::Connected => self.catch_up.connection_opened(),
            Event::Entry(stored) => self.catch_up.entry_read(step, *stored),
            Event::Received(LeaderMessage::Entry { slot, nonce, body }) => {
                self.catch_up.entry_received(step, Stored { slot: *slot, nonce: *nonce, body });
            }
            Event::Received(LeaderMessage::Continues(position)) => {
                self.catch_up.leader_continues(*position);
            }
            Event::JournalRead(result) => {
                if let RoleState::Follower(follower) = &mut self.role {
                    follower.journal_read(step.now, self.catch_up.read_began(), result);
                }
                if result.is_ok() {
                    self.geography.measure_soon();
                }
                self.catch_up.read_finished(step, result);
            }
            Event::JournalProbed(end) => self.catch_up.probe_ended(step, *end),
            Event::JournalPinged(round_trip) => {
                self.geography.journal_pinged(step.now, *round_trip)
            }
            Event::LeaseRequest { id, request } => self.leases.add(step, *id, *request, route),
            Event::LeaseResponse { id, response }
            | Event::Received(LeaderMessage::Lease { id, response }) => {
                self.leases.response(step, *id, response, route);
            }
            Event::LeaseCancelled(id) => self.leases.cancel(*id),
            Event::DigestComputed(slot, digest) => {
                self.digests.computed(step, *slot, *digest, role)
            }
            _ => {}
        }
    }

    /// Measures distances, acts on them, and shows them.
    fn survey(&mut self, step: &mut Step<'_>) {
        self.geography.tick(step);
        match &mut self.role {
            RoleState::Leader(leader) => leader.place(step, &self.geography, &mut self.placement),
            RoleState::Follower(_) => self.placement.review(step, &self.geography),
        }

        if step.now >= self.next_overview {
            self.publish_overview(step);
        }
    }

    fn publish_overview(&mut self, step: &mut Step<'_>) {
        self.next_overview = step.now + 2 * SLOW_TICK - TICK;
        step.push(Action::PublishOverview(self.overview(step.now, step.applied())));
    }

    /// Reacts to an entry that the state machine has applied. Only here does a role change.
    fn applied(
        &mut self,
        step: &mut Step<'_>,
        entry: &Entry,
        outcomes: &[Outcome],
        append: Option<Duration>,
    ) {
        // Responses go first, because one entry can both hold forwarded commands and end the epoch.
        // The end of the epoch retries all that are still outstanding, and these would take effect
        // twice.
        if let RoleState::Follower(follower) = &mut self.role {
            follower.respond(step, entry, outcomes);
        }

        match &mut self.role {
            _ if step.epoch() != self.epoch => self.begin_epoch(step),
            RoleState::Leader(leader) => leader.applied(step, entry, append, &mut self.geography),
            RoleState::Follower(follower) => follower.applied(step, entry, append),
        }
        self.digests.applied(step, &entry.commands);

        if step.cluster().is_removed(self.config.member) && !basics::planted("removed-goes-on") {
            step.push(Action::Stop(StopReason::Removed, REMOVED.to_owned()));
        }
    }

    /// Replaces the role by that of the new epoch, even if the same member leads it. Nothing that
    /// was forwarded or accepted in the old epoch carries over.
    fn begin_epoch(&mut self, step: &mut Step<'_>) {
        // This action goes first, because it closes all connections, and the follower below opens a
        // new one.
        self.epoch = step.epoch();
        step.push(Action::BeginEpoch);
        self.geography.begin_epoch(step);
        self.placement.begin_epoch();
        self.search = None;
        self.catch_up.set_supply_delay(None);
        self.next_overview = step.now;

        let next = RoleState::new(&self.config, step.local.state, step.now, Some(step.now));
        match std::mem::replace(&mut self.role, next) {
            RoleState::Leader(leader) => leader.end_epoch(step),
            RoleState::Follower(follower) => follower.end_epoch(step),
        }

        if let RoleState::Follower(follower) = &mut self.role {
            follower.connect_if_due(step, &self.geography);
        }

        // The old leader will not respond any more. A lease request may safely be served twice, so
        // all are sent again.
        self.leases.connection_closed();
        self.leases.retry(step, self.role.lease_route());
    }

    fn log_level(&mut self, state: &State) {
        let cluster = state.cluster();
        let highest = cluster.members().values().map(|member| member.level).max();
        let report = LevelReport {
            level: cluster.level(),
            held_back_by: held_back(cluster, highest.unwrap_or_default()),
        };
        if self.logged_level.as_ref() == Some(&report) {
            return;
        }

        let LevelReport { level, held_back_by } = self.logged_level.insert(report);
        match held_back_by {
            Some(by) => {
                tracing::info!(cluster_level = %level, %by, "the cluster's level is held back")
            }
            None => tracing::info!(
                cluster_level = %level,
                "the cluster's level: no program of a lower one can join"
            ),
        }
    }
}

#[cfg(test)]
mod tests;
