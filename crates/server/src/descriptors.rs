//! Shares the process's file descriptors between connections and files, so that neither can take
//! what the other needs.

use observe::process;

/// The descriptors that connections never get, as in etcd. They are for the journal, checkpoints,
/// listeners, outgoing connections and [`MIN_VALUE_FILES`].
const RESERVED: u64 = 150;
const MIN_VALUE_FILES: u64 = 48;
/// Bounds of the connection limit. The maximum applies if the descriptor limit is unknown.
const MIN_CONNECTIONS: u64 = 16;
const MAX_CONNECTIONS: u64 = 1 << 20;

/// How many of each may be open at a time.
#[derive(Debug, PartialEq, Eq)]
struct Shares {
    connections: u64,
    value_files: u64,
}

impl Shares {
    fn of(limit: u64) -> Self {
        let value_files = (limit / 64).max(MIN_VALUE_FILES);
        let connections = limit.saturating_sub(RESERVED + value_files - MIN_VALUE_FILES);
        Self { connections: connections.clamp(MIN_CONNECTIONS, MAX_CONNECTIONS), value_files }
    }

    fn of_process() -> Self {
        Self::of(process::descriptor_limit().unwrap_or(u64::MAX))
    }
}

/// How many connections the listeners accept at a time.
#[must_use]
pub fn connection_limit() -> usize {
    usize::try_from(Shares::of_process().connections).unwrap_or(usize::MAX)
}

/// Holds the value files to their share. Call again after the process's limit has changed.
pub fn limit_value_files() {
    let share = Shares::of_process().value_files;
    storage::limit_open_value_files(usize::try_from(share).unwrap_or(usize::MAX));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_and_value_files_leave_a_hundred_descriptors() {
        assert_eq!(Shares::of(1024), Shares { connections: 874, value_files: 48 });
        assert_eq!(Shares::of(65_536), Shares { connections: 64_410, value_files: 1024 });
        for limit in [166, 400, 3072, 3200, 1 << 20, 1 << 30] {
            let Shares { connections, value_files } = Shares::of(limit);
            assert!(connections + value_files + 100 <= limit, "{limit}");
        }
    }
}
