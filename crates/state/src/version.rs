//! The cluster version that clients see, and the level of the formats.

use std::fmt;

/// An etcd cluster version, such as 3.7.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterVersion {
    /// The 3 of 3.7.
    pub major: u64,
    /// The 7 of 3.7.
    pub minor: u64,
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.0", self.major, self.minor)
    }
}

/// A number for a set of commands, fields and checkpoint formats. A program that supports a level
/// supports all lower ones. `docs/internals/adr/0007-levels.md` lists the levels and says when a
/// cluster moves to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(pub u32);

impl Level {
    /// The level of programs that were released before levels existed.
    pub const FIRST: Self = Self(1);
    /// From this level on, a timeline can begin.
    pub const TIMELINES: Self = Self(3);
    /// A member of this level shows its peers that it uses their journal, and asks the same of
    /// them. A cluster of this level therefore admits no process that does not.
    pub const INTRODUCTIONS: Self = Self(6);
    /// From this level on, entries and archive objects may be compressed, and checkpoints in the
    /// backend and the archive are packed.
    pub const COMPRESSION: Self = Self(7);
    /// From this level on, a leader renews a lease in memory only if the journal names it in the
    /// same epoch, and hosts run warm followers and tell each other which backends they reach.
    pub const FAILOVER: Self = Self(8);
    /// From this level on, every member heeds the heads of a journal in Azure Cosmos DB.
    pub const HEADS: Self = Self(8);
    /// From this level on, a server keeps its files below `member` in its data directory.
    pub const NESTED_FILES: Self = Self(8);
    /// The highest level that this program supports.
    pub const NEWEST: Self = Self(8);
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
