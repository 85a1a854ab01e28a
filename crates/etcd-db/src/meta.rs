//! The `meta` bucket: Raft index and term, compaction revisions, voters and storage version.

use state::{ClusterVersion, Epoch, Revision, Slot};

use super::key::{decode_main, encode_main};
use super::{Malformed, Member, Pair, number};

pub(crate) const CONF_STATE: &[u8] = b"confState";
pub(crate) const CONSISTENT_INDEX: &[u8] = b"consistent_index";
pub(crate) const FINISHED_COMPACTION: &[u8] = b"finishedCompactRev";
pub(crate) const SCHEDULED_COMPACTION: &[u8] = b"scheduledCompactRev";
/// The key of the schema's version.
pub const VERSION: &[u8] = b"storageVersion";
pub(crate) const TERM: &[u8] = b"term";

/// The place of a store in its log, and the state of its compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// etcd's consistent index.
    pub slot: Slot,
    /// etcd's Raft term.
    pub epoch: Epoch,
    /// The revision of the last finished compaction.
    pub compacted: Revision,
    /// The revision of the last requested compaction.
    pub scheduled: Revision,
}

/// The values of missing entries, which older versions of etcd do not write.
impl Default for Meta {
    fn default() -> Self {
        Self {
            slot: Slot(0),
            epoch: Epoch(0),
            compacted: Revision::NEVER_COMPACTED,
            scheduled: Revision::NEVER_COMPACTED,
        }
    }
}

impl Meta {
    /// The epoch in which a restored store begins. etcd before 3.5 stores no term, but epoch 0 has
    /// to stay the sign of a journal that begins with the empty state.
    pub fn restored_epoch(&self) -> Epoch {
        self.epoch.max(Epoch(1))
    }

    /// Returns all entries in key order, including `confState` and `storageVersion`.
    pub(crate) fn encode(&self, members: &[Member], version: ClusterVersion) -> Vec<Pair> {
        let voters = conf_state(members);
        let index = self.slot.0.to_be_bytes().to_vec();
        let mut pairs =
            vec![(CONF_STATE.to_vec(), voters.into_bytes()), (CONSISTENT_INDEX.to_vec(), index)];
        let compactions =
            [(FINISHED_COMPACTION, self.compacted), (SCHEDULED_COMPACTION, self.scheduled)];
        for (name, revision) in compactions.into_iter().filter(|(_, at)| *at > Revision(0)) {
            pairs.push((name.to_vec(), encode_main(revision)));
        }
        pairs.push((VERSION.to_vec(), version.to_string().into_bytes()));
        pairs.push((TERM.to_vec(), self.epoch.0.to_be_bytes().to_vec()));
        pairs
    }

    /// Decodes one entry into `self`.
    pub fn decode(&mut self, key: &[u8], value: &[u8]) -> Result<(), Malformed> {
        let revision = |error| decode_main(value).ok_or(Malformed(error));
        match key {
            CONSISTENT_INDEX => {
                self.slot = Slot(number(value, "its consistent index is not a number")?);
            }
            TERM => self.epoch = Epoch(number(value, "its term is not a number")?),
            FINISHED_COMPACTION => self.compacted = revision("its compacted revision is invalid")?,
            SCHEDULED_COMPACTION => self.scheduled = revision("its scheduled revision is invalid")?,
            _ => {}
        }
        Ok(())
    }
}

/// Encodes voters and learners as Go's JSON of Raft's `ConfState`.
fn conf_state(members: &[Member]) -> String {
    let ids = |learner| {
        let ids = members.iter().filter(|member| member.learner == learner);
        ids.map(|member| member.id.to_string()).collect::<Vec<_>>().join(",")
    };
    let voters = ids(false);
    let learners = ids(true);
    let learners =
        if learners.is_empty() { learners } else { format!(",\"learners\":[{learners}]") };
    format!("{{\"voters\":[{voters}]{learners},\"auto_leave\":false}}")
}

/// Parses `storageVersion`. A part that is not a number becomes 0.
pub fn decode_version(value: &[u8]) -> ClusterVersion {
    let text = String::from_utf8_lossy(value);
    let mut parts = text.split('.').map_while(|part| part.parse().ok());
    let mut next = || parts.next().unwrap_or(0);
    ClusterVersion { major: next(), minor: next() }
}
