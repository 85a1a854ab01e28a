//! The records of etcd's log: Raft entries, Raft state and metadata.

use etcd_db::protobuf::{Fields, Malformed};

/// A record as it is framed. The checksum runs over the data of all records before it, too.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Record<'a> {
    pub(super) kind: u64,
    pub(super) checksum: u32,
    pub(super) data: &'a [u8],
}

/// The kinds of records.
pub(super) const METADATA: u64 = 1;
pub(super) const ENTRY: u64 = 2;
pub(super) const STATE: u64 = 3;
pub(super) const CHECKSUM: u64 = 4;
pub(super) const SNAPSHOT: u64 = 5;

impl<'a> Record<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut record = Self::default();
        for field in Fields::of(bytes) {
            match field? {
                (1, value) => record.kind = value.number(),
                (2, value) => record.checksum = value.number() as u32,
                (3, value) => record.data = value.bytes(),
                _ => {}
            }
        }
        Ok(record)
    }
}

/// The payload of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposal<'a> {
    /// A request, as etcd writes it for itself; empty when a leader was elected.
    Request(&'a [u8]),
    /// A voter comes or goes, or nothing about voters changes.
    Membership(Option<VoterChange>),
}

/// The effect of a membership change on the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterChange {
    /// The member votes from now on.
    Joins(u64),
    /// The member no longer does.
    Leaves(u64),
}

/// One entry of the raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// Its Raft index.
    pub index: u64,
    /// The term of the leader that made it.
    pub term: u64,
    /// Its payload.
    pub proposal: Proposal<'a>,
}

impl<'a> Entry<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut kind = 0;
        let mut index = 0;
        let mut term = 0;
        let mut data = &[][..];
        for field in Fields::of(bytes) {
            match field? {
                (1, value) => kind = value.number(),
                (2, value) => term = value.number(),
                (3, value) => index = value.number(),
                (4, value) => data = value.bytes(),
                _ => {}
            }
        }

        // The numbers of `raftpb.EntryType`: a normal entry, and a change of the configuration.
        let proposal = match kind {
            0 => Proposal::Request(data),
            1 => Proposal::Membership(voter_change(data)?),
            _ => return Err(Malformed),
        };
        Ok(Self { index, term, proposal })
    }
}

/// Decodes a `raftpb.ConfChange`. Adding a learner or updating a member changes no voter.
fn voter_change(bytes: &[u8]) -> Result<Option<VoterChange>, Malformed> {
    let mut kind = 0;
    let mut member = 0;
    for field in Fields::of(bytes) {
        match field? {
            (2, value) => kind = value.number(),
            (3, value) => member = value.number(),
            _ => {}
        }
    }
    Ok(match kind {
        0 => Some(VoterChange::Joins(member)),
        1 => Some(VoterChange::Leaves(member)),
        _ => None,
    })
}

/// The member and cluster that a log belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    /// The member.
    pub member: u64,
    /// Its cluster.
    pub cluster: u64,
}

impl Owner {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let [_, member, cluster, _] = numbers(bytes)?;
        Ok(Self { member, cluster })
    }
}

/// What Raft must not forget. The last one in a log counts.
pub(super) struct HardState {
    pub(super) term: u64,
    pub(super) committed: u64,
}

impl HardState {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let [_, term, _vote, committed] = numbers(bytes)?;
        Ok(Self { term, committed })
    }
}

/// The index in a snapshot record.
pub(super) fn snapshot(bytes: &[u8]) -> Result<u64, Malformed> {
    let [_, index, ..] = numbers(bytes)?;
    Ok(index)
}

/// The fields 1 to 3, where they are numbers.
fn numbers(bytes: &[u8]) -> Result<[u64; 4], Malformed> {
    let mut numbers = [0; 4];
    for field in Fields::of(bytes) {
        let (number, value) = field?;
        if let Some(element) = usize::try_from(number).ok().and_then(|at| numbers.get_mut(at)) {
            *element = value.number();
        }
    }
    Ok(numbers)
}
