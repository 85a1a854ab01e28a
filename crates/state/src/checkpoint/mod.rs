//! Checkpoints: the whole state at one slot, encoded in blocks. Another thread can
//! encode one while the next entries are applied.
//!
//! `load` restores a state from them. `streamed` encodes one from the records of another store
//! without a state.
//!
//! # Format
//!
//! The blocks come in this order; numbers are as in entries.
//!
//! * **header** (one): `MERIDIAN`, u format version (1; 2 if there is a block *users and roles* or
//!   *cluster*; 3 if the latter lists members; 4 if it names a level; 6 if there is a block
//!   *import*), u slot, u epoch, u clock, s revision, s compacted revision, u count of alarms and
//!   for each: u member, byte alarm
//! * **users and roles** (one, or none if there never were any): byte 1 if authentication is on, u
//!   auth revision; u count of roles, by name, and for each: string name, u count, permissions by
//!   key; u count of users, by name, and for each: string name, byte 1 if it has no password,
//!   string bcrypt hash, u count of roles, each a string, in order; u count of tokens, by digest,
//!   and for each: 32 bytes SHA-256, string user
//! * **cluster** (one, or none if it is empty): u count of members with their own peer URLs and for
//!   each: u member, u count, strings; then the downgrade in progress as in command 33, byte 0 for
//!   none. It ends here if no members are listed; otherwise the first count is 0, and there follow:
//!   u count of members, by id, and for each: u member, u count of peer URLs, strings, string name,
//!   u count of client URLs, strings, byte 1 for a learner, and its version as the downgrade, byte
//!   0 if it has not started; u count of removed members, by id, each u; u member that made the
//!   newest claim, 0 for none; the cluster's version as the downgrade, byte 0 for none; and the
//!   cluster's level, u, if it is 2 or more. A member's version holds its level as in command 37.
//!   From level 3 on there follow, for each member: u number of its newest start, u process, byte 1
//!   if it is permanent; and u count of the removals since that level, oldest first, each u member
//! * **import** (one while a live import is unfinished): string source, u id, u session, phase,
//!   users, u count of the pieces of an incomplete revision, each records (see `codec/import.rs`)
//! * **leases** (any): for each lease, by id: s id, s time to live
//! * **records** (any): for each retained version of a key, in revision order: a record
//! * **trailer** (one): u count of records, u count of leases, 4 bytes HashKV, 4 bytes digest of
//!   everything else, both little-endian

pub(crate) mod auth;
pub(crate) mod block;
pub(crate) mod cluster;
pub(crate) mod intake;
pub(crate) mod record;
mod streamed;

use std::iter::Peekable;
use std::sync::Arc;

use block::BlockKind;
use bytes::{BufMut, Bytes};
pub use streamed::{StreamError, StreamedCheckpoint};

use crate::auth::Auth;
use crate::cluster::Cluster;
use crate::codec::{fields, put_signed, put_unsigned};
use crate::digest::Digest;
use crate::ids::{Epoch, LeaseId, ModRevision, Revision, Slot, Timestamp};
use crate::intake::Intake;
use crate::mvcc::{DamagedValue, KvRef, StoredValues, View};
use crate::outcome::{Alarm, Refusal};
use crate::version::Level;

pub(crate) const MAGIC: &[u8; 8] = b"MERIDIAN";
/// Written if the state has nothing that needs a higher format, so that older versions can read it.
const FIRST_FORMAT: u64 = 1;
/// With a block for users and roles, or for the cluster.
const SECOND_FORMAT: u64 = 2;
/// With members in the block for the cluster.
const THIRD_FORMAT: u64 = 3;
/// With a level in the block for the cluster. All members support that level, so they can also read
/// this format.
const FOURTH_FORMAT: u64 = 4;
/// With references to value files. Only the member that wrote it reads it.
pub(crate) const INCREMENTAL_FORMAT: u64 = 5;
/// With a block for an unfinished import, whether or not it refers to value files.
pub(crate) const IMPORT_FORMAT: u64 = 6;
/// A block ends as soon as it has this size.
pub(crate) const BLOCK: usize = 1 << 20;

/// A pinned state, which does not change when the next entries are applied.
#[derive(Clone)]
pub struct Checkpoint {
    pub(crate) slot: Slot,
    pub(crate) epoch: Epoch,
    pub(crate) clock: Timestamp,
    pub(crate) alarms: Vec<Alarm>,
    pub(crate) cluster: Cluster,
    /// Sorted by id. The attached keys follow from `view`.
    pub(crate) leases: Vec<(LeaseId, i64)>,
    pub(crate) view: View,
    /// `None` if there never were any users or roles.
    pub(crate) auth: Option<Arc<Auth>>,
    pub(crate) intake: Option<Arc<Intake>>,
}

impl Checkpoint {
    /// The latest clock of any entry that the state contains.
    #[must_use]
    pub const fn clock(&self) -> Timestamp {
        self.clock
    }

    /// The slot of the newest entry that the state contains.
    #[must_use]
    pub fn slot(&self) -> Slot {
        self.slot
    }

