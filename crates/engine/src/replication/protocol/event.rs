//! The inputs and outputs of the protocol.

use std::time::Duration;

use basics::EngineError;
use bytes::Bytes;
use journal::{JournalError, Nonce, Slot};
use state::{Cluster, Command, Digest, Entry, Epoch, Level, MemberId, Outcome, State};

use crate::commit::ForwardedId;
use crate::entries::Stored;
use crate::replication::message::{
    FollowerMessage, Hello, LeaderMessage, LeaseRequest, LeaseResponse, Reach, Report,
};
use crate::replication::place::Standing;
use crate::status::StopReason;
use crate::verdicts::{OwnFault, PeerFault, Verdicts};

/// The constants of one process of a member.
#[derive(Clone, Copy)]
pub(crate) struct Config {
    pub(crate) member: MemberId,
    /// A random number, new each time the engine is opened. Forwarded commands are numbered from 1
    /// in each session, so without it a member could take an entry with the commands of its
    /// previous life for the outcome of its present ones.
    pub(crate) session: u64,
    /// The highest level to which this member raises the cluster.
    pub(crate) target_level: Level,
    pub(crate) is_observer: bool,
    /// The journal has refused the claim of this process at its start. An epoch that names its
    /// member is that of an earlier process.
    pub(crate) lacks_claim: bool,
    /// See [`Dial::overlap`].
    pub(crate) may_overlap_tries: bool,
    /// The heartbeats between the hosts stand for those of this store's members.
    pub(crate) relies_on_host: bool,
    /// In a [`Step`], this includes the allowance for the leader's distance.
    pub(crate) election_timeout: Duration,
    pub(crate) request_timeout: Duration,
    pub(crate) digest_interval: Duration,
    /// Forwarded commands are split into messages of about this size.
    pub(crate) max_message_bytes: usize,
}

/// The election time-outs that a connection gets on a host, where hundreds may open at once. Giving
/// one up would only put another at the end of that queue.
const HOSTED_DIAL_TIMEOUTS: u32 = 4;

/// A read-only view of the member's commit path at the time of an event.
#[derive(Clone, Copy)]
pub(crate) struct Local<'a> {
    pub(crate) state: &'a State,
    /// Empty unless the member runs on a host.
    pub(crate) verdicts: &'a Verdicts,
    /// The nonce of the last applied entry. It may be `None` until one is applied after the start,
    /// and if the entry came without a nonce.
    pub(crate) last_nonce: Option<Nonce>,
    /// Commands wait to be appended or forwarded.
    pub(crate) has_backlog: bool,
    /// An append is in flight.
    pub(crate) appending: bool,
    /// The size of the appends in flight.
    pub(crate) append_bytes: usize,
    /// No append is in flight, and every committed one is applied.
    pub(crate) at_tail: bool,
}

