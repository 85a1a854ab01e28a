//! All that a member can find wrong with itself. `docs/reference/findings.md` has the same list.

use engine::EngineError;

/// Declares [`Check`] from lines of a variant, its name and the state that it stands for.
macro_rules! checks {
    ($($variant:ident $name:literal $state:literal)*) => {
        /// The kind of a finding.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Check {
            $(#[doc = $state] $variant,)*
        }

        impl Check {
            /// All checks.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// The name on which scripts and alerts rely.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// The state in general, with nothing that is particular to one member.
            #[must_use]
            pub const fn state(self) -> &'static str {
                match self {
                    $(Self::$variant => $state,)*
                }
            }
        }
    };
}

checks! {
    // Starting and stopping.
    Starting "starting" "The member is still starting, and requests wait."
    Stopping "stopping" "The member is stopping, and refuses new requests."

    // The journal.
    Database "database" "The journal's database or bucket cannot be used."
    EmptyDatabase "empty-database" "The database answers, but the journal is gone from it."
    LostEntries "lost-entries" "The database lacks entries that the member has applied."
    Read "read" "A linearizable read fails."
    Lag "lag" "A member is slow to catch up with the journal."
    Stalled "stalled" "A write has been waiting for the journal for five seconds or more."
    Latency "latency" "Appends to the journal are slow."
    Durability "durability" "Acknowledged writes are not safely stored."
    SharedCheckpoint "shared-checkpoint"
        "A member with an empty disk could not start from the journal's backend alone."
    JournalFlagOutdated "journal-flag-outdated"
        "The store has moved, and `--journal` still names the journal that it has left."
    NotExamined "not-examined" "The database or bucket was not examined."

    // The members.
    Leader "leader" "The member has no leader, or cannot reach it."
    Unreachable "unreachable" "A member does not answer on its peer URLs."
    Unstarted "unstarted" "A member was added but has never started."
    PeerUrl "peer-url" "The member is listed with peer URLs that do not lead to it."
    Learner "learner" "A member is a learner, which serves only serializable reads."
    Versions "versions" "The members run different versions."
    Level "level" "The level is held back, so requests that need a higher one are refused."
    Downgrade "downgrade"
        "A downgrade is in progress, so members of a newer version are not wanted."

    // Regions.
    OnlyObservers "only-observers" "No member that can lead is running, so writes wait."
    FarLeader "far-leader" "The leader is further from the journal than another member."
    UnnamedRegion "unnamed-region"
        "Far members without a region of their own seem to be in one place."

    // The store.
    Quota "quota" "The quota is nearly used up, or the NOSPACE alarm is raised."
    History "history" "Old revisions take most of the space, because they are not compacted."
    Memory "memory" "The memory limit holds writes back or refuses them."
    Corruption "corruption" "The CORRUPT alarm is raised."
    Import "import" "The store is being imported, and serves no clients yet."
    Damage "damage" "Values are damaged on disk, or have been."
    Fetching "fetching" "A new member lacks some value files, so it is not yet a full copy."
    PrefixGrowth "prefix-growth" "The keys under a prefix keep growing."
    LongRevisions "long-revisions" "Revisions have more than 14 digits, which clients in Lua round."

    // The machine.
    Writes "writes"
        "Writes are refused for lack of disk space, file descriptors or room in the journal."
    Disk "disk" "The data directory cannot be used."
    DiskSpace "disk-space" "The disk of the data directory is nearly full."
    Checkpoint "checkpoint" "The last checkpoint could not be written, so the journal grows."
    OpenFiles "open-files" "Most of the file descriptors or connections are in use."
    Certificate "certificate" "A certificate of the member cannot be used, or expires soon."
    Audit "audit" "The audit log cannot be written."

    // Clients.
    Overload "overload" "Requests were refused, because too many were waiting."
    Logins "logins"
        "Logins were refused, because too many were waiting or too many tokens are in use."
    Snapshots "snapshots" "A snapshot was refused, because too many were in progress."
    SlowReader "slow-reader" "A response was ended, because its client read it too slowly."
    RequestMemory "request-memory"
        "A request was refused, because it needs more memory than the limit leaves."
    SlowWatchers "slow-watchers" "Watchers are behind."
    ClientCertificate "client-certificate" "The certificate of a connected client expires soon."
    LeaseLeak "lease-leak" "A client holds ever more leases."
    WatchLeak "watch-leak" "A client holds ever more watches."

    // Backups and encryption.
    Backup "backup" "No continuous backup is configured."
    ArchiveLag "archive-lag"
        "The archive is behind, so new writes have no backup and the journal is not trimmed."
    ArchiveProof "archive-proof" "The backup could not be restored as a test."
    ArchiveForked "archive-forked" "Another store has written a timeline of its own to the archive."
    Encryption "encryption" "The KMS, the key file or the key rotation is failing."
    Rotation "rotation" "A key rotation is in progress, or makes no progress."

    // PostgreSQL.
    MissingStandby "missing-standby" "Writes wait for a synchronous standby."
    AsynchronousStandby "asynchronous-standby"
        "Commits wait for no standby, so a failover can lose writes."
    SingleCopy "single-copy" "The database keeps its data on one machine, or in one region."
    StandbyOptional "standby-optional" "Writes go on if synchronous replication is turned off."
    Pooler "pooler" "A pooler in transaction or statement mode is in the way."
    UniqueIndex "unique-index" "A table has no unique index on its key."
    Privileges "privileges" "The role lacks privileges that members need."
    ReadCost "read-cost" "The role cannot see the standbys, so reads use up transaction ids."
    Connections "connections" "The database has too few connections left for a member to start."
    ConnectionLimit "connection-limit" "No limit keeps the members from taking all connections."
    DatabaseTls "database-tls" "The database's certificate is not checked."
    LoggedValues "logged-values" "The database writes keys and values to its log."
    Vacuum "vacuum" "Vacuum is off or held back, so the journal's table grows."
    Wraparound "wraparound" "The database is running out of transaction ids."
    TornPages "torn-pages" "The database does not protect itself from torn pages."

    // Azure Cosmos DB.
    Throttling "throttling" "Cosmos DB throttles the member's requests."
    BoundedStaleness "bounded-staleness" "A forced failover of the account can lose writes."
    Indexing "indexing" "The container's indexing policy is wrong or wasteful."
    Autoscale "autoscale" "Autoscale costs more than manual throughput under a steady load."
    MetadataAddress "metadata-address" "The Azure SDK contacts the metadata address without need."
}