    /// The keys.
    #[must_use]
    pub fn view(&self) -> &View {
        &self.view
    }

    /// The current epoch at that slot.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The active alarms, sorted by member.
    #[must_use]
    pub fn alarms(&self) -> &[Alarm] {
        &self.alarms
    }

    /// Members, leader, version and level.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// All leases and their time to live, sorted by id.
    #[must_use]
    pub fn leases(&self) -> &[(LeaseId, i64)] {
        &self.leases
    }

    /// Users, roles and tokens; `None` if there never were any.
    #[must_use]
    pub fn auth(&self) -> Option<&Auth> {
        self.auth.as_deref()
    }

    /// True if the state is the partial copy of an import that has not finished.
    #[must_use]
    pub const fn is_importing(&self) -> bool {
        self.intake.is_some()
    }

    /// The digest of the state. Reads all records.
    ///
    /// # Errors
    /// The first value that cannot be read.
    pub fn try_digest(&self) -> Result<Digest, DamagedValue> {
        match self.view.hash(Revision(0)) {
            Ok(keys) => Ok(Digest { keys: keys.hash, rest: self.digest_of_rest() }),
            Err(Refusal::Unreadable(at)) => Err(StoredValues::of(&self.view).describe(at)),
            Err(refusal) => unreachable!("the newest revision is readable, but got {refusal:?}"),
        }
    }

    /// As [`Checkpoint::try_digest`], for a state whose values have just been written or verified.
    ///
    /// # Panics
    /// If a value cannot be read.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.try_digest().unwrap_or_else(|damaged| panic!("{damaged}"))
    }

    /// [`Digest::rest`].
    pub(crate) fn digest_of_rest(&self) -> u32 {
        let mut bytes = Vec::with_capacity(64 + self.leases.len() * 8);
        self.encode_head(&mut bytes);
        put_unsigned(&mut bytes, self.leases.len() as u64);
        for (id, ttl) in &self.leases {
            put_signed(&mut bytes, id.0);
            put_signed(&mut bytes, *ttl);
        }

        if let Some(auth) = &self.auth {
            auth::encode(&mut bytes, auth);
        }
        if !self.cluster.is_default() {
            cluster::encode(&mut bytes, &self.cluster);
        }
        if let Some(intake) = &self.intake {
            intake::encode(&mut bytes, intake);
        }
        crc32c::crc32c(&bytes)
    }

    /// Slot, epoch, clock, revisions and alarms.
    fn encode_head(&self, out: &mut impl BufMut) {
        put_unsigned(out, self.slot.0);
        put_unsigned(out, self.epoch.0);
        put_unsigned(out, self.clock.0);
        put_signed(out, self.view.revision().0);
        put_signed(out, self.view.compact_revision().0);
        put_unsigned(out, self.alarms.len() as u64);
        for alarm in &self.alarms {
            put_unsigned(out, alarm.member.0);
            out.put_u8(fields::alarm_number(alarm.alarm));
        }
    }

    /// The encoded blocks of about 1 MiB. Each is encoded when the iterator reaches it. A value
    /// that cannot be read ends them with an error, and the blocks before it must be discarded.
    pub fn try_chunks(&self) -> impl Iterator<Item = Result<Bytes, DamagedValue>> + '_ {
        self.chunks_with(|| self.try_digest())
    }

    /// As [`Checkpoint::try_chunks`], for a state whose values are in memory.
    ///
    /// # Panics
    /// If a value cannot be read.
    pub fn chunks(&self) -> impl Iterator<Item = Bytes> + '_ {
        self.try_chunks().map(|chunk| chunk.unwrap_or_else(|damaged| panic!("{damaged}")))
    }

    /// As [`Checkpoint::try_chunks`], with the result of [`Checkpoint::try_digest`] from another
    /// thread. `digest` is called for the last block.
    pub fn chunks_with<'a>(
        &'a self,
        digest: impl FnOnce() -> Result<Digest, DamagedValue> + 'a,
    ) -> impl Iterator<Item = Result<Bytes, DamagedValue>> + 'a {
        Chunks { checkpoint: self, stage: Stage::Header, digest: Some(Box::new(digest)) }
    }

    /// The lowest format that can hold this state, so that older programs can read as much as
    /// possible.
    pub(crate) fn format(&self) -> u64 {
        if self.intake.is_some() {
            IMPORT_FORMAT
        } else if self.cluster.level() > Level::FIRST {
            FOURTH_FORMAT
        } else if !self.cluster.members().is_empty() {
            THIRD_FORMAT
        } else if self.auth.is_some() || !self.cluster.is_default() {
            SECOND_FORMAT
        } else {
            FIRST_FORMAT
        }
    }

    /// The blocks from the header to the last lease.
    pub(crate) fn blocks_before_records(&self) -> impl Iterator<Item = Bytes> + '_ {
        let mut chunks = Chunks { checkpoint: self, stage: Stage::Header, digest: None };
        std::iter::from_fn(move || chunks.next_before_records())
    }

    pub(crate) fn header(&self, format: u64) -> Bytes {
        let mut out = block::begin(256);
        out.put_slice(MAGIC);
        put_unsigned(&mut out, format);
        self.encode_head(&mut out);
        block::finish(out, BlockKind::Header)
    }

    fn auth_block(&self) -> Option<Bytes> {
        let mut out = block::begin(1024);
        auth::encode(&mut out, self.auth.as_ref()?);
        Some(block::finish(out, BlockKind::Auth))
    }

    fn cluster_block(&self) -> Option<Bytes> {
        let mut out = block::begin(256);
        cluster::encode(&mut out, &self.cluster);
        (!self.cluster.is_default()).then(|| block::finish(out, BlockKind::Cluster))
    }

    fn intake_block(&self) -> Option<Bytes> {
        let mut out = block::begin(256);
        intake::encode(&mut out, self.intake.as_ref()?);
        Some(block::finish(out, BlockKind::Import))
    }

    /// One block of the leases from the index `from` on, and the index of the first that is left.
    fn lease_block(&self, from: usize) -> (Bytes, usize) {
        let mut out = block::begin(BLOCK.min(16 + 20 * (self.leases.len() - from)));
        let mut next = from;
        while next < self.leases.len() && out.len() < BLOCK {
            let (id, ttl) = self.leases[next];
            put_signed(&mut out, id.0);
            put_signed(&mut out, ttl);
            next += 1;
        }
        (block::finish(out, BlockKind::Leases), next)
    }

    pub(crate) fn trailer(&self, records: u64, digest: Digest) -> Bytes {
        let mut out = block::begin(64);
        put_unsigned(&mut out, records);
        put_unsigned(&mut out, self.leases.len() as u64);
        out.put_u32_le(digest.keys);
        out.put_u32_le(digest.rest);
        block::finish(out, BlockKind::Trailer)
    }
}