/// Something that has happened to the member. A role ignores the events that do not concern it.
pub(crate) enum Event<'a> {
    /// [`TICK`](super::TICK) has passed. All time-outs are checked now.
    Tick,
    /// The member is calm, and the next tick may come only after [`SLOW_TICK`](super::SLOW_TICK).
    TicksSlowDown,
    /// The commit loop can append or forward.
    Ready,
    /// The leader is about to append these commands.
    BatchClosed(&'a [Command]),
    /// The journal has refused an entry of this member.
    AppendRefused(&'a Entry, &'a EngineError),
    /// An entry was applied. `append` is the duration of the append if this member made it.
    Applied {
        entry: &'a Entry,
        outcomes: &'a [Outcome],
        append: Option<Duration>,
    },
    /// [`Action::ReadJournal`] has found an entry.
    Entry(Stored<'a>),
    /// [`Action::ReadJournal`] has ended. `Ok(true)` means that the member has applied entries of
    /// that read, so there may be more; `Ok(false)` that the read brought nothing new.
    JournalRead(Result<bool, JournalError>),
    /// [`Action::ProbeJournal`] has found the last entry, or has failed.
    JournalProbed(Option<Slot>),
    /// [`Action::PingJournal`] has measured a round trip, or has failed.
    JournalPinged(Option<Duration>),
    /// A lease's deadline has passed since the journal last answered.
    LeaseOverdue,
    /// A linearizable read waits for this entry.
    ReadWaiting(Slot),

    /// [`Action::Connect`] has succeeded.
    Connected,
    /// A try of [`Action::Connect`] has failed.
    ConnectFailed {
        /// The leader itself has refused the connection.
        is_refusal: bool,
        /// No further try follows.
        is_over: bool,
    },
    /// The connection to the leader is closed or congested.
    Disconnected,
    /// The leader has sent a message.
    Received(LeaderMessage),
    /// The relay has sent a message.
    Relayed(LeaderMessage),
    /// [`Action::ConnectToRelay`] has failed, or its connection has closed.
    RelayLost,
    /// The member that [`Action::Search`] has called leads, and has sent a message.
    Found(LeaderMessage),
    /// [`Action::Search`] has failed, or its connection has closed.
    SearchFailed,
    /// The commands that [`Action::ForwardBacklog`] asked for.
    Forward(Vec<Numbered>),

    /// A follower that knows of regions is opening a connection.
    FollowerIntroduced {
        member: MemberId,
        session: u64,
        is_observer: bool,
    },
    /// A follower has sent its standing.
    Reported {
        member: MemberId,
        session: u64,
        report: Box<Report>,
    },
    /// A follower has opened a connection. `connection` tells several of one member apart.
    FollowerConnected {
        connection: u64,
        member: MemberId,
    },
    FollowerDisconnected {
        connection: u64,
    },
    /// A follower has announced that it shuts down.
    FollowerLeaving(MemberId),
    /// A follower has forwarded commands.
    Forwarded(Forwarded),
    /// A request to make this follower, or any, the leader.
    Transfer(Option<MemberId>),
    /// The client of [`Event::Transfer`] has left.
    TransferCancelled,

    /// A client asks about the deadline of a lease. [`Action::CompleteLease`] repeats the `id`.
    LeaseRequest {
        id: u64,
        request: LeaseRequest,
    },
    /// The result of [`Action::ServeLease`], or `Unknown` for a request that could not be sent.
    LeaseResponse {
        id: u64,
        response: LeaseResponse,
    },
    /// The client of a lease request has timed out or left.
    LeaseCancelled(u64),

    /// The result of [`Action::ComputeDigest`], for the state at that slot.
    DigestComputed(Slot, Digest),
    /// The commit loop ends.
    Shutdown,
}

/// A command of a local client on its way to the leader.
pub(crate) struct Numbered {
    /// Counts the forwarded commands of this session. The leader writes it into the entry.
    pub(crate) number: u64,
    pub(crate) command: Command,
    /// When the client sent it.
    pub(crate) since: Duration,
}

/// A decoded [`FollowerMessage::Commands`] and its sender.
pub(crate) struct Forwarded {
    pub(crate) member: MemberId,
    pub(crate) session: u64,
    /// The epoch in which the follower sent the commands.
    pub(crate) epoch: Epoch,
    /// The number of the first command. The others follow.
    pub(crate) first: u64,
    pub(crate) commands: Vec<Command>,
}

/// An order to open a peer connection.
#[derive(Debug)]
pub(crate) struct Dial {
    pub(crate) member: MemberId,
    pub(crate) urls: Vec<String>,
    pub(crate) hello: Hello,
    pub(crate) timeout: Duration,
    /// Begin a new try this often, without waiting for those before it.
    pub(crate) overlap: Option<Duration>,
    /// Make one try, because each costs a handshake and a host has many members.
    pub(crate) is_single: bool,
}

/// Something that the driver must do.
#[derive(Debug)]
pub(crate) enum Action {
    /// Close all peer connections. Leases that may have been renewed get their full TTL, and a
    /// follower drops the queued commands that no local client waits for.
    BeginEpoch,
    /// Append these commands as an entry of their own.
    Append(Vec<Command>),
    /// Revoke expired leases and fill the pipeline from the backlog.
    AppendBacklog,
    /// Append one batch of the backlog.
    AppendOneBatch,
    /// Take about `limit` commands from the backlog, for [`Event::Forward`].
    ForwardBacklog {
        limit: usize,
    },
    /// Add an internal command to the backlog.
    Propose(Command),
    /// Add a follower's command to the backlog.
    Enqueue(ForwardedId, Command),
    /// Respond to the client of a forwarded command.
    Respond {
        number: u64,
        result: Result<Outcome, EngineError>,
    },
    /// Return a forwarded command to the backlog: it can no longer take effect.
    Retry {
        number: u64,
        command: Command,
    },
    /// Apply another member's entry.
    Apply {
        slot: Slot,
        nonce: Option<Nonce>,
        body: Bytes,
    },
    /// Read the entries from this slot on, for [`Event::Entry`] and then [`Event::JournalRead`].
    ReadJournal(Slot),
    /// Ask for the end of the journal, for [`Event::JournalProbed`].
    ProbeJournal {
        timeout: Duration,
    },
    /// Measure the distance to the journal, for [`Event::JournalPinged`].
    PingJournal {
        timeout: Duration,
    },
    /// Show these standings to the rest of the member.
    PublishOverview(Vec<Standing>),
    /// Deliver [`Event::ReadWaiting`] again after a delay.
    RepeatReadWaiting {
        slot: Slot,
        after: Duration,
    },

    /// Replace the connection to the leader. No event of an earlier connection may follow.
    Connect(Dial),
    /// Close the connection to the leader. No event of it may follow.
    Disconnect,
    /// Replace the connection to a relay.
    ConnectToRelay(Dial),
    /// Close the connection to the relay. No event of it may follow.
    DisconnectFromRelay,
    /// Call a member that may have become the leader, in place of the last such one.
    Search(Dial),
    /// Close that connection. No event of it may follow.
    EndSearch,
    /// Let the next entries decide the appends in flight, and no longer ask the journal.
    SetAppendsAside,
    /// Pass the applied entries on to the members that ask for them.
    StartRelaying,
    /// Close their connections, and refuse new ones.
    StopRelaying,
    /// Let linearizable reads ask the leader, for as long as the connection lasts.
    ConfirmByLeader {
        distance: Duration,
    },
    /// Let them ask the journal.
    ConfirmByJournal,
    /// Close the connections of all followers and refuse new ones, as a member does that does not
    /// lead.
    DismissFollowers,
    /// Accept followers again.
    AdmitFollowers,
    SendToLeader(FollowerMessage),
    SendToFollower {
        member: MemberId,
        session: u64,
        message: LeaderMessage,
    },

    /// Ask the local lease clock.
    ServeLease {
        id: u64,
        request: LeaseRequest,
    },
    /// Tell a follower how far the leases have run down.
    SendDeadlines {
        member: MemberId,
        session: u64,
    },
    /// Give the leases that the leader may have renewed so far their full TTL on the local clock.
    CoverUnseenRenewals,
    /// Respond to the client of [`Event::LeaseRequest`].
    CompleteLease {
        id: u64,
        response: LeaseResponse,
    },
    /// Respond to the client of [`Event::Transfer`].
    CompleteTransfer(Result<MemberId, EngineError>),
    /// Compute the digest of the current state in the background.
    ComputeDigest,
    /// Raise the CORRUPT alarm, then stop.
    StopCorrupt(String),
    /// Stop the member. The text is for the log and for the clients that wait.
    Stop(StopReason, String),
}

/// The context of one step, and the actions collected so far.
pub(super) struct Step<'a> {
    pub(super) now: Duration,
    pub(super) config: Config,
    pub(super) local: Local<'a>,
    pub(super) actions: Vec<Action>,
}

