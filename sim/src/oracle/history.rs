//! The data that a simulation records for the oracle: calls, watches, samples of the members and
//! the final ground truth.
//!
//! Times are nanoseconds of one global simulated clock. The begin and end of each call are the only
//! information about order.

/// Nanoseconds since the simulation began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub u64);

/// A revision of the store. The empty store has 1; 0 stands for none, or the newest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision(pub i64);

/// A lease's id; 0 is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId(pub i64);

/// The recording of one run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Every call of every client, in any order. A revision that no recorded call explains is a
    /// finding.
    pub calls: Vec<Call>,
    /// Every watch. A resumed watch is a new entry that refers to its predecessor.
    pub watches: Vec<Watch>,
    /// Samples of the members' journal positions.
    pub positions: Vec<Positions>,
    /// Digests of state that members computed.
    pub digests: Vec<DigestAt>,
    /// The tolerances for lease expiry in this run.
    pub limits: LeaseTolerance,
}

/// Tolerances for lease expiry, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct LeaseTolerance {
    /// The clock error: how early a lease may expire, and for how long an expired one may still be
    /// renewed.
    pub early: u64,
    /// How late a lease may expire because of the expiry interval and the grace after an outage.
    /// `None` disables the check.
    pub late: Option<u64>,
    /// When the last fault was over. Outages and leader changes before it may have given a lease
    /// all its time again.
    pub recovered_at: Time,
}

/// One request and its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The client that sent it.
    pub client: u32,
    /// Unique among all calls of the run.
    pub id: u64,
    /// When it was sent.
    pub begin: Time,
    /// When the client stopped waiting; `None` if it was still waiting at the end of the run.
    pub end: Option<Time>,
    /// The member that it was sent to.
    pub endpoint: u32,
    /// The request.
    pub op: Op,
    /// `None` if unknown (timeout, lost connection, `Unavailable`): the request takes effect at
    /// most once, at any time after `begin`.
    pub outcome: Option<Outcome>,
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Set a key.
    Put(Put),
    /// Delete the keys of a range.
    Delete {
        /// The keys to delete.
        range: KeyRange,
        /// Return the deleted pairs.
        prev_kv: bool,
    },
    /// Read the keys of a range.
    Range(Range),
    /// Compare, then one of two lists of puts, deletes and ranges.
    Txn {
        /// The conditions.
        compares: Vec<Compare>,
        /// Executed if all conditions hold.
        success: Vec<Op>,
        /// Executed otherwise.
        failure: Vec<Op>,
    },
    /// Compact the history up to a revision.
    Compact {
        /// The revision that stays readable.
        revision: Revision,
    },
    /// Grant a lease.
    Grant {
        /// Its id; 0 lets the server choose.
        id: LeaseId,
        /// Seconds.
        ttl: i64,
    },
    /// One keep-alive.
    KeepAlive {
        /// The lease.
        id: LeaseId,
    },
    /// End a lease and delete its keys.
    Revoke {
        /// The lease.
        id: LeaseId,
    },
    /// Query the remaining TTL of a lease.
    TimeToLive {
        /// The lease.
        id: LeaseId,
    },
    /// Anything that neither reads nor changes keys and leases; for the trace only.
    Other(String),
}

/// See etcd's `PutRequest`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Put {
    /// The key.
    pub key: Vec<u8>,
    /// Unique within the run, so that each write can be traced to its request.
    pub value: Vec<u8>,
    /// The lease to attach the key to.
    pub lease: LeaseId,
    /// Return the previous pair.
    pub prev_kv: bool,
}

/// A key or a range of keys, in etcd's notation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key.
    pub key: Vec<u8>,
    /// The exclusive end: empty for a single key, `"\0"` for no end.
    pub end: Vec<u8>,
}

impl KeyRange {
    /// Returns true if `key` is in the range.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.end.is_empty() {
            return *self.key == *key;
        }
        *self.key <= *key && (self.end == b"\0" || *key < *self.end)
    }
}

/// See etcd's `RangeRequest`; order is always that of the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Range {
    /// The keys to read.
    pub range: KeyRange,
    /// The revision to read at; 0 is the newest.
    pub revision: Revision,
    /// The maximum number of keys; 0 is no limit.
    pub limit: i64,
    /// Return only the count.
    pub count_only: bool,
    /// Leave the values out.
    pub keys_only: bool,
    /// Allow the member to answer from its local state.
    pub serializable: bool,
}

/// A condition on one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compare {
    /// The key.
    pub key: Vec<u8>,
    /// The operator.
    pub relation: Relation,
    /// The field and the value to compare it with.
    pub target: Target,
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// `=`
    Equal,
    /// `!=`
    NotEqual,
    /// `<`
    Less,
    /// `>`
    Greater,
}

/// A field of a key and the value to compare it with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The version; 0 for a missing key.
    Version(i64),
    /// The create revision.
    Create(Revision),
    /// The mod revision.
    Mod(Revision),
    /// The value. A missing key fails with every operator.
    Value(Vec<u8>),
    /// Its lease.
    Lease(LeaseId),
}

/// How a call ended, if that is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request succeeded.
    Done {
        /// The reply's header revision.
        revision: Revision,
        /// The rest of the reply.
        reply: Reply,
    },
    /// The request was refused and certainly had no effect.
    Refused(Refusal),
}

