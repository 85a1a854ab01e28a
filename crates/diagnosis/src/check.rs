//! All that can be found wrong with a member or a service. The tables of
//! `docs/reference/findings.md` are generated from this list by
//! `UPDATE=1 cargo test -p admin findings_md`.

use engine::EngineError;
use wire::doctor::Finding;

/// A check as `docs/reference/findings.md` lists it.
#[derive(Clone, Copy, Debug)]
pub struct ReferenceRow {
    /// The heading above its table.
    pub section: &'static str,
    /// The name on which scripts and alerts rely.
    pub name: &'static str,
    /// The state in general.
    pub state: &'static str,
    /// What to do in general, in Markdown. A finding has its own remedy for the case at hand.
    pub remedy: &'static str,
}

/// Declares [`Check`]. Below the heading of its table in the manual, each has a variant, its name,
/// the state that it stands for, and the manual's remedy.
macro_rules! checks {
    ($([$section:literal] $($variant:ident $name:literal $state:literal $remedy:literal)*)*) => {
        /// The kind of a finding.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Check {
            $($(#[doc = $state] $variant,)*)*
        }

        impl Check {
            /// All checks.
            pub const ALL: &[Self] = &[$($(Self::$variant,)*)*];

            /// All checks, as the manual lists them.
            pub const REFERENCE: &[ReferenceRow] = &[$($(
                ReferenceRow { section: $section, name: $name, state: $state, remedy: $remedy },
            )*)*];

            /// The name on which scripts and alerts rely.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)*)*
                }
            }

            /// The state in general, with nothing that is particular to one member.
            #[must_use]
            pub const fn state(self) -> &'static str {
                match self {
                    $($(Self::$variant => $state,)*)*
                }
            }
        }
    };
}