/// An iterator over the blocks in their order: header, users and roles, cluster, import, leases,
/// records, trailer.
struct Chunks<'a> {
    checkpoint: &'a Checkpoint,
    stage: Stage<'a>,
    digest: Option<Box<dyn FnOnce() -> Result<Digest, DamagedValue> + 'a>>,
}

enum Stage<'a> {
    Header,
    Auth,
    Cluster,
    Import,
    Leases { next: usize },
    Records { rest: Peekable<Box<dyn Iterator<Item = KvRef<'a>> + 'a>>, count: u64 },
    Done,
}

impl Chunks<'_> {
    /// The next block before those of the records.
    fn next_before_records(&mut self) -> Option<Bytes> {
        let checkpoint = self.checkpoint;
        match &mut self.stage {
            Stage::Header => {
                self.stage = Stage::Auth;
                Some(checkpoint.header(checkpoint.format()))
            }
            Stage::Auth => {
                self.stage = Stage::Cluster;
                checkpoint.auth_block().or_else(|| self.next_before_records())
            }
            Stage::Cluster => {
                self.stage = Stage::Import;
                checkpoint.cluster_block().or_else(|| self.next_before_records())
            }
            Stage::Import => {
                self.stage = Stage::Leases { next: 0 };
                checkpoint.intake_block().or_else(|| self.next_before_records())
            }
            Stage::Leases { next } if *next < checkpoint.leases.len() => {
                let block;
                (block, *next) = checkpoint.lease_block(*next);
                Some(block)
            }
            _ => None,
        }
    }
}

impl Iterator for Chunks<'_> {
    type Item = Result<Bytes, DamagedValue>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(block) = self.next_before_records() {
            return Some(Ok(block));
        }
        let checkpoint = self.checkpoint;
        match &mut self.stage {
            Stage::Header | Stage::Auth | Stage::Cluster | Stage::Import => None,
            Stage::Leases { .. } => {
                let rest: Box<dyn Iterator<Item = _>> = Box::new(checkpoint.view.records());
                self.stage = Stage::Records { rest: rest.peekable(), count: 0 };
                self.next()
            }
            Stage::Records { rest, count } => {
                if rest.peek().is_some() {
                    return Some(
                        record_block(rest, count).inspect_err(|_| self.stage = Stage::Done),
                    );
                }

                let count = *count;
                self.stage = Stage::Done;
                let digest =
                    self.digest.take().map_or_else(|| checkpoint.try_digest(), |digest| digest());
                Some(digest.map(|digest| checkpoint.trailer(count, digest)))
            }
            Stage::Done => None,
        }
    }
}

fn record_block<'a>(
    rest: &mut impl Iterator<Item = KvRef<'a>>,
    count: &mut u64,
) -> Result<Bytes, DamagedValue> {
    let mut out = block::begin(BLOCK + BLOCK / 16);
    let mut last = ModRevision::default();
    while out.len() < BLOCK {
        let Some(kv) = rest.next() else { break };
        record::encode(&mut out, &mut last, &kv, &kv.read_value()?);
        *count += 1;
    }
    Ok(block::finish(out, BlockKind::Records))
}
