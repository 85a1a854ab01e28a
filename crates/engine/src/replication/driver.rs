//! Runs the replication protocol in the commit loop: turns inputs into events and carries out the
//! actions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use journal::{Journal, JournalError, Record, Slot};
use state::{AlarmAction, AlarmType, Command, Entry, MemberId, Outcome};
use tokio::sync::{broadcast, mpsc, oneshot};

use super::attendance::Attendance;
use super::connection::LeaderConnection;
use super::handle::{DriverHandle, Input, Outgoing};
use super::message::{FollowerMessage, LeaderMessage, LeaseRequest, LeaseResponse};
use super::options::ClusterOptions;
use super::protocol::{self, Action, Config, Event, Leadership, Local, Numbered, Protocol};
use crate::commit::{Batch, Coordinator, EntryTimes, InFlight, Node, Renewal, gate};
use crate::entries::{Stored, decode};
use crate::error::EngineError;
use crate::spawner::Spawner;
use crate::status::{Role, StopReason};

/// The messages buffered for slow followers. One that lags further reads the journal.
const FOLLOWER_BUFFER: usize = 256;
/// The bytes of entries in one read of the journal.
const READ_BYTES: usize = 4 << 20;

/// The coordinator of a cluster's member. It owns the protocol, the connection to the leader and
/// the reply channels of requests that the protocol knows by number.
pub(crate) struct Driver {
    protocol: Protocol,
    attendance: Attendance,
    handle: Arc<DriverHandle>,
    inputs: mpsc::Receiver<Input>,
    leader: LeaderConnection,
    spawner: Arc<dyn Spawner>,
    /// The reply channel and the deadline of each lease request.
    lease_requests: BTreeMap<u64, (oneshot::Sender<LeaseResponse>, Duration)>,
    last_lease_request: u64,
    transfer: Option<oneshot::Sender<Result<MemberId, EngineError>>>,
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
            level: node.shared.options.level,
            election_timeout: options.election_timeout,
            request_timeout: node.shared.options.request_timeout,
            digest_interval: options.digest_every,
            max_message_bytes: node.shared.options.max_batch_bytes,
        };
        let (handle, inputs) =
            DriverHandle::new(Arc::clone(&node.shared), journal, node.state().slot());
        let mut driver = Self {
            protocol: Protocol::new(config, node.state(), node.shared.clock.monotonic()),
            attendance: Attendance::new(node, options.clone()),
            handle: Arc::clone(&handle),
            inputs,
            leader: LeaderConnection::new(
                Arc::clone(&handle),
                options.peers,
                options.election_timeout,
            ),
            spawner,
            lease_requests: BTreeMap::new(),
            last_lease_request: 0,
            transfer: None,
        };
        node.role = driver.protocol.role();
        driver.begin_epoch(node);
        gate::admit_incarnation(node, || false);
        (driver, handle)
    }

    /// Gives an event to the protocol and carries out its actions, which may cause further events.
    fn step(&mut self, node: &mut Node, event: Event<'_>) {
        self.attendance.observe(node, &event);

        let now = node.shared.clock.monotonic();
        let local = Local {
            state: node.state(),
            has_backlog: !node.backlog.is_empty(),
            appending: !node.pipeline.is_empty(),
            append_bytes: node.pipeline.bytes(),
            at_tail: node.is_at_tail(),
        };
        let actions = self.protocol.step(now, event, local);

        let (old_role, was_lost) = (node.role, node.leader_lost);
        node.role = self.protocol.role();
        node.leader_lost = self.protocol.leadership() != Leadership::Present;
        node.journal_answers = Some(self.protocol.journal_answers(now));
        if was_lost && !node.leader_lost {
            // Before the status admits new streams, which would otherwise end at once.
            self.handle.leader_gone.send_replace(false);
        }

        for action in actions {
            self.execute(node, action);
        }
        if (old_role, was_lost) != (node.role, node.leader_lost) {
            node.publish_status();
        }
    }

    fn execute(&mut self, node: &mut Node, action: Action) {
        match action {
            Action::BeginEpoch => self.begin_epoch(node),
            Action::Append(commands) => node.append(Batch::internal(commands)),
            Action::AppendBacklog => self.append_backlog(node),
            Action::AppendOneBatch if !gate::may_append_detached(node) => {}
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
            Action::Apply { .. } if node.stopped => {}
            Action::Apply { slot, nonce, body } => {
                self.decode_and_apply(node, Stored { slot, nonce, body: &body })
            }
            Action::ReadJournal(from) => self.read_journal(from),
            Action::ProbeJournal { timeout } => self.handle.probe_journal(timeout),
            Action::RepeatReadWaiting { slot, after } => self.handle.spawn(async move {
                tokio::time::sleep(after).await;
                Input::Event(Event::ReadWaiting(slot))
            }),
            Action::Connect { leader, urls, hello } => self.leader.connect(leader, urls, hello),
            Action::Disconnect => self.leader.close(),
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
                let response = serve_lease(node, request);
                self.step(node, Event::LeaseResponse { id, response });
            }
            Action::CompleteLease { id, response } => {
                if let Some((reply, _)) = self.lease_requests.remove(&id) {
                    drop(reply.send(response));
                }
            }
            Action::CompleteTransfer(result) => {
                drop(self.transfer.take().map(|reply| reply.send(result)))
            }
            Action::ComputeDigest => self.compute_digest(node),
            Action::StopCorrupt(why) => self.raise_corrupt(node, why),
            Action::Stop(reason, why) => drop(node.stop(reason, why)),
        }
    }

    fn begin_epoch(&mut self, node: &mut Node) {
        let leads = node.role == Role::Leader;
        self.leader.close();
        *self.handle.followers.lock() = leads.then(|| broadcast::Sender::new(FOLLOWER_BUFFER));
        if leads {
            // Renewals at the previous leader are unknown here.
            node.shared.leases.restart(node.shared.clock.monotonic());
        } else {
            node.step_down();
        }
        node.publish_status();
    }

    fn append_backlog(&mut self, node: &mut Node) {
        let is_followed_by_all = is_followed_by_all(&self.handle, node);
        if !gate::may_order(node, is_followed_by_all) || !node.revoke_expired_leases() {
            return;
        }
        while let Some(batch) = node.next_batch(node.shared.options.max_in_flight) {
            self.step(node, Event::BatchClosed(&batch.commands));
            if self.protocol.is_transferring() {
                return node.retry(node.state().epoch(), batch);
            }
            node.append(batch);
        }
    }

    fn forward_backlog(&mut self, node: &mut Node, limit: usize) {
        let mut commands = Vec::new();
        while commands.len() < limit && !node.backlog.is_empty() {
            let batch = node.backlog.next_batch(node.shared.options.max_batch_bytes);
            for (command, waiter) in batch.commands.into_iter().zip(batch.waiters) {
                let Some(waiter) = waiter else { continue };
                let (since, number) = (waiter.since, node.backlog.forward(&command, waiter));
                commands.push(Numbered { number, command, since });
            }
        }
        self.step(node, Event::Forward(commands));
    }

    fn send_to_leader(&mut self, node: &mut Node, message: FollowerMessage) {
        let on_failure = match message {
            FollowerMessage::Commands { .. } => Some(Event::Disconnected),
            FollowerMessage::Lease { id, .. } => {
                Some(Event::LeaseResponse { id, response: LeaseResponse::Unknown })
            }
            FollowerMessage::Leaving => None,
        };
        if !self.leader.send(message)
            && let Some(event) = on_failure
        {
            self.step(node, event);
        }
    }

    fn read_journal(&self, from: Slot) {
        let journal = Arc::clone(&self.handle.journal);
        self.handle.spawn(async move { Input::Records(journal.read(from, READ_BYTES).await) });
    }

    fn journal_read(&mut self, node: &mut Node, result: Result<Vec<Record>, JournalError>) {
        let before = node.state().slot();
        for record in result.iter().flatten() {
            self.step(node, Event::Entry(record.into()));
            if node.stopped {
                return;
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
            Err(error) => drop(node.stop(StopReason::Failed, error.to_string())),
        }
    }

    fn apply(
        &mut self,
        node: &mut Node,
        stored: Stored<'_>,
        entry: &Entry,
        times: EntryTimes,
    ) -> Vec<Outcome> {
        let outcomes = node.apply(stored, entry, times);
        if state::undecided(node.state()).is_some() {
            return outcomes;
        }
        self.handle.applied.send_replace(node.state().slot());
        if times.append.is_some() {
            self.handle.applied_own.send_replace(node.state().slot());
        }
        self.step(node, Event::Applied { entry, outcomes: &outcomes, append: times.append });
        outcomes
    }

    /// Returns a function that sends an entry to the present followers, even if that entry ends the
    /// epoch.
    fn announcement(&self, stored: Stored<'_>) -> impl FnOnce() + use<> {
        let followers = self.handle.followers.lock().clone();
        let entry = LeaderMessage::Entry {
            slot: stored.slot,
            nonce: stored.nonce,
            body: stored.body.clone(),
        };
        move || drop(followers.map(|followers| followers.send(Outgoing::All(entry))))
    }

    fn compute_digest(&self, node: &Node) {
        let (state, inputs) = (node.state().checkpoint(), self.handle.inputs.clone());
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
        if let Err(error) = self.spawner.run("digest", Box::new(work)) {
            tracing::warn!(%error, "cannot start the digest thread");
        }
    }

    fn raise_corrupt(&self, node: &Node, why: String) {
        let (shared, member) = (Arc::clone(&node.shared), node.shared.status.lock().member);
        let alarm =
            Command::Alarm { action: AlarmAction::Activate, member, alarm: AlarmType::Corrupt };
        self.handle.spawn(async move {
            // The member stops even if the alarm cannot be committed.
            drop(shared.commit_internal(alarm).await);
            Input::Stop(StopReason::Failed, why)
        });
    }
}

