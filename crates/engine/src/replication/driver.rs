//! Runs the replication protocol in the commit loop: turns inputs into events and carries out the
//! actions.
//!
//! The driver never waits. Whatever takes time, such as a read of the journal, a connection or a
//! digest, runs as a task or thread and comes back as an [`Input`]. So nothing changes the node
//! between an event and its actions, except those actions themselves: some cause a further event,
//! which is handled at once, before the next action.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use basics::EngineError;
use futures::future::OptionFuture;
use journal::{Journal, JournalError, Record, Slot};
use state::{AlarmAction, AlarmType, Command, Entry, MemberId, Outcome};
use storage::Spawner;
use storage::entries::decode;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::Instant;

use super::attendance::Attendance;
use super::changes::log_own_removal;
use super::connection::UpstreamConnection;
use super::handle::{DriverHandle, Input, Outgoing, PeerNews, Upstream};
use super::introduction::Introduction;
use super::lease_service;
use super::message::{FollowerMessage, LeaderMessage, LeaseResponse};
use super::options::ClusterOptions;
use super::protocol::{self, Action, Config, Event, Leadership, Local, Numbered, Protocol};
use super::roster::{Roster, Situation};
use crate::commit::{Batch, Coordinator, EntryTimes, InFlight, Node, TICK};
use crate::entries::Stored;
use crate::status::{Role, StopReason};
use crate::verdicts::Verdicts;

/// The messages buffered for slow followers. One that lags further reads the journal.
const FOLLOWER_BUFFER: usize = 256;
/// The bytes of entries in one read of the journal.
const READ_BYTES: usize = 2 << 20;
/// Compressed entries can stand for a thousand times their size. No more than this is applied in
/// one turn of the commit loop, because values move to disk only between turns.
const APPLIED_PER_READ: usize = 16 << 20;

/// The coordinator of a cluster's member. It owns the protocol, the connections to the leader and
/// a relay, and the reply channels of requests that the protocol knows by number.
pub(crate) struct Driver {
    protocol: Protocol,
    attendance: Attendance,
    roster: Roster,
    handle: Arc<DriverHandle>,
    inputs: mpsc::Receiver<Input>,
    leader: UpstreamConnection,
    relay: UpstreamConnection,
    successor: UpstreamConnection,
    /// The host's verdicts as of the last tick.
    verdicts: Verdicts,
    /// Absent while the member is alone. A host has many of those, and none could act on a verdict.
    new_verdicts: Option<watch::Receiver<Verdicts>>,
    spawner: Arc<dyn Spawner>,
    /// The clients of lease requests, by the id under which the protocol knows the request.
    lease_requests: BTreeMap<u64, LeaseClient>,
    last_lease_request: u64,
    /// The client of the leadership transfer in progress.
    transfer: Option<oneshot::Sender<Result<MemberId, EngineError>>>,
}

/// A client that waits for the leader's lease clock.
struct LeaseClient {
    reply: oneshot::Sender<LeaseResponse>,
    /// The protocol repeats a request for ever, so the driver cancels it at this time.
    deadline: Duration,
}