checks! {
    ["Starting and stopping"]
    Starting "starting"
        "The member is still starting, and requests wait."
        "`/readyz` names the step that it is at. Let it finish, or provide what it waits for."
    Stopping "stopping"
        "The member is stopping, and refuses new requests."
        "Use another member. The last line of its log gives the reason."

    ["The journal"]
    Database "database"
        "The journal's database or bucket cannot be used."
        "Fix what the error names, and [leave the members \
         running](../operate/recover.md#the-database-is-unavailable). A member that has missed a \
         move needs the new `--journal`."
    EmptyDatabase "empty-database"
        "The database answers, but the journal is gone from it."
        "Keep the members running, and [fill the database from \
         one](../operate/recover.md#in-a-cluster) with `meridian recover`."
    LostEntries "lost-entries"
        "The database lacks entries that the member has applied."
        "Run [`meridian recover`](../operate/recover.md#the-database-lost-entries) with the \
         member's flags."
    PossibleLoss "possible-loss"
        "The leader has begun a timeline by itself, because the database may have lost \
         acknowledged writes. This is a warning for an hour, and then a notice until 24 hours have \
         passed."
        "Use `--cluster`, so that you also ask the member that was the leader at the time. The \
         finding gives a `rollback --dry-run` command, which shows the writes that could be \
         recovered. The finding disappears early if that member or its host restarts."
    Read "read"
        "A linearizable read fails."
        "Check the journal's storage and the member's log."
    Lag "lag"
        "A member is slow to catch up with the journal."
        "Check its processor load, and its network to the database and the leader."
    Stalled "stalled"
        "A write has been waiting for the journal for five seconds or more."
        "Check the disk or the database that holds the journal."
    Latency "latency"
        "Appends to the journal are slow."
        "Use a faster disk, or run the members closer to the database."
    Durability "durability"
        "Acknowledged writes are not safely stored."
        "Remove `--unsafe-no-fsync`, or correct the database's setting."
    SharedCheckpoint "shared-checkpoint"
        "A member with an empty disk could not start from the journal's backend alone, or a host \
         has not finished checking that since its start."
        "Keep the data directories and the archive's folder. The leader stores a checkpoint by \
         itself, as [after an upgrade](releases.md#checkpoints-in-the-archives-folder)."
    JournalFlagOutdated "journal-flag-outdated"
        "The store has moved, and `--journal` still names the journal that it has left."
        "Give the member or host the `--journal` that `meridian move` was given, and restart it."
    MayCreateStore "may-create-store"
        "The member or host has no archive and is still permitted to create a store. If it started \
         with an empty directory and an emptied or mistyped database, it would create an empty \
         store."
        "Add [`--initial-cluster-state existing`](../deploy/cluster.md#what-a-start-checks)."
    NotExamined "not-examined"
        "The database or bucket was not examined."
        "Ask again, or start the member."

    ["The members"]
    Leader "leader"
        "The member has no leader, or cannot reach it."
        "Wait for the election, start the leader, or correct its peer URL."
    Unreachable "unreachable"
        "A member does not answer on its peer URLs."
        "Start or restart it, or [remove it](../operate/recover.md#a-machine-is-lost)."
    Unstarted "unstarted"
        "A member was added but has never started."
        "Start it, or remove it."
    PeerUrl "peer-url"
        "The member is listed with peer URLs that do not lead to it."
        "Run `etcdctl member update` with the right ones."
    Learner "learner"
        "A member is a learner, which serves only serializable reads."
        "Run `etcdctl member promote`."
    Versions "versions"
        "The members run different versions."
        "Finish the upgrade."
    Level "level"
        "The level is held back, so requests that need a higher one are refused."
        "Finish the [upgrade](../operate/upgrade.md), and restart without `--hold-level`."
    Downgrade "downgrade"
        "A downgrade is in progress, so members of a newer version are not wanted."
        "Finish it, or run `etcdctl downgrade cancel`."

    ["Regions"]
    OnlyObservers "only-observers"
        "No member that can lead is running, so writes wait."
        "Start a member without `--observer`."
    FarLeader "far-leader"
        "The leader is further from the journal than another member."
        "If that member is an observer, restart it without `--observer`. Otherwise see why it has \
         not caught up."
    UnnamedRegion "unnamed-region"
        "Several members far from the leader seem to be close to one another, but have no \
         `--region`, or the same one as the leader."
        "Give them the same `--region`."

    ["The store"]
    Quota "quota"
        "The quota is nearly used up, or the NOSPACE alarm is raised."
        "[Make room](../operate/incidents.md#the-store-is-full), or raise `--quota-backend-bytes`."
    History "history"
        "Old revisions take most of the space, because they are not compacted."
        "Set `--auto-compaction-retention`, or run `etcdctl compact`."
    Memory "memory"
        "The memory limit holds writes back or refuses them."
        "Raise `--memory-limit`, or delete keys and compact."
    Corruption "corruption"
        "The CORRUPT alarm is raised."
        "Stop the member that it names, and run `meridian check`."
    ClientAlarm "client-alarm"
        "A client of an account has raised the CORRUPT alarm, or the alarm came with a snapshot."
        "Run `etcdctl alarm disarm` in the account."
    Import "import"
        "The store is being imported, and serves no clients yet."
        "End the [import](../operate/migrate.md#import-a-running-etcd) with its cut-over."
    Damage "damage"
        "Values are damaged on disk, or have been."
        "[Repair them](../operate/incidents.md#a-value-is-damaged) from another member or a backup."
    Fetching "fetching"
        "A new member lacks some value files, so it is not yet a full copy."
        "Keep the other members' data until it [has them](../deploy/cluster.md#shared-checkpoints)."
    PrefixGrowth "prefix-growth"
        "The keys under a prefix keep growing."
        "See what is written there."
    LongRevisions "long-revisions"
        "Revisions have more than 14 digits, so clients written in Lua round them."
        "Nothing, unless you have such a client, for example APISIX. Then copy its keys into a new \
         store with `etcdctl make-mirror`."

    ["The machine"]
    Writes "writes"
        "Writes are refused for lack of disk space, file descriptors or room in the journal."
        "[Make room](../operate/incidents.md#the-store-is-full), or raise the limit of open files."
    Disk "disk"
        "The data directory cannot be used."
        "Check its permissions, its mount and the disk."
    DataLayout "data-layout"
        "A single server's store is not in `DATA/member`, so a copy of that folder is no backup."
        "Copy the whole data directory, or let a start \
         [move the files](releases.md#the-layout-of-the-data-directory)."
    DiskSpace "disk-space"
        "The disk of the data directory is nearly full."
        "Free space, or enlarge the volume."
    Checkpoint "checkpoint"
        "The last checkpoint could not be written, so the journal grows."
        "Fix what the error names. The member tries again by itself."
    OpenFiles "open-files"
        "Most of the file descriptors or connections are in use."
        "Find the client that holds them, or raise `LimitNOFILE`."
    Certificate "certificate"
        "A certificate of the member or of a backend cannot be used, or expires soon."
        "[Replace the file](../operate/incidents.md#a-certificate-has-expired)."
    Audit "audit"
        "The audit log cannot be written."
        "Fix [its output](../deploy/security.md#audit-log)."

    ["Clients"]
    Overload "overload"
        "Requests were refused, because too many were waiting."
        "Send fewer or smaller requests at a time, or use faster storage."
    Logins "logins"
        "Logins were refused, because too many were waiting or too many tokens are in use."
        "Make the client log in once and keep its token."
    Snapshots "snapshots"
        "A snapshot was refused, because too many were in progress."
        "Take fewer snapshots at a time."
    SlowReader "slow-reader"
        "A response was ended, because its client read it too slowly."
        "Make the client read faster or in pages, or raise `--memory-limit`."
    RequestMemory "request-memory"
        "A request was refused, because it needs more memory than the limit leaves."
        "Split it, or raise `--memory-limit`."
    SlowWatchers "slow-watchers"
        "Watchers are behind."
        "Nothing, unless it lasts. Then make their clients read faster."
    ClientCertificate "client-certificate"
        "The certificate of a client expires soon."
        "Renew it, and have the client connect again."
    LeaseLeak "lease-leak"
        "A client holds ever more leases."
        "Make it reuse or revoke them."
    WatchLeak "watch-leak"
        "A client holds ever more watches."
        "Make it cancel those that it does not need."

    ["Backups and encryption"]
    Backup "backup"
        "No continuous backup is configured."
        "Set [`--archive`](../operate/backup.md#turn-the-archive-on), or schedule snapshots. A \
         host also reports this of accounts whose backup is missing or outdated, and [backs them \
         up by itself](../service/hosts.md#change-the-archive-or-the-key)."
    ArchivePlace "archive-place"
        "The archive is inside the data directory, and would be lost with it."
        "Move its folder to another volume, and change `--archive`."
    ArchiveLag "archive-lag"
        "The archive is behind, so new writes have no backup and the journal is not trimmed."
        "[Fix the archive](../operate/incidents.md#the-archive-is-failing). The member catches up \
         by itself."
    ArchiveProof "archive-proof"
        "The backup could not be restored as a test."
        "If the archive was unavailable, wait for the next attempt. Otherwise run `meridian backup \
         verify`."
    ArchiveForked "archive-forked"
        "Another store has written a timeline of its own to the archive."
        "Stop the store that you do not want to keep, and [abandon its \
         timeline](../operate/incidents.md#the-archive-has-forked)."
    Encryption "encryption"
        "The KMS, the key file or the key rotation is failing."
        "Keep the members running, and [bring the KMS or the key \
         back](../operate/incidents.md#an-encryption-key-is-missing)."
    Rotation "rotation"
        "A key rotation is in progress, or makes no progress."
        "Keep all keys, and give all members the same `--encryption-config`."

    ["PostgreSQL"]
    MissingStandby "missing-standby"
        "Writes wait for a synchronous standby."
        "Start the standby."
    AsynchronousStandby "asynchronous-standby"
        "Commits wait for no standby, so a failover can lose writes."
        "Set `synchronous_standby_names`."
    SingleCopy "single-copy"
        "The database keeps its data on one machine, or in one region."
        "Add standbys or regions."
    StandbyOptional "standby-optional"
        "Writes go on if synchronous replication is turned off."
        "Add `durability=standby` to `--journal`."
    Pooler "pooler"
        "The connection goes through a pooler in transaction or statement mode."
        "Connect to the server itself, or use session mode."
    UniqueIndex "unique-index"
        "A table has no unique index on its key."
        "Create the primary key of [tables.sql](../../deploy/postgres/tables.sql)."
    Privileges "privileges"
        "The role lacks privileges that members need."
        "Run the `GRANT` that the finding gives."
    ReadCost "read-cost"
        "The role cannot see the standbys, so reads use up transaction ids."
        "Grant it `pg_read_all_stats`."
    Connections "connections"
        "The database has too few connections left for a member to start."
        "Raise `max_connections` or the role's `CONNECTION LIMIT`."
    ConnectionLimit "connection-limit"
        "No limit keeps the members from taking all connections."
        "Give the role a `CONNECTION LIMIT`."
    DatabaseTls "database-tls"
        "The database's certificate is not checked."
        "Add `sslmode=verify-full` and `sslrootcert` to `--journal`."
    LoggedValues "logged-values"
        "The database writes keys and values to its log."
        "Run the `ALTER ROLE` that the finding gives."
    Vacuum "vacuum"
        "Vacuum is off or held back, so the journal's table grows."
        "Turn autovacuum on, or end the old transaction."
    Wraparound "wraparound"
        "The database is running out of transaction ids."
        "End old transactions, and run `vacuumdb --all`."
    TornPages "torn-pages"
        "The database does not protect itself from torn pages."
        "Turn `full_page_writes` on."

    ["Azure Cosmos DB"]
    Throttling "throttling"
        "Cosmos DB throttles the member's requests."
        "Buy more [throughput](backends.md#throughput-and-cost)."
    BoundedStaleness "bounded-staleness"
        "A forced failover of the account can lose writes."
        "Set its consistency to Strong."
    Indexing "indexing"
        "The container's indexing policy is wrong or wasteful."
        "Set the policy that the finding gives."
    Autoscale "autoscale"
        "Autoscale costs more than manual throughput under a steady load."
        "Migrate to manual throughput."
    MetadataAddress "metadata-address"
        "The Azure SDK contacts the metadata address without need."
        "Set `COSMOS_DISABLE_IMDS=1`."

    ["Hosts"]
    HostSilent "host-silent"
        "A host that counts as running does not answer."
        "Start or restart it, and check the network to its peer URL."
    HostDown "host-down"
        "A host has stopped or cannot serve, and the others have its accounts."
        "Fix its connection to the database or its disk, if the finding names one. Otherwise start \
         it, or run `meridian host forget` if it is gone for good. A host that has missed a move \
         needs the new `--journal`."
    HostSuspected "host-suspected"
        "A host answers, but another cannot reach it."
        "Check its processor load, and the network between the hosts."
    HostDrained "host-drained"
        "A host is drained, so it gets no accounts as long as another host can take them."
        "Wait while the finding names accounts that it still runs. Then stop it, or run `meridian \
         host undrain`."
    HostMemory "host-memory"
        "The accounts of a host have claimed most of its memory."
        "Add a host, or raise `--memory-limit`."
    FailoverMemory "failover-memory"
        "The other hosts would have no room for all accounts of a host that is lost."
        "Add a host, or raise `--memory-limit`."
    UnreservedMemory "unreserved-memory"
        "A host has no room to reserve the `memory` that an account declares."
        "Lower it, add a host, or raise `--memory-limit`."
    HostVersions "host-versions"
        "The hosts run different versions."
        "Finish the upgrade."
    HostKeys "host-keys"
        "Only some of the hosts have an encryption key."
        "Start every host with the same `--encryption-config`."
    HostArchives "host-archives"
        "The hosts do not write to the same archive."
        "Start every host with the same `--archive`."
    BackendOutage "backend-outage"
        "One of several backends does not answer a host, is empty, or has gone back to an earlier \
         state, so its accounts wait."
        "Start the database, or fix what the error names. The accounts go on by themselves. If \
         its data is gone for good, restart the hosts, [adopt an empty \
         database](../service/backends.md#when-a-backend-fails), and run `meridian recover --admin \
         URL`."
    MoveHeldUp "move-held-up"
        "A host cannot take an account or the catalogue to another backend."
        "Fix what the finding names. The host tries again by itself."

    ["The catalogue"]
    OldCatalogue "old-catalogue"
        "The diagnosis rests on a catalogue that may be out of date."
        "Fix the other findings, and ask again."
    UnreadableRecord "unreadable-record"
        "A record of the catalogue cannot be read."
        "Upgrade the host if a newer release has written the record."
    OldKey "old-key"
        "The service has an encryption key that it does not use for new data."
        "Keep it while the finding says that it is needed. Once it may be destroyed, remove it \
         from `--encryption-config` on every host."

    ["Accounts"]
    NoHost "no-host"
        "No host is up in the regions of an account."
        "Bring back a host in one of those regions, start a new one there with `--region`, or \
         change the account's `regions`."
    EmptyRegion "empty-region"
        "One of the regions of an account has no host for it."
        "Start or undrain a host with that `--region`, or remove the region from `regions`."
    NoLeadingHost "no-leading-host"
        "All hosts of an account are observers, so it cannot write."
        "Start a host without `--observer` in one of its regions, or add the region of such a host."
    FarFromJournal "far-from-journal"
        "An account runs only far from the journal."
        "Add the region of the database to its `regions`, if it may run there."
    FewCopies "few-copies"
        "An account has fewer copies than it declares."
        "Start or undrain a host, or lower `copies`."
    AccountFailed "account-failed"
        "An account has stopped, could not be loaded, or has no store."
        "If its journal is lost or damaged, run [`meridian account restore \
         NAME`](../service/accounts.md#restore-an-account). Otherwise fix what the reason names; \
         the host tries again when a client connects."
    LostWritesKept "lost-writes-kept"
        "The database has lost writes of an account that a host still has, so the account would \
         fail if that host loaded it."
        "[Restore the account, or give those writes \
         up](recovery.md#when-hosts-find-writes-missing)."
    AccountWaiting "account-waiting"
        "An account fits on no host, or is suspected of having crashed hosts."
        "Add a host or raise `--memory-limit`, or read the logs of the hosts that have crashed. \
         The hosts load the account by themselves once they can."
    ClientMemory "client-memory"
        "The connections and streams of an account fill their budget."
        "Find the client that leaks them, or raise [`memory`](hosts.md#memory)."
    ErasureStuck "erasure-stuck"
        "The erasure of an account fails, or is slow."
        "Fix what the reason names, such as an archive that is unavailable. The host goes on by \
         itself."
    Interrupted "interrupted"
        "A restore, a branch or a rollback of some keys was interrupted."
        "Run the command that the finding gives."
    UpkeepFailed "upkeep-failed"
        "An account could not be backed up, tested or encrypted."
        "Fix what the reason names. The host tries again within an hour."
    JobOverdue "job-overdue"
        "A host is [late](hosts.md#jobs) with a job: comparing an account's archive with its \
         journal, expiring backups, or a step towards erasing an account."
        "Check that it reaches its archive and its backends."
    AccountThrottled "account-throttled"
        "The requests of an account have been delayed for five minutes, or it writes too much."
        "Raise its [`throughput` or `quota`](../service/hosts.md#fairness), add a host, or slow \
         its clients."
    TrustedCertificate "trusted-certificate"
        "A certificate or a CA in the document of an account expires soon."
        "Add its successor to `clients`, move the clients to that, and remove the old one."
    RefusedCertificate "refused-certificate"
        "A client of an account is refused, because its certificate has expired or was revoked."
        "Give the client a new certificate, if it should have access."
    RefusedConnections "refused-connections"
        "A client of an account is refused, because the account has too many connections."
        "Find the client that leaks connections, or raise its `memory` or the host's limit on open \
         files."

    ["Checks of the caller"]
    Login "login"
        "The member could not check the password, and its metrics do not say why."
        "A login needs the journal, so start its database."
    Clock "clock"
        "A member's clock differs from this machine's by more than a second."
        "Turn on time synchronisation on both."
    ClusterId "cluster-id"
        "The endpoints belong to different clusters."
        "Give all members the same `--journal` and `--initial-cluster-token`."
    Settings "settings"
        "A member cannot start with the flags after `--local`."
        "The finding has the error that the member would log, with its remedy."
}

impl Check {
    /// The check of a finding; `None` for one that only a later release has.
    #[must_use]
    pub fn of(finding: &Finding) -> Option<Self> {
        Self::ALL.iter().copied().find(|check| check.has_found(finding))
    }

    /// True if `finding` is one of this check.
    #[must_use]
    pub fn has_found(self, finding: &Finding) -> bool {
        self.name() == finding.check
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
