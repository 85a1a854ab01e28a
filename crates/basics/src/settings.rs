//! Values of settings that one crate reads and another obeys or reports.

/// The lowest useful `--memory-limit`, in bytes.
pub const MIN_MEMORY_LIMIT: u64 = 64 << 20;
/// The part of a memory limit that is left to the program itself.
pub const PROGRAM_MEMORY: u64 = 32 << 20;

/// What a process without a data directory does if the cluster has none of its initial members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Listing {
    /// It joins: the operator has not described a cluster.
    #[default]
    Open,
    /// It joins with a warning.
    Advisory,
    /// It is refused, because it was meant for another cluster.
    Binding,
}

/// The treatment of audited requests while the output is full or too slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    /// Delay them. Every response also waits until its record is written.
    Wait,
    /// Serve them, and count the records that do not fit in the queue.
    Drop,
    /// Reject them without executing them.
    Refuse,
}