impl Driver {
    /// Starts in the role that the node's state gives to `member`.
    pub(crate) fn new(
        node: &mut Node,
        member: MemberId,
        options: ClusterOptions,
        journal: Arc<dyn Journal>,
        spawner: Arc<dyn Spawner>,
    ) -> (Self, Arc<DriverHandle>) {
        let config = Config {
            member,
            session: rand::random(),
            target_level: node.shared.options.levels().target,
            is_observer: options.local.place.is_observer,
            lacks_claim: std::mem::take(&mut node.lacks_claim),
            // A host has hundreds of members, whose tries together would be a flood.
            may_overlap_tries: !options.joining.takes_over,
            relies_on_host: options.joining.takes_over && node.shared.options.verdicts.is_some(),
            election_timeout: options.election_timeout,
            request_timeout: node.shared.options.request_timeout,
            digest_interval: options.digest_every,
            max_message_bytes: node.shared.options.max_batch_bytes,
        };
        let shared = Arc::clone(&node.shared);
        let (handle, inputs) =
            DriverHandle::new(shared, journal, Introduction::new(&options), node.state().slot());
        let connection = |upstream| UpstreamConnection::new(Arc::clone(&handle), upstream);
        let region = options.local.place.region.clone();
        let mut driver = Self {
            protocol: Protocol::new(config, region, node.state(), node.shared.clock.monotonic()),
            attendance: Attendance::new(node, options.clone()),
            roster: Roster::new(member, node.state().cluster(), options.election_timeout),
            handle: Arc::clone(&handle),
            inputs,
            leader: connection(Upstream::Leader),
            relay: connection(Upstream::Relay),
            successor: connection(Upstream::Successor),
            verdicts: Verdicts::default(),
            new_verdicts: None,
            spawner,
            lease_requests: BTreeMap::new(),
            last_lease_request: 0,
            transfer: None,
        };

        node.role = driver.protocol.role();
        driver.take_role(node);
        let now = node.shared.clock.monotonic();
        node.shared.leases.restart(node.state().slot(), now);
        *handle.overview.lock() = driver.protocol.overview(now, node.state().slot());
        // No follower has connected yet.
        node.admit_incarnation();
        (driver, handle)
    }

    /// Gives an event to the protocol and carries out its actions, which may cause further events.
    fn step(&mut self, node: &mut Node, event: Event<'_>) {
        self.attendance.observe(node, &event);
        let concerns_roster = self.roster.observe(&event, node.state());

        let now = node.shared.clock.monotonic();
        let applied = node.state().slot();
        let local = Local {
            state: node.state(),
            verdicts: &self.verdicts,
            last_nonce: node.last_nonce().or_else(|| self.handle.nonces.lock().get(applied)),
            has_backlog: !node.backlog.is_empty(),
            appending: !node.pipeline.is_empty(),
            append_bytes: node.pipeline.bytes(),
            at_tail: node.is_at_tail(),
        };
        let actions = self.protocol.step(now, event, local);

        // The node gets its new role before the actions run, because they depend on it.
        let old_role = node.role;
        let was_lost = node.leader_lost;
        node.role = self.protocol.role();
        node.leader_lost = self.protocol.leadership() != Leadership::Present;
        node.journal_answers = Some(self.protocol.journal_answers(now));
        if was_lost && !node.leader_lost {
            // This must precede the status, which admits new streams that require a leader. They
            // would otherwise end at once.
            self.handle.leader_gone.send_replace(false);
        }

        for action in actions {
            self.execute(node, action);
        }
        if (old_role, was_lost) != (node.role, node.leader_lost) {
            node.publish_status();
        }
        if concerns_roster && !node.stopped {
            self.log_changes(node, now);
        }
    }

    /// Logs the members that have come or gone, and a new leader.
    fn log_changes(&mut self, node: &Node, now: Duration) {
        let situation = Situation {
            now,
            cluster: node.state().cluster(),
            epoch: node.state().epoch(),
            role: node.role,
            has_leader_connection: self.leader.is_open(),
            is_cut_off: node.role == Role::Leader && node.leader_lost,
        };
        for change in self.roster.review(&situation) {
            change.log(self.roster.local());
        }
    }

