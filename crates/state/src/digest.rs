//! The checksum by which members compare their states.

use std::fmt;

/// A checksum over everything in a state that a client or member can observe. Two members at the
/// same slot must have the same. Records that compaction has yet to remove do not count,
/// because each member removes them at its own pace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest {
    /// etcd's HashKV at the newest revision.
    pub keys: u32,
    /// Everything else: slot, epoch, clock, revisions, alarms, leases, users, cluster.
    pub rest: u32,
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}{:08x}", self.keys, self.rest)
    }
}
