//! The state machine: keys, leases, alarms, users, members. Commands go in, outcomes come out.
//!
//! It is deterministic: it uses no clock, randomness, files, network or `async`, so the same
//! entries give the same state on every member. Values that the engine has moved to disk come back
//! through [`ValueFile`].
//!
//! The modules in the order of their dependencies, each using only those before it:
//!
//! 1. plain data: `ids`, `version`, `timeline`, `range`, `digest`, `command`, `selection`,
//!    `outcome`; `allowance`
//! 2. `check` for requests; `codec` and `entry` for the journal's encoding
//! 3. the parts of the state: `mvcc` (keys), `lease`, `alarms`, `auth`, `cluster`; `keyspace` (keys
//!    and leases), `txn`, `intake` (a live import)
//! 4. `checkpoint`, a pinned state and its encoding; `state`, which applies entries; `incremental`
//!    and `packed`, two further forms of a checkpoint
//! 5. `load` and `import`, which build a state from a checkpoint or from the contents of another
//!    store

mod alarms;
mod allowance;
mod auth;
mod check;
mod checkpoint;
mod cluster;
mod codec;
mod command;
mod digest;
mod entry;
mod ids;
mod import;
mod incremental;
mod intake;
mod keyspace;
mod lease;
mod load;
mod mvcc;
mod outcome;
mod packed;
mod range;
mod selection;
mod state;
mod timeline;
mod txn;
mod undecided;
mod version;

pub use alarms::check_alarms;
pub use allowance::{Allowance, Reservation};
pub use auth::{Auth, ROOT, User};
pub use check::check;
pub use checkpoint::{Checkpoint, StreamError, StreamedCheckpoint};
pub use cluster::{Cluster, Member};
pub use codec::DecodeError;
pub use command::{
    AlarmAction, AlarmType, AuthChange, Authenticated, Command, Compare, CompareResult,
    CompareTarget, DeleteRange, Entry, Handover, Identity, ImportCommand, ImportPhase, ImportStep,
    ImportedAuth, ImportedRecord, ImportedUser, ImportedVersion, MAX_TXN_DEPTH, Op, Origin,
    PasswordHash, Permission, PermissionType, Presence, Put, Start, TokenDigest, Txn,
};
pub use digest::Digest;
pub use entry::EntryWriter;
pub use ids::{AuthRevision, Epoch, LeaseId, MemberId, ModRevision, Revision, Slot, Timestamp};
pub use import::{Import, ImportError};
pub use incremental::{IncrementalCheckpoint, Manifest};
pub use intake::Intake;
pub use lease::{Lease, Leases, MAX_LEASE_TTL};
pub use load::{CheckpointError, CheckpointLoader, RecentHash, RecentRecords};
pub use mvcc::{
    DamagedValue, Events, KeyHash, KeyTable, KeyValueHash, KvRef, Layout, LoadError, Loader, Move,
    Mvcc, Pause, RangePage, Records, Retained, SegmentUsage, Sizes, StoredValues, Totals, Turn,
    Value, ValueFile, ValuePlace, ValueReadError, Values, View,
};
pub use outcome::{Alarm, KeyValue, Misfit, OpReply, Outcome, Refusal, Reply, TxnReply};
pub use packed::{
    NewPack, Pack, PackPlace, PackReader, PackedCheckpoint, Packer, for_each_record,
    packs_worth_keeping,
};
pub use range::{KeyRange, RangeQuery, Sort, SortOrder, SortTarget};
pub use selection::Selection;
pub use state::{RevisionOverflow, State, Superseded};
pub use timeline::{
    Base, FirstRevision, LONG_REVISIONS, REVISION_LIMIT, Timeline, first_revision,
    is_of_lost_long_timeline,
};
pub use txn::ReadOnlyTxn;
pub use undecided::{Assumption, Undecided};
pub use version::{ClusterVersion, Level};