    fn execute(&mut self, node: &mut Node, action: Action) {
        match action {
            Action::BeginEpoch => {
                let level = node.state().cluster().level();
                node.shared.leases.begin_epoch(level, node.shared.clock.monotonic());
                self.take_role(node);
            }
            Action::Append(commands) => node.append(Batch::internal(commands)),
            Action::AppendBacklog => self.append_backlog(node),
            Action::AppendOneBatch if !node.may_append_detached() => {}
            Action::AppendOneBatch => {
                node.next_batch(1).into_iter().for_each(|batch| node.append(batch))
            }
            Action::ForwardBacklog { limit } => self.forward_backlog(node, limit),
            Action::Propose(command) => node.backlog.push(node.shared.internal(command), None),
            Action::Enqueue(id, command) => node.backlog.push(command, Some(id)),
            Action::Respond { number, result } => {
                let result = result.map(|outcome| node.shared.with_view(outcome));
                node.backlog.complete_forwarded(number, result);
            }
            Action::Retry { number, command } => node.backlog.retry_forwarded(number, command),
            // One step may ask for several entries, and an earlier one may have stopped the member.
            Action::Apply { .. } if node.stopped => {}
            Action::Apply { slot, nonce, body } => {
                // An entry from the leader bypasses the journal's client, which would therefore not
                // notice if the database lost it. The client is told before anybody sees the entry,
                // but only now that it is known to continue this member's history: it takes the
                // place of the older entry that the client compares (`lost_entries.rs`).
                self.handle.journal.remember(slot, nonce);
                self.decode_and_apply(node, Stored { slot, nonce, body: &body })
            }
            Action::ReadJournal(from) => self.read_journal(from),
            Action::ProbeJournal { timeout } => self.handle.probe_journal(timeout),
            Action::PingJournal { timeout } => self.handle.ping_journal(timeout),
            Action::PublishOverview(overview) => *self.handle.overview.lock() = overview,
            Action::RepeatReadWaiting { slot, after } => self.handle.spawn(async move {
                tokio::time::sleep(after).await;
                Input::Event(Event::ReadWaiting(slot))
            }),
            Action::Connect(dial) => self.leader.connect(dial),
            Action::Disconnect => self.leader.close(),
            Action::ConnectToRelay(dial) => self.relay.connect(dial),
            Action::DisconnectFromRelay => self.relay.close(),
            Action::Search(dial) => self.successor.connect(dial),
            Action::EndSearch => self.successor.close(),
            Action::SetAppendsAside => node.pipeline.set_aside(node.state().slot()),
            Action::StartRelaying => {
                *self.handle.relayed.lock() = Some(broadcast::Sender::new(FOLLOWER_BUFFER))
            }
            Action::StopRelaying => *self.handle.relayed.lock() = None,
            Action::ConfirmByLeader { distance } => self.confirm_by_leader(distance),
            Action::ConfirmByJournal => self.handle.confirmations.close(),
            Action::DismissFollowers => *self.handle.followers.lock() = None,
            Action::AdmitFollowers => {
                *self.handle.followers.lock() = Some(broadcast::Sender::new(FOLLOWER_BUFFER))
            }
            Action::SendToLeader(message) => self.send_to_leader(node, message),
            Action::SendToFollower { member, session, message } => {
                if let Some(followers) = &*self.handle.followers.lock() {
                    drop(followers.send(Outgoing::One { member, session, message }));
                }
            }
            Action::ServeLease { id, request } => {
                let response = lease_service::respond(node, request, self.protocol.renewals());
                self.step(node, Event::LeaseResponse { id, response });
            }
            Action::SendDeadlines { member, session } => {
                for message in lease_service::deadlines(node) {
                    self.execute(node, Action::SendToFollower { member, session, message });
                }
            }
            Action::CoverUnseenRenewals => {
                node.shared.leases.cover_unseen_renewals(node.shared.clock.monotonic());
            }
            Action::CompleteLease { id, response } => {
                if let Some(client) = self.lease_requests.remove(&id) {
                    drop(client.reply.send(response));
                }
            }
            Action::CompleteTransfer(result) => {
                drop(self.transfer.take().map(|reply| reply.send(result)))
            }
            Action::ComputeDigest => self.compute_digest(node),
            Action::StopCorrupt(why) => self.raise_corrupt(node, why),
            Action::Stop(reason, why) => {
                if reason == StopReason::Removed && !node.stopped {
                    log_own_removal(self.roster.local());
                }
                node.stop(reason, why);
            }
        }
    }

    /// Closes the connections of the epoch before, and prepares the node for its new role.
    fn take_role(&mut self, node: &mut Node) {
        let leads = node.role == Role::Leader;
        self.leader.close();
        self.relay.close();
        self.successor.close();
        *self.handle.relayed.lock() = None;
        *self.handle.followers.lock() = leads.then(|| broadcast::Sender::new(FOLLOWER_BUFFER));

        if !leads {
            node.step_down();
        }
        node.publish_status();
    }

