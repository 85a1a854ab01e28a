//! A synchronous driver for the transcripts: real protocols and state machines, a vector as the
//! journal, no latency.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Display;
use std::time::Duration;

use journal::{JournalError, Nonce, Slot};
use state::{Command, Entry, Epoch, MemberId, Origin, Outcome, Put, State, Timestamp};

use super::config;
use crate::commit::ForwardedId;
use crate::entries::Stored;
use crate::replication::protocol::{
    Action, Config, Event, Forwarded, Leadership, Local, Numbered, Protocol, TICK,
};
use crate::replication::{FollowerMessage, LeaderMessage, Role};

struct Member {
    protocol: Protocol,
    state: State,
    /// The nonce of the last entry that was applied since the start.
    last_nonce: Option<Nonce>,
    backlog: VecDeque<(Command, Option<ForwardedId>)>,
    last_number: u64,
    connected_to: Option<MemberId>,
    /// Repeated failures to connect are printed once.
    connect_failed: bool,
    /// An append waits for the journal. When that is back, the protocol is left to ask for it
    /// again.
    appending: bool,
}

#[derive(Default)]
pub(super) struct Cluster {
    now: Duration,
    journal: Vec<Entry>,
    members: BTreeMap<MemberId, Member>,
    sessions: u64,
    /// Killed or paused.
    halted: BTreeSet<MemberId>,
    /// The directions in which messages are lost.
    dropped: BTreeSet<(MemberId, MemberId)>,
    /// The members that the journal does not answer.
    cut: BTreeSet<MemberId>,
    /// The leaders that accept no follower.
    dismissing: BTreeSet<MemberId>,
    events: VecDeque<(MemberId, Event<'static>)>,
    output: String,
}

impl Cluster {
    pub(super) fn new() -> Self {
        let ids = [1, 2, 3].map(MemberId);
        let claim = Command::Claim { epoch: Epoch(1), member: ids[0] };
        let journal = vec![entry(Epoch(0), ids.map(add).into()), entry(Epoch(0), vec![claim])];
        let mut cluster = Self { journal, ..Self::default() };
        ids.into_iter().for_each(|id| cluster.start(id));
        cluster.run("wait 100");
        cluster
    }

    /// Runs one command until all members are idle, and returns what they did.
    pub(super) fn run(&mut self, line: &str) -> String {
        let id = |name: &str| MemberId(name[1..].parse().expect("a member, such as m1"));
        let mut request = |at, command| self.member(id(at)).backlog.push_back((command, None));
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["put", at, key] => {
                request(at, Command::Put(Put { key: key.to_owned().into(), ..Put::default() }))
            }
            ["add", at, new] => request(at, add(id(new))),
            ["remove", at, old] => request(at, Command::MemberRemove { member: id(old) }),
            ["transfer", at, to] => self.step(id(at), Event::Transfer(Some(id(to)))),
            ["wait", millis] => {
                self.wait(Duration::from_millis(millis.parse().expect("milliseconds")))
            }
            ["start", member] => self.start(id(member)),
            ["kill", member] => self.kill(id(member)),
            ["pause", member] => assert!(self.halted.insert(id(member))),
            ["resume", member] => assert!(self.halted.remove(&id(member))),
            ["drop", from, to] => assert!(self.dropped.insert((id(from), id(to)))),
            ["heal"] => self.dropped.clear(),
            ["cut", member] => assert!(self.cut.insert(id(member))),
            ["mend", member] => {
                assert!(self.cut.remove(&id(member)));
                self.member(id(member)).appending = false;
            }
            ["reset", member] => self.step(id(member), Event::Disconnected),
            ["status"] => {
                for id in self.running() {
                    let Member { protocol, state, .. } = &self.members[&id];
                    let role = protocol.role();
                    let epoch = state.epoch();
                    let slot = state.slot();
                    let revision = state.revision();
                    self.print(
                        id,
                        format!("{role:?}, epoch {epoch}, slot {slot}, revision {revision}"),
                    );
                }
            }
            _ => panic!("unknown command: {line}"),
        }
        self.run_until_idle();
        std::mem::take(&mut self.output)
    }

