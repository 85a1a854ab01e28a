//! The settings of a cluster's member, and the network that it needs.

use std::sync::Arc;
use std::time::Duration;

pub use basics::settings::Listing;
use futures::future::BoxFuture;
use journal::Objects;
use state::{ClusterVersion, Member, MemberId};
use tokio::sync::mpsc;

use super::message::{FollowerMessage, Hello, LeaderMessage};
use super::place::Place;
use super::process::Process;

/// The settings that make an engine one member of a cluster.
#[derive(Clone)]
pub struct ClusterOptions {
    /// Connects to other members.
    pub peers: Arc<dyn Peers>,
    /// Holds the checkpoints that members share.
    pub objects: Arc<dyn Objects>,
    /// This member.
    pub local: LocalMember,
    /// The members that an empty journal starts with, this one included.
    pub initial_members: Vec<FoundingMember>,
    /// How this member finds its place in the cluster, and when others lose theirs.
    pub joining: Joining,
    /// How often members compare digests of their states.
    pub digest_every: Duration,
    /// A follower claims the next epoch if the leader is silent for this long.
    pub election_timeout: Duration,
}

/// One of the members that `--initial-cluster` lists.
#[derive(Clone, Debug)]
pub struct FoundingMember {
    /// The id that it gets in a new cluster.
    pub id: MemberId,
    /// Where other members reach it.
    pub peer_urls: Vec<String>,
}

/// The settings for joining a cluster and for keeping its list of members.
#[derive(Clone, Debug, Default)]
pub struct Joining {
    /// The process in which the engine is opened.
    pub process: Process,
    /// What the initial members mean for a journal that has members already.
    pub listing: Listing,
    /// The operator has not given other peer URLs since the last start, so a change by
    /// `MemberUpdate` stands.
    pub keeps_peer_urls: bool,
    /// As the leader, retire a member that has been silent for this long. `None` is never.
    pub retire_after: Option<Duration>,
    /// The store moves between machines, and its owner knows which of them run. So a process that
    /// cannot reach the leader while it joins claims the next epoch at once, members that hold its
    /// address or its directory's id count as gone without a call, and as the leader it retires a
    /// follower as soon as that has stopped in order.
    pub takes_over: bool,
    /// The owner knows that a better placed member runs, so a process that takes over leaves out
    /// its claim while it joins.
    pub defers: bool,
    /// The operator has named a journal that the store has left. A copy has the same settings, so
    /// the process takes the place of a member only after a call has shown that it is gone.
    pub is_redirected: bool,
}

/// The attributes that a member publishes when it starts.
#[derive(Clone, Debug)]
pub struct LocalMember {
    /// Its id at an earlier start, if any.
    pub member: Option<MemberId>,
    /// Its `--name`.
    pub name: String,
    /// Where other members reach it.
    pub peer_urls: Vec<String>,
    /// Where clients reach it.
    pub client_urls: Vec<String>,
    /// The newest cluster version that it supports.
    pub version: ClusterVersion,
    /// Its region, and whether it is an observer.
    pub place: Place,
}

impl LocalMember {
    /// True if the cluster lists `member` with this name and these client URLs.
    pub(super) fn is_published_as(&self, member: &Member) -> bool {
        member.name == self.name && member.client_urls == self.client_urls
    }
}

/// The network between members.
pub trait Peers: Send + Sync + 'static {
    /// Opens a peer connection to the leader or a relay, trying its URLs in order. The other end is
    /// [`Membership::serve_follower`](super::Membership::serve_follower).
    ///
    /// # Errors
    /// If no URL leads to a leader that admits this member.
    fn connect(
        &self,
        member: MemberId,
        peer_urls: Vec<String>,
        hello: Hello,
    ) -> BoxFuture<'static, Result<PeerConnection, ConnectError>>;
}

/// Why a peer connection could not be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct ConnectError {
    /// For the log.
    pub cause: String,
    /// A member has answered and refused, so its process runs and the network works.
    pub is_refusal: bool,
}

impl From<&str> for ConnectError {
    fn from(cause: &str) -> Self {
        Self { cause: cause.to_owned(), is_refusal: false }
    }
}

/// A follower's end of a peer connection. Each direction keeps its order; dropping either closes
/// the connection.
pub struct PeerConnection {
    /// Messages to the leader.
    pub to_leader: mpsc::Sender<FollowerMessage>,
    /// Messages from the leader.
    pub from_leader: mpsc::Receiver<LeaderMessage>,
}