    /// Fills the leader's pipeline.
    fn append_backlog(&mut self, node: &mut Node) {
        // A timeline goes before anything that takes a revision, and a revocation may take one.
        // They in turn go before the backlog, because they need an empty pipeline, which a busy
        // leader may never have by itself.
        if !node.may_order() || !node.revoke_expired_leases() {
            return;
        }

        while !node.gathers()
            && let Some(batch) = node.next_batch(node.shared.options.max_in_flight)
        {
            // A batch that removes this member starts a transfer, and is left to the successor.
            self.step(node, Event::BatchClosed(&batch.commands));
            if self.protocol.is_transferring() {
                return node.retry(node.state().epoch(), batch);
            }
            // What a compaction has cut off from this batch has waited for one pause already.
            let requests = if node.backlog.is_empty() { batch.requests() } else { 0 };
            node.gathering.appended(Instant::now(), requests);
            node.append(batch);
            if basics::planted("event-before-durable")
                && let Some(append) = node.pipeline.newest()
            {
                self.announcement(Stored::from(&append.record))();
            }
        }
    }

    /// Numbers about `limit` commands of the backlog, and hands them to the protocol.
    fn forward_backlog(&mut self, node: &mut Node, limit: usize) {
        let mut commands = Vec::new();
        while commands.len() < limit && !node.backlog.is_empty() {
            let batch = node.backlog.next_batch(node.shared.options.max_batch_bytes);
            for (command, waiter) in batch.commands.into_iter().zip(batch.waiters) {
                // A command without a local client is a leftover of this member's time as leader.
                let Some(waiter) = waiter else { continue };
                let since = waiter.since;
                let number = node.backlog.forward(&command, waiter);
                commands.push(Numbered { number, command, since });
            }
        }
        self.step(node, Event::Forward(commands));
    }

    fn send_to_leader(&mut self, node: &mut Node, message: FollowerMessage) {
        // Commands must not be dropped from a connection that stays open. Later ones would get
        // through, and the leader would then skip the lower numbers for good. A new connection
        // sends them all again, in order.
        let on_failure = match message {
            // Without its wish, the member could be left with no entries at all.
            FollowerMessage::Commands { .. } | FollowerMessage::Wants(_) => {
                Some(Event::Disconnected)
            }
            FollowerMessage::Lease { id, .. } => {
                Some(Event::LeaseResponse { id, response: LeaseResponse::Unknown })
            }
            FollowerMessage::Leaving
            | FollowerMessage::Report(_)
            | FollowerMessage::Confirm { .. } => None,
        };
        if !self.leader.send(message)
            && let Some(event) = on_failure
        {
            self.step(node, event);
        }
    }

    /// Lets linearizable reads ask the leader.
    fn confirm_by_leader(&self, distance: Duration) {
        let Some(connection) = self.leader.sender() else { return };
        let is_new = self.handle.confirmations.distance().is_none();
        self.handle.confirmations.open(connection, distance);

        // After a start, the first read and the first entry would each wait for this nonce.
        if is_new {
            self.fetch_last_nonce();
        }
    }

    fn fetch_last_nonce(&self) {
        let handle = Arc::clone(&self.handle);
        tokio::spawn(async move { handle.nonce_of(handle.applied()).await });
    }

    fn take_verdicts(&mut self, node: &Node) {
        if node.state().cluster().members().len() < 2 {
            self.new_verdicts = None;
            self.verdicts = Verdicts::default();
        } else if let Some(verdicts) = &node.shared.options.verdicts {
            let new = self.new_verdicts.get_or_insert_with(|| verdicts.clone());
            self.verdicts.clone_from(&new.borrow_and_update());
        }
    }