impl Check {
    /// The check with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|check| check.name() == name)
    }

    /// The checks that can name the cause of an error. The match has no default, so that the engine
    /// cannot get a new way to refuse requests without a finding for it.
    pub(super) const fn causes_of(error: &EngineError) -> &'static [Self] {
        match error {
            EngineError::Stopped => &[Self::Stopping],
            EngineError::TooManyRequests => &[Self::Overload, Self::Memory],
            EngineError::Timeout => &[Self::Stalled, Self::Leader, Self::OnlyObservers],
            EngineError::NoSpace => &[Self::Writes, Self::Memory],
            EngineError::HeldBack(_) => &[Self::Level],
            EngineError::Damaged(_) => &[Self::Damage],
            EngineError::Unavailable(_) => {
                &[Self::LostEntries, Self::Stopping, Self::Leader, Self::OnlyObservers]
            }
        }
    }
}

impl AsRef<str> for Check {
    fn as_ref(&self) -> &str {
        self.name()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_check_with_its_state_and_a_remedy() {
        let page = include_str!("../../../docs/reference/findings.md");
        let (_, tables) = page.split_once("\n## Findings of a member\n").unwrap();
        let tables = tables.split("\n## ").next().unwrap();

        let rows = tables.lines().filter_map(|line| line.strip_prefix("| `"));
        let listed: Vec<_> = rows
            .map(|row| {
                let (name, rest) = row.split_once("` | ").unwrap();
                let (state, remedy) = rest.split_once(" | ").unwrap();
                assert!(remedy.ends_with(". |"), "{name} needs a remedy");
                (name, state)
            })
            .collect();
        let all: Vec<_> = Check::ALL.iter().map(|check| (check.name(), check.state())).collect();
        assert_eq!(listed, all);
    }
}