/// Returns a function that tells whether every other member is connected to this one.
fn is_followed_by_all<'a>(
    handle: &'a DriverHandle,
    node: &Node,
) -> impl FnOnce() -> bool + use<'a> {
    let others = node.state().cluster().members().len().saturating_sub(1);
    move || handle.followers.lock().as_ref().map_or(0, broadcast::Sender::receiver_count) >= others
}

/// The local lease clock's response. It is unknown while the lease's revocation is in flight.
fn serve_lease(node: &Node, request: LeaseRequest) -> LeaseResponse {
    let (leases, now) = (&node.shared.leases, node.shared.clock.monotonic());
    match request {
        LeaseRequest::Renew(id) => match leases.renew(id, now) {
            Renewal::Renewed(ttl) => LeaseResponse::Seconds(Some(ttl)),
            Renewal::Absent => LeaseResponse::Seconds(None),
            Renewal::Expiring => LeaseResponse::Unknown,
        },
        LeaseRequest::Remaining(id) => LeaseResponse::Seconds(leases.remaining(id, now)),
        LeaseRequest::Leases => LeaseResponse::Leases(leases.by_expiry()),
    }
}

impl Coordinator for Driver {
    type Input = Input;

    const TICK: Option<Duration> = Some(protocol::TICK);

    async fn next_input(&mut self) -> Input {
        self.inputs.recv().await.expect("the driver's own handle holds a sender")
    }