    /// Acts on news of the connection to the leader, and returns what the protocol must know.
    fn leader_news(&mut self, news: PeerNews) -> Option<Event<'static>> {
        let is_over = matches!(news, PeerNews::Failed(_));
        Some(match news {
            PeerNews::Opened(connection) => {
                self.leader.attach(connection);
                // Without it, a member that loses the journal could not trust the leader's entries.
                if self.new_verdicts.is_some() {
                    self.fetch_last_nonce();
                }
                Event::Connected
            }
            PeerNews::Failed(error) | PeerNews::StillFailing(error) => {
                tracing::debug!(%error, "cannot connect to the leader");
                let is_refusal = error.is_refusal;
                self.roster.connect_failed(error);
                Event::ConnectFailed { is_refusal, is_over }
            }
            PeerNews::Message(LeaderMessage::Confirmed { id, end }) => {
                self.handle.confirmations.answered(id, end);
                return None;
            }
            PeerNews::Message(LeaderMessage::Deadlines { as_of, leases }) => {
                let shared = &self.handle.shared;
                shared.leases.adopt(as_of, &leases, shared.clock.monotonic());
                return None;
            }
            PeerNews::Message(message) => {
                if let Some(Slot(slot)) = message.committed() {
                    self.handle.announced.fetch_max(slot, Ordering::AcqRel);
                }
                Event::Received(message)
            }
            PeerNews::Closed => Event::Disconnected,
        })
    }

    fn read_journal(&self, from: Slot) {
        let journal = Arc::clone(&self.handle.journal);
        self.handle.spawn(async move { Input::Records(journal.read(from, READ_BYTES).await) });
    }

    /// Shows the protocol each entry of a read, and then the end of the read.
    fn journal_read(&mut self, node: &mut Node, result: Result<Vec<Record>, JournalError>) {
        let before = node.state().slot();
        let mut bytes = 0;
        for record in result.iter().flatten() {
            self.step(node, Event::Entry(record.into()));
            if node.stopped {
                return;
            }

            // The protocol reads again after any progress, so the rest is not lost.
            bytes += Entry::expanded_len(&record.body);
            if bytes >= APPLIED_PER_READ && node.state().slot() > before {
                break;
            }
        }

        let advanced = node.state().slot() > before;
        self.step(node, Event::JournalRead(result.map(|_| advanced)));
    }

    fn decode_and_apply(&mut self, node: &mut Node, stored: Stored<'_>) {
        match decode(stored.slot, stored.body, node.shared.options.level) {
            Ok(entry) => {
                self.apply_foreign(node, stored, &entry);
                node.maintain();
            }
            // An entry cannot be skipped: this member's state would differ from the others'.
            Err(error) => drop(node.stop(StopReason::Failed, error.to_string())),
        }
    }

    /// Applies an entry of any member, wakes the reads that wait for it, and tells the protocol.
    fn apply(
        &mut self,
        node: &mut Node,
        stored: Stored<'_>,
        entry: &Entry,
        times: EntryTimes,
    ) -> Vec<Outcome> {
        let outcomes = node.apply(stored, entry, times);
        // The entry was applied only in part, and the member has stopped. No read may take the slot
        // for reached.
        if node.state().undecided().is_some() {
            return outcomes;
        }

        self.handle.nonces.lock().push(stored.slot, stored.nonce);

        // The view is published by now, so a read that wakes up finds the entry in it.
        self.handle.applied.send_replace(node.state().slot());
        if times.append.is_some() {
            self.handle.applied_own.send_replace(node.state().slot());
        }

        self.step(node, Event::Applied { entry, outcomes: &outcomes, append: times.append });
        node.decide_by(stored, &outcomes);
        outcomes
    }

    /// Returns a function that sends a committed entry to the present followers, or on a relay to
    /// the members that it serves.
    ///
    /// Call this before the entry is applied. If the entry ends the epoch, applying it closes the
    /// followers' connections, and the function keeps them open until they have it.
    ///
    /// An entry that is still in flight must never be announced: followers apply what they get, and
    /// their clients would see a write that can still lose its slot.
    fn announcement(&self, stored: Stored<'_>) -> impl FnOnce() + use<> {
        let followers = self.handle.followers.lock().clone();
        let followers = followers.or_else(|| self.handle.relayed.lock().clone());
        let entry = LeaderMessage::Entry {
            slot: stored.slot,
            nonce: stored.nonce,
            body: stored.body.clone(),
        };
        move || drop(followers.map(|followers| followers.send(Outgoing::All(entry))))
    }

    /// Pins the present state and computes its digest on another thread.
    fn compute_digest(&self, node: &Node) {
        let state = node.state().checkpoint();
        let inputs = self.handle.inputs.clone();
        let work = move || {
            // Without a digest this member sits the comparison out. A damaged file is no sign of a
            // different state.
            match state.try_digest() {
                Ok(digest) => {
                    let event = Event::DigestComputed(state.slot(), digest);
                    drop(inputs.blocking_send(Input::Event(event)));
                }
                Err(error) => tracing::warn!(%error, "cannot compute the digest"),
            }
        };
        if let Err(error) = self.spawner.run_yielding("digest", Box::new(work)) {
            tracing::warn!(%error, "cannot start the digest thread");
        }
    }

    /// Commits the CORRUPT alarm, and only then stops: a stopped member commits nothing.
    fn raise_corrupt(&self, node: &Node, why: String) {
        let shared = Arc::clone(&node.shared);
        let member = node.shared.status.lock().member;
        let alarm =
            Command::Alarm { action: AlarmAction::Activate, member, alarm: AlarmType::Corrupt };
        self.handle.spawn(async move {
            // The member stops even if the alarm cannot be committed.
            drop(shared.commit_internal(alarm).await);
            Input::Stop(StopReason::Failed, why)
        });
    }
}