    fn member(&mut self, id: MemberId) -> &mut Member {
        self.members.get_mut(&id).expect("a member that was started")
    }

    fn running(&self) -> Vec<MemberId> {
        self.members.keys().copied().filter(|id| !self.halted.contains(id)).collect()
    }

    fn followers_of(&self, leader: MemberId) -> Vec<MemberId> {
        self.members
            .keys()
            .copied()
            .filter(|id| self.members[id].connected_to == Some(leader))
            .collect()
    }

    fn print(&mut self, id: MemberId, text: impl Display) {
        self.output += &format!("  {:>5} m{} {text}\n", self.now.as_millis(), id.0);
    }

    fn start(&mut self, id: MemberId) {
        let mut state = State::new();
        for (slot, entry) in (1..).zip(&self.journal) {
            state.apply(Slot(slot), entry);
        }
        self.sessions += 1;
        let protocol = Protocol::new(
            Config { session: self.sessions, ..config(id) },
            String::new(),
            &state,
            self.now,
        );
        let backlog = VecDeque::new();
        self.members.insert(
            id,
            Member {
                protocol,
                state,
                last_nonce: None,
                backlog,
                last_number: 0,
                connected_to: None,
                connect_failed: false,
                appending: false,
            },
        );
        self.halted.remove(&id);
    }

    fn kill(&mut self, id: MemberId) {
        self.halted.insert(id);
        self.close_connections(id);
    }

    fn close_connections(&mut self, id: MemberId) {
        if let Some(leader) = self.member(id).connected_to.take() {
            self.send(id, leader, Event::FollowerDisconnected { connection: id.0 });
        }
        self.events.retain(|(to, event)| {
            *to != id || !matches!(event, Event::Disconnected | Event::Received(_))
        });
        for follower in self.followers_of(id) {
            self.send(id, follower, Event::Disconnected);
        }
    }

    fn send(&mut self, from: MemberId, to: MemberId, event: Event<'static>) {
        if !self.dropped.contains(&(from, to)) {
            self.events.push_back((to, event));
        }
    }

    fn broadcast(&mut self, leader: MemberId, message: &LeaderMessage) {
        for follower in self.followers_of(leader) {
            self.send(leader, follower, Event::Received(message.clone()));
        }
    }