    fn handle(&mut self, node: &mut Node, input: Input) {
        let event = match input {
            Input::Event(event) => event,
            Input::Records(result) => return self.journal_read(node, result),
            Input::Stop(reason, why) => return drop(node.stop(reason, why)),
            Input::Connected { generation, .. } | Input::Received { generation, .. }
                if !self.leader.is_current(generation) =>
            {
                return;
            }
            Input::Connected { result: Ok(connection), .. } => {
                self.leader.attach(connection);
                Event::Connected
            }
            Input::Connected { result: Err(error), .. } => {
                tracing::debug!(error, "cannot connect to the leader");
                Event::ConnectFailed
            }
            Input::Received { message: None, .. } => Event::Disconnected,
            Input::Received { message: Some(message), .. } => {
                if let LeaderMessage::Entry { slot, nonce, .. } = message {
                    self.handle.journal.remember(slot, nonce);
                }
                Event::Received(message)
            }
            Input::Lease(request, reply) => {
                self.last_lease_request += 1;
                let deadline = node
                    .shared
                    .clock
                    .monotonic()
                    .saturating_add(node.shared.options.request_timeout);
                self.lease_requests.insert(self.last_lease_request, (reply, deadline));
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
        gate::admit_incarnation(node, is_followed_by_all(&self.handle, node));
        if node.stopped {
            return;
        }

        let now = node.shared.clock.monotonic();
        let over = self
            .lease_requests
            .extract_if(.., |_, (reply, deadline)| reply.is_closed() || *deadline <= now);
        for id in over.map(|(id, _)| id).collect::<Vec<_>>() {
            self.step(node, Event::LeaseCancelled(id));
        }
        if self.transfer.take_if(|reply| reply.is_closed()).is_some() {
            self.step(node, Event::TransferCancelled);
        }
        self.step(node, Event::Tick);

        let (leases, answered) = (&node.shared.leases, self.protocol.journal_answers(now).last);
        if node.role == Role::Leader && !leases.is_due(answered) && leases.is_due(now) {
            self.step(node, Event::LeaseOverdue);
        }

        // The status has been published by now, so a client whose stream ends cannot open another.
        let is_gone = self.protocol.leadership() == Leadership::Gone;
        self.handle.leader_gone.send_if_modified(|old| std::mem::replace(old, is_gone) != is_gone);
    }

    fn dispatch(&mut self, node: &mut Node) {
        self.step(node, Event::Ready);
    }

    fn commit(&mut self, node: &mut Node, append: InFlight, times: EntryTimes) {
        let stored = Stored::from(&append.record);
        let mut announce = Some(self.announcement(stored));
        // Followers go before local clients only if clients of theirs wait for the entry.
        if let Some(announce) = announce.take_if(|_| !append.entry.origins.is_empty()) {
            announce();
        }
        let outcomes = self.apply(node, stored, &append.entry, times);
        node.respond(append, outcomes, times.durable);
        if let Some(announce) = announce {
            announce();
        }
    }

    fn apply_foreign(&mut self, node: &mut Node, stored: Stored<'_>, entry: &Entry) {
        self.announcement(stored)();
        let times = EntryTimes { append: None, durable: node.shared.clock.monotonic() };
        self.apply(node, stored, entry, times);
    }

    fn refused(&mut self, node: &mut Node, entry: &Entry, error: &EngineError) {
        self.step(node, Event::AppendRefused(entry, error));
    }

    fn shut_down(&mut self, node: &mut Node) {
        // A reader may just have found lost entries. Only a member that knows of them keeps its
        // state for the repair.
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
    }
}