impl Coordinator for Driver {
    type Input = Input;

    const TICK: Option<Duration> = Some(protocol::TICK);

    async fn next_input(&mut self) -> Input {
        let changed = OptionFuture::from(self.new_verdicts.as_mut().map(watch::Receiver::changed));
        tokio::select! {
            biased;
            input = self.inputs.recv() => input.expect("the driver's own handle holds a sender"),
            Some(Ok(())) = changed => Input::Verdicts,
        }
    }

    fn handle(&mut self, node: &mut Node, input: Input) {
        let event = match input {
            Input::Event(event) => event,
            Input::Verdicts => return self.tick(node),
            Input::Records(result) => return self.journal_read(node, result),
            Input::Stop(reason, why) => return drop(node.stop(reason, why)),
            // The tasks of a connection outlive it. What they still deliver would be taken for news
            // of the present one.
            Input::Peer { upstream, generation, news } => {
                let event = match upstream {
                    Upstream::Leader if self.leader.is_current(generation) => {
                        self.leader_news(news)
                    }
                    Upstream::Relay if self.relay.is_current(generation) => {
                        self.relay.event_of(news, Event::Relayed, Event::RelayLost)
                    }
                    Upstream::Successor if self.successor.is_current(generation) => {
                        self.successor.event_of(news, Event::Found, Event::SearchFailed)
                    }
                    _ => None,
                };
                let Some(event) = event else { return };
                event
            }
            Input::Lease(request, reply) => {
                self.last_lease_request += 1;
                let now = node.shared.clock.monotonic();
                let deadline = now.saturating_add(node.shared.options.request_timeout);
                let client = LeaseClient { reply, deadline };
                self.lease_requests.insert(self.last_lease_request, client);
                Event::LeaseRequest { id: self.last_lease_request, request }
            }
            Input::Transfer(_, reply) if self.protocol.is_transferring() => {
                let busy =
                    EngineError::Unavailable("a leadership transfer is in progress".to_owned());
                return drop(reply.send(Err(busy)));
            }
            Input::Transfer(to, reply) => {
                self.transfer = Some(reply);
                Event::Transfer(to)
            }
        };
        self.step(node, event);
    }

    fn tick(&mut self, node: &mut Node) {
        self.take_verdicts(node);
        // Appends that wait for a changed database have no outcome, so only a tick can help them.
        node.admit_incarnation();
        if node.stopped {
            return;
        }

        let now = node.shared.clock.monotonic();
        let over = self
            .lease_requests
            .extract_if(.., |_, client| client.reply.is_closed() || client.deadline <= now);
        for id in over.map(|(id, _)| id).collect::<Vec<_>>() {
            self.step(node, Event::LeaseCancelled(id));
        }
        if self.transfer.take_if(|reply| reply.is_closed()).is_some() {
            self.step(node, Event::TransferCancelled);
        }
        self.protocol.set_target_level(node.shared.options.levels().target);
        self.step(node, Event::Tick);
        if self.is_calm(node) {
            self.step(node, Event::TicksSlowDown);
        }

        // A lease expires only once the journal has answered after its deadline (`outages.rs`). An
        // idle leader asks at once, or the lease would last until the next regular read.
        let leases = &node.shared.leases;
        let answered = self.protocol.journal_answers(now).last;
        if node.role == Role::Leader && !leases.is_due(answered) && leases.is_due(now) {
            self.step(node, Event::LeaseOverdue);
        }

        // The status has been published by now, so a client whose stream ends cannot open another.
        let is_gone = self.protocol.leadership() == Leadership::Gone;
        self.handle.leader_gone.send_if_modified(|old| std::mem::replace(old, is_gone) != is_gone);
    }