    fn wait(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.now += TICK;
            for id in self.running() {
                self.broadcast(id, &LeaderMessage::Heartbeat);
                self.step(id, Event::Tick);
                self.run_until_idle();
            }
        }
    }

    fn run_until_idle(&mut self) {
        for _ in 0..100 {
            let printed = self.output.len();
            for id in self.running() {
                self.step(id, Event::Ready);
                while let Some((to, event)) = self.events.pop_front() {
                    self.step(to, event);
                }
            }
            if self.output.len() == printed {
                return;
            }
        }
        panic!("the members never become idle:\n{}", self.output);
    }

    fn step(&mut self, id: MemberId, event: Event<'_>) {
        if self.halted.contains(&id) {
            return;
        }
        let now = self.now;
        let Member { protocol, state, last_nonce, backlog, appending, .. } = self.member(id);
        let before = protocol.role();
        let leadership_before = protocol.leadership();
        let local = Local {
            state,
            verdicts: &Default::default(),
            last_nonce: *last_nonce,
            has_backlog: !backlog.is_empty(),
            appending: *appending,
            append_bytes: 0,
            at_tail: !*appending,
        };
        let actions = protocol.step(now, event, local);
        let role = protocol.role();
        let leadership = protocol.leadership();
        if role != before {
            self.print(id, format!("{before:?} -> {role:?}"));
        }
        match leadership {
            _ if leadership == leadership_before => {}
            Leadership::Present => self.print(id, "reports a leader"),
            Leadership::Missing => self.print(id, "reports no leader"),
            Leadership::Gone => {
                self.print(id, "reports no leader, and ends the streams that require one")
            }
        }
        actions.into_iter().for_each(|action| self.execute(id, action));
    }

    fn execute(&mut self, id: MemberId, action: Action) {
        match action {
            Action::BeginEpoch | Action::Disconnect => {
                self.member(id).backlog.retain(|(_, from)| from.is_none());
                self.dismissing.remove(&id);
                self.close_connections(id);
            }
            Action::Append(_) if self.cut.contains(&id) => self.member(id).appending = true,
            Action::AppendBacklog | Action::AppendOneBatch if self.cut.contains(&id) => {
                self.member(id).appending |= !self.members[&id].backlog.is_empty();
            }
            Action::Append(commands) => {
                drop(self.append(id, entry(self.members[&id].state.epoch(), commands)))
            }
            Action::AppendBacklog | Action::AppendOneBatch => self.append_backlog(id),
            Action::ForwardBacklog { .. } => {
                while let Some((command, _)) = self.member(id).backlog.pop_front() {
                    self.member(id).last_number += 1;
                    let number = self.member(id).last_number;
                    self.step(
                        id,
                        Event::Forward(vec![Numbered { number, command, since: self.now }]),
                    );
                }
            }
            Action::Enqueue(from, command) => {
                self.member(id).backlog.push_back((command, Some(from)))
            }
            Action::Respond { number, result } => self
                .print(id, format!("responds to #{number}: revision {}", result.unwrap().revision)),
            Action::Retry { number, command } => {
                self.print(id, format!("takes #{number} back"));
                self.member(id).backlog.push_back((command, None));
            }
            Action::Apply { slot, body, .. } => {
                drop(self.apply(id, slot, &Entry::decode(&body).unwrap(), None))
            }
            Action::ReadJournal(from) => self.read_journal(id, from),
            Action::Connect(dial) => self.connect(id, dial.member),
            Action::SendToLeader(FollowerMessage::Commands { epoch, first, body }) => {
                let leader = self.member(id).connected_to.unwrap();
                let session = self.member(id).protocol.config.session;
                let commands = Entry::decode(&body).unwrap().commands;
                self.print(
                    id,
                    format!("forwards #{first} to m{}: {}", leader.0, describe(&commands)),
                );
                self.send(
                    id,
                    leader,
                    Event::Forwarded(Forwarded { member: id, session, epoch, first, commands }),
                );
            }
            Action::CompleteTransfer(Ok(to)) => {
                self.print(id, format!("has transferred leadership to m{}", to.0))
            }
            other => self.execute_rare(id, other),
        }
    }

    fn execute_rare(&mut self, id: MemberId, action: Action) {
        match action {
            Action::ProbeJournal { .. } => {
                let end = Slot(self.journal.len() as u64);
                self.step(id, Event::JournalProbed((!self.cut.contains(&id)).then_some(end)));
            }
            // These members have no distances.
            Action::PingJournal { .. } | Action::PublishOverview(_) => {}
            // Nor do they have leases.
            Action::CoverUnseenRenewals => {}
            Action::DismissFollowers => {
                self.print(id, "sends its followers away");
                self.dismissing.insert(id);
                for follower in self.followers_of(id) {
                    self.send(id, follower, Event::Disconnected);
                }
            }
            Action::AdmitFollowers => {
                self.print(id, "accepts followers again");
                self.dismissing.remove(&id);
            }
            Action::Stop(reason, _) => {
                self.print(id, format!("stops: {reason:?}"));
                self.kill(id);
            }
            other => self.print(id, format!("{other:?}")),
        }
    }

    fn read_journal(&mut self, id: MemberId, from: Slot) {
        if self.cut.contains(&id) {
            let error = JournalError::Unavailable("cut off".to_owned());
            return self.step(id, Event::JournalRead(Err(error)));
        }
        let entries = self.journal[from.0 as usize - 1..].to_vec();
        for (slot, entry) in (from.0..).map(Slot).zip(&entries) {
            if slot.0 > self.member(id).state.slot().0 {
                self.print(id, format!("reads slot {slot} from the journal"));
            }
            let nonce = Some(nonce_of(slot));
            self.step(id, Event::Entry(Stored { slot, nonce, body: &entry.encode() }));
        }
        self.step(id, Event::JournalRead(Ok(!entries.is_empty())));
    }

    fn connect(&mut self, id: MemberId, leader: MemberId) {
        let failed = self.halted.contains(&leader)
            || self.dismissing.contains(&leader)
            || self.members[&leader].protocol.role() != Role::Leader
            || [(id, leader), (leader, id)]
                .iter()
                .any(|direction| self.dropped.contains(direction));
        let failed_before = std::mem::replace(&mut self.member(id).connect_failed, failed);
        if !failed {
            self.print(id, format!("connects to m{}", leader.0));
            self.member(id).connected_to = Some(leader);
            self.send(id, leader, Event::FollowerConnected { connection: id.0, member: id });
        } else if !failed_before {
            self.print(id, format!("cannot connect to m{}", leader.0));
        }
        let failure = Event::ConnectFailed { is_refusal: false, is_over: true };
        self.events.push_back((id, if failed { failure } else { Event::Connected }));
    }

    /// Appends the first command of the backlog as an entry.
    fn append_backlog(&mut self, id: MemberId) {
        let Some((command, from)) = self.member(id).backlog.front().cloned() else { return };
        let mut entry = entry(self.member(id).state.epoch(), vec![command]);
        self.step(id, Event::BatchClosed(&entry.commands));
        if self.member(id).protocol.is_transferring() {
            return self.print(id, format!("holds back: {}", describe(&entry.commands)));
        }
        entry.origins.extend(from.map(|ForwardedId { member, session, number }| Origin {
            at: 0,
            count: 1,
            member,
            session,
            first: number,
        }));
        let Some(outcomes) = self.append(id, entry) else { return };
        self.member(id).backlog.pop_front();
        if from.is_none() {
            self.print(id, format!("responds: revision {}", outcomes[0].revision));
        }
    }

    /// Returns `None` if the slot is taken.
    fn append(&mut self, id: MemberId, entry: Entry) -> Option<Vec<Outcome>> {
        let slot = Slot(self.member(id).state.slot().0).next();
        if let Some(winner) = self.journal.get(slot.0 as usize - 1).cloned() {
            self.print(id, format!("loses slot {slot} to: {}", describe(&winner.commands)));
            self.apply(id, slot, &winner, None);
            return None;
        }
        self.print(id, format!("commits slot {slot}: {}", describe(&entry.commands)));
        self.journal.push(entry.clone());
        Some(self.apply(id, slot, &entry, Some(Duration::ZERO)))
    }

    fn apply(
        &mut self,
        id: MemberId,
        slot: Slot,
        entry: &Entry,
        append: Option<Duration>,
    ) -> Vec<Outcome> {
        let nonce = Some(nonce_of(slot));
        self.broadcast(id, &LeaderMessage::Entry { slot, nonce, body: entry.encode() });
        self.member(id).last_nonce = nonce;
        let outcomes = self.member(id).state.apply(slot, entry);
        self.step(id, Event::Applied { entry, outcomes: &outcomes, append });
        outcomes
    }
}

pub(super) fn entry(epoch: Epoch, commands: Vec<Command>) -> Entry {
    Entry { epoch, clock: Timestamp::default(), commands, origins: Vec::new() }
}

pub(super) fn add(member: MemberId) -> Command {
    Command::MemberAdd { member, peer_urls: vec![format!("http://m{}", member.0)], learner: false }
}

fn describe(commands: &[Command]) -> String {
    let one = |command: &Command| match command {
        Command::Put(put) => format!("put {}", put.key.escape_ascii()),
        Command::Claim { epoch, member } => format!("claim of epoch {epoch} for m{}", member.0),
        Command::MemberAdd { member, .. } => format!("add m{}", member.0),
        Command::MemberRemove { member } => format!("remove m{}", member.0),
        other => format!("{other:?}"),
    };
    if commands.is_empty() {
        "no command".to_owned()
    } else {
        commands.iter().map(one).collect::<Vec<_>>().join(", ")
    }
}

/// This journal loses nothing, so a slot identifies its entry.
fn nonce_of(slot: Slot) -> Nonce {
    Nonce(slot.0.into())
}