/// The body of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A `PutResponse`.
    Put {
        /// The previous pair, if requested.
        prev: Option<Kv>,
    },
    /// A `DeleteRangeResponse`.
    Delete {
        /// The number of deleted keys.
        deleted: i64,
        /// The deleted pairs, if requested.
        prev: Vec<Kv>,
    },
    /// A `RangeResponse`.
    Range {
        /// The page.
        kvs: Vec<Kv>,
        /// How many keys the range has.
        count: i64,
        /// True if the limit truncated the result.
        more: bool,
    },
    /// A `TxnResponse`.
    Txn {
        /// True if the success branch ran.
        succeeded: bool,
        /// One for each of its operations.
        replies: Vec<Reply>,
    },
    /// A `CompactionResponse`.
    Compact,
    /// A `LeaseGrantResponse`.
    Grant {
        /// The lease.
        id: LeaseId,
        /// The TTL in seconds, which the server may have raised.
        ttl: i64,
    },
    /// A `LeaseKeepAliveResponse`.
    KeepAlive {
        /// Seconds; 0 or less says that there is no such lease.
        ttl: i64,
    },
    /// A `LeaseRevokeResponse`.
    Revoke,
    /// A `LeaseTimeToLiveResponse`.
    TimeToLive {
        /// Seconds that are left; -1 says that there is no such lease.
        ttl: i64,
        /// The granted TTL in seconds.
        granted: i64,
    },
    /// Any other response.
    Other,
}

/// Why a call was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// `mvcc: required revision has been compacted`
    Compacted,
    /// `mvcc: required revision is a future revision`
    Future,
    /// `requested lease not found`
    LeaseNotFound,
    /// `lease already exists`
    LeaseExists,
    /// Anything else that is certain to have had no effect.
    Other(String),
}

/// A key at a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kv {
    /// The key.
    pub key: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
    /// The revision that created the key.
    pub create_revision: Revision,
    /// The revision that wrote it last.
    pub mod_revision: Revision,
    /// The number of writes since the key was created.
    pub version: i64,
    /// The lease it is attached to.
    pub lease: LeaseId,
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Put or delete.
    pub kind: EventKind,
    /// The new pair. For a delete, only the key and `mod_revision` are set.
    pub kv: Kv,
    /// The previous pair, if requested.
    pub prev: Option<Kv>,
}

/// Kinds of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// It was set.
    Put,
    /// It was deleted.
    Delete,
}

/// One watch, from its request to the end of its stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watch {
    /// The client.
    pub client: u32,
    /// Unique among all watches of the run.
    pub id: u64,
    /// The member that served it.
    pub endpoint: u32,
    /// When the request was sent.
    pub begin: Time,
    /// The watched keys.
    pub range: KeyRange,
    /// The start revision; 0 starts after the header revision of the first response.
    pub start: Revision,
    /// Events include the previous pair.
    pub prev_kv: bool,
    /// Leave puts out.
    pub no_put: bool,
    /// Leave deletes out.
    pub no_delete: bool,
    /// Responses may be fragmented.
    pub fragment: bool,
    /// The server's queues are so large that this watcher never becomes unsynced once it is synced.
    pub unlimited_queues: bool,
    /// The watch that this one resumes.
    pub resumes: Option<u64>,
    /// The responses in order. A response to a progress request (`watch_id` -1) is recorded in
    /// every watch of the stream.
    pub responses: Vec<WatchResponse>,
    /// All events up to this revision must have arrived. Set on watches that stayed open until the
    /// cluster was idle.
    pub settled: Option<Revision>,
}

/// One message of a watch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchResponse {
    /// The time of arrival.
    pub time: Time,
    /// Its header revision.
    pub revision: Revision,
    /// The watch was created.
    pub created: bool,
    /// The watch was cancelled.
    pub canceled: bool,
    /// The compacted revision if that caused the cancellation, otherwise 0.
    pub compact_revision: Revision,
    /// The next message continues this one.
    pub fragment: bool,
    /// A response with no events that is neither created nor cancelled is a progress notification.
    pub events: Vec<Event>,
}

/// A sample of a member's journal positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Positions {
    /// The member.
    pub member: u32,
    /// The time of the sample.
    pub time: Time,
    /// The last applied slot.
    pub applied: u64,
    /// The last slot that the member knows to be durable.
    pub durable: u64,
    /// The end of the journal, read after the other two.
    pub tail: u64,
}

/// The digest of a member's state at a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestAt {
    /// The member.
    pub member: u32,
    /// The time of the sample.
    pub time: Time,
    /// Slots applied.
    pub position: u64,
    /// The digest of the state.
    pub digest: u64,
}

/// The events of every revision, read once the cluster is idle.
#[derive(Clone, Debug, Default)]
pub struct GroundTruth {
    /// The time at which reading finished.
    pub read_at: Time,
    /// The event logs of the members, possibly split by compactions. Overlapping logs must agree,
    /// and together they must cover revision 2 to the newest.
    pub logs: Vec<Log>,
    /// `HashKV` of every member, asked for at one revision.
    pub hashes: Vec<HashAt>,
}

/// All events of a range of revisions, as one member reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    /// The member.
    pub member: u32,
    /// The first revision that it covers.
    pub from: Revision,
    /// The last one.
    pub to: Revision,
    /// In order; `prev` is ignored.
    pub events: Vec<Event>,
}

/// A reply of `HashKV`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashAt {
    /// The member.
    pub member: u32,
    /// The revision that was hashed.
    pub revision: Revision,
    /// The compacted revision.
    pub compact_revision: Revision,
    /// The hash.
    pub hash: u32,
}

/// Compares two lists of events, ignoring `prev`.
pub(super) fn same_events(left: &[Event], right: &[Event]) -> bool {
    let same = |(left, right): (&Event, &Event)| left.kind == right.kind && left.kv == right.kv;
    left.len() == right.len() && left.iter().zip(right).all(same)
}