impl<'a> Step<'a> {
    pub(super) fn push(&mut self, action: Action) {
        self.actions.push(action);
    }

    /// The time that has passed since `moment`.
    pub(super) fn since(&self, moment: Duration) -> Duration {
        self.now.saturating_sub(moment)
    }

    pub(super) fn cluster(&self) -> &'a Cluster {
        self.local.state.cluster()
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.local.state.epoch()
    }

    /// The slot of the last applied entry.
    pub(super) fn applied(&self) -> Slot {
        self.local.state.slot()
    }

    /// True if this member's host says that the journal does not answer.
    pub(super) fn lacks_journal(&self) -> bool {
        self.local.verdicts.own == Some(OwnFault::Backend)
    }

    /// What this member's host says of the host of `member`.
    pub(super) fn fault_of(&self, member: MemberId) -> Option<PeerFault> {
        self.local.verdicts.on(self.cluster(), member)
    }

    pub(super) fn leader_fault(&self) -> Option<PeerFault> {
        self.fault_of(self.cluster().leader()?)
    }

    /// The order to call `member`, once.
    pub(super) fn dial(&self, member: MemberId, reach: Reach) -> Dial {
        let hello = Hello {
            member: self.config.member,
            session: self.config.session,
            epoch: self.epoch(),
            applied: self.applied(),
            proof: None,
            reach: Some(reach),
            processes: None,
        };
        let urls = self.cluster().peer_urls(member).unwrap_or_default().to_vec();
        let is_hosted = self.config.relies_on_host;
        let timeout =
            self.config.election_timeout * if is_hosted { HOSTED_DIAL_TIMEOUTS } else { 1 };
        Dial { member, urls, hello, timeout, overlap: None, is_single: is_hosted }
    }

    /// True if an applied entry is the leader's answer to detached members (see `detachment`).
    pub(super) fn is_answer(&self, entry: &Entry) -> bool {
        entry.epoch == self.epoch()
            && matches!(entry.commands[..], [Command::Claim { epoch, .. }] if epoch == entry.epoch)
    }

    /// The command that makes `member` the leader of the next epoch.
    pub(super) fn claim(&self, member: MemberId) -> Command {
        Command::Claim { epoch: Epoch(self.epoch().0 + 1), member }
    }
}