    fn is_calm(&self, node: &Node) -> bool {
        let has_work = !node.pipeline.is_empty()
            || node.backlog.pending() > 0
            || !self.lease_requests.is_empty();
        // While all hosts wait for the backend, the ticks of their members would change nothing.
        // On a machine that is too busy, they would be what keeps the backend from answering.
        if has_work || self.verdicts.awaits_successor(node.state().cluster(), self.roster.local()) {
            return false;
        }

        // The journal must be asked as soon as a lease's deadline has passed.
        let now = node.shared.clock.monotonic();
        let awaits_expiry = || node.role == Role::Leader && node.shared.leases.is_due(now + TICK);
        self.protocol.is_calm(node.state().cluster(), now) && !awaits_expiry()
    }

    fn is_idle(&self, node: &Node) -> bool {
        let cluster = node.state().cluster();
        self.protocol.is_idle(node.state(), &self.verdicts)
            && Slot(self.handle.announced.load(Ordering::Acquire)) <= node.state().slot()
            && self.attendance.is_registered(cluster)
            && self.lease_requests.is_empty()
    }

    fn end_rest(&mut self, node: &mut Node) {
        self.protocol.end_rest(node.shared.clock.monotonic());
        // The database may have changed meanwhile, and the next append should not wait for a tick.
        node.admit_incarnation();
    }

    fn dispatch(&mut self, node: &mut Node) {
        if node.role == Role::Follower && basics::planted("follower-expires") {
            node.revoke_expired_leases();
        }
        self.step(node, Event::Ready);
    }

    fn commit(&mut self, node: &mut Node, append: InFlight, times: EntryTimes) {
        node.gathering.committed(times.append.unwrap_or_default());
        let stored = Stored::from(&append.record);
        let mut announce = Some(self.announcement(stored));

        // The entry is durable, so either order is safe. Followers go before local clients only if
        // clients of theirs wait for it.
        let has_forwarded_commands = !append.entry.origins.is_empty();
        if has_forwarded_commands && let Some(announce) = announce.take() {
            announce();
        }

        let outcomes = self.apply(node, stored, &append.entry, times);
        node.respond(append, outcomes, times.durable);
        if let Some(announce) = announce {
            announce();
        }
    }

    fn apply_foreign(&mut self, node: &mut Node, stored: Stored<'_>, entry: &Entry) {
        // A leader passes on the entries of detached members too, or each would leave a gap that
        // its followers have to read.
        self.announcement(stored)();
        let times = EntryTimes { append: None, durable: node.shared.clock.monotonic() };
        self.apply(node, stored, entry, times);
    }

    fn refused(&mut self, node: &mut Node, entry: &Entry, error: &EngineError) {
        self.step(node, Event::AppendRefused(entry, error));

        // A candidate's clients wait for its claim. Their commands would find no room either.
        if node.role == Role::Candidate && matches!(error, EngineError::NoSpace) {
            node.backlog.refuse_queued(error);
        }
    }

    fn shut_down(&mut self, node: &mut Node) {
        // A read may just have found that the journal has lost entries. Its input must not be
        // dropped with the rest, because only a member that stops for that reason saves its state
        // for `meridian repair`.
        self.inputs.close();
        while let Ok(input) = self.inputs.try_recv() {
            if matches!(input, Input::Stop(..)) && !node.stopped {
                self.handle(node, input);
            }
        }

        self.step(node, Event::Shutdown);
    }
}

impl Drop for Driver {
    /// Closes the connections of followers, so that they elect another leader.
    fn drop(&mut self) {
        *self.handle.followers.lock() = None;
        *self.handle.relayed.lock() = None;
    }
}
