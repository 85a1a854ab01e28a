//! Declares every series that begins with `meridian_`, by subject.
//!
//! `/metrics` can show no other, and the tables of `docs/reference/metrics.md` are generated from
//! this list by `UPDATE=1 cargo test -p observe metrics_md`.

#[cfg(test)]
mod reference;

/// The Prometheus metric type.
#[derive(Clone, Copy, Debug)]
pub enum Type {
    /// Only grows.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Counts in buckets.
    Histogram,
}

impl Type {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// A series of Meridian's own that has `N` labels. Only the list in this file makes one.
#[derive(Clone, Copy, Debug)]
pub struct Series<const N: usize>(&'static Declaration);

#[derive(Debug)]
struct Declaration {
    name: &'static str,
    kind: Type,
    labels: &'static [&'static str],
    /// One line, which is read both alone on `/metrics` and in a table of the manual.
    help: &'static str,
}

impl<const N: usize> Series<N> {
    pub(crate) const fn name(self) -> &'static str {
        self.0.name
    }

    pub(crate) const fn kind(self) -> Type {
        self.0.kind
    }

    pub(crate) const fn labels(self) -> &'static [&'static str] {
        self.0.labels
    }

    pub(crate) const fn help(self) -> &'static str {
        self.0.help
    }
}

/// Makes a constant for each series, and the list from which the manual's tables are made.
macro_rules! declare {
    ($($subject:literal {
        $($constant:ident: $kind:ident $name:literal $([$($label:literal),+])? $help:literal;)+
    })+) => {
        $($(
            #[doc = $help]
            pub const $constant: Series<{ <[&str]>::len(&[$($($label),+)?]) }> =
                Series(&Declaration {
                    name: $name,
                    kind: Type::$kind,
                    labels: &[$($($label),+)?],
                    help: $help,
                });
        )+)+

        #[cfg(test)]
        const SUBJECTS: &[(&str, &[&Declaration])] = &[$(($subject, &[$($constant.0),+])),+];
    };
}

declare! {
    "verdict" {
        VERDICT: Gauge "meridian_verdict"
            "The verdict of the diagnosis: 0 is healthy, 1 warning and 2 critical. It is 2 during \
             the start.";
        FINDINGS: Gauge "meridian_findings" ["check", "severity"]
            "The number of findings, which `meridian doctor` describes. The severity is `notice`, \
             `warning` or `critical`. A check that finds nothing has no series.";
    }

    "writes" {
        BATCH_COMMANDS: Histogram "meridian_batch_commands"
            "The number of commands in a batch.";
        BATCH_BYTES: Histogram "meridian_batch_bytes"
            "The size of a batch in the journal.";
        JOURNAL_APPEND_DURATION_SECONDS: Histogram "meridian_journal_append_duration_seconds"
            "The time from appending a batch until it is known to be durable.";
        APPLY_LAG_SECONDS: Histogram "meridian_apply_lag_seconds"
            "The time from when a batch is known to be durable until it is visible to reads.";
        APPLY_BATCH_DURATION_SECONDS: Histogram "meridian_apply_batch_duration_seconds"
            "The time that applying a batch takes.";
        APPLY_LAG_ENTRIES: Gauge "meridian_apply_lag_entries"
            "The entries that are durable and not yet applied.";
        WATCH_LAG_REVISIONS: Gauge "meridian_watch_lag_revisions"
            "The revisions that are applied and not yet given to the watchers.";
        JOURNAL_BATCHES_TOTAL: Counter "meridian_journal_batches_total"
            "The batches that were applied since the start.";
        COMMANDS_TOTAL: Counter "meridian_commands_total"
            "The commands that were applied since the start.";
        JOURNAL_BODY_BYTES_TOTAL: Counter "meridian_journal_body_bytes_total"
            "The encoded bytes of the batches that were applied since the start.";
        WRITES_REFUSED: Gauge "meridian_writes_refused" ["reason"]
            "1 while writes that add data are refused. The reason is `disk`, `descriptors`, \
             `journal`, `memory` or `quota`.";
    }

    "store" {
        KEYS_MEMORY_BYTES: Gauge "meridian_keys_memory_bytes"
            "The memory of the index, and of the keys whose values are on disk.";
        VALUES_MEMORY_BYTES: Gauge "meridian_values_memory_bytes"
            "The memory of the newest values, with their keys.";
        VALUES_DISK_BYTES: Gauge "meridian_values_disk_bytes"
            "The size of the values in value files.";
        VALUES_AWAITED_BYTES: Gauge "meridian_values_awaited_bytes"
            "The size of the value files that a new member has yet to fetch.";
        DISK_RESERVE_BYTES: Gauge "meridian_disk_reserve_bytes"
            "The disk space that is held back for deletes and compaction.";
        LEASES: Gauge "meridian_leases"
            "The number of live leases.";
        COMPACTION_REMAINING_REVISIONS: Gauge "meridian_compaction_remaining_revisions"
            "The revisions that compaction has yet to process.";
        CHECKPOINT_DURATION_SECONDS: Histogram "meridian_checkpoint_duration_seconds"
            "The time that writing a checkpoint takes, without trimming the journal.";
        CHECKPOINT_TIME_SECONDS: Gauge "meridian_checkpoint_time_seconds"
            "When the newest checkpoint was written, in Unix time, or 0 if there is none.";
        CHECKPOINT_POSITION: Gauge "meridian_checkpoint_position"
            "The slot of the newest checkpoint.";
        CHECKPOINT_BYTES: Gauge "meridian_checkpoint_bytes"
            "The size of the newest checkpoint.";
        RECOVERY_DURATION_SECONDS: Gauge "meridian_recovery_duration_seconds"
            "The time that the start took to read the checkpoint and the journal.";
        BUILD_INFO: Gauge "meridian_build_info" ["version"]
            "1, with Meridian's version.";
        SPANS_EXPORTED_TOTAL: Counter "meridian_spans_exported_total"
            "The spans of traces that the collector has accepted.";
        SPANS_DROPPED_TOTAL: Counter "meridian_spans_dropped_total"
            "The spans of traces that were lost.";
    }

    "damage, encryption and audit" {
        VALUES_DAMAGED: Gauge "meridian_values_damaged"
            "The versions of keys whose value cannot be read.";
        VALUES_HEALED_TOTAL: Counter "meridian_values_healed_total"
            "The damaged values that were replaced by a good copy.";
        VALUES_CHECKED_BYTES_TOTAL: Counter "meridian_values_checked_bytes_total"
            "The bytes of values that the background check has read.";
        VALUES_CHECK_PASSES_TOTAL: Counter "meridian_values_check_passes_total"
            "The times that the background check has read all value files.";
        ENCRYPTION_PROBLEMS: Gauge "meridian_encryption_problems"
            "The number of present failures of the KMS, the key file or the rotation.";
        ENCRYPTION_ROTATING: Gauge "meridian_encryption_rotating"
            "1 until the journal and all checkpoints are encrypted with the first key in \
             `--encryption-config`.";
        ENCRYPTION_KEY_NEEDED: Gauge "meridian_encryption_key_needed" ["key"]
            "1 if stored data needs the key, and 0 if it may be destroyed.";
        AUDIT_BLOCKED: Gauge "meridian_audit_blocked"
            "1 while the output of the audit log is blocked.";
        AUDIT_QUEUED_BYTES: Gauge "meridian_audit_queued_bytes"
            "The size of the audit records that are not written yet.";
        AUDIT_WRITTEN_TOTAL: Counter "meridian_audit_written_total"
            "The lines that were written to the audit log.";
        AUDIT_DROPPED_TOTAL: Counter "meridian_audit_dropped_total"
            "The audit records that were dropped.";
        AUDIT_REFUSED_TOTAL: Counter "meridian_audit_refused_total"
            "The requests that were refused because the output of the audit log was blocked.";
    }

    "cluster" {
        MEMBER_ROLE: Gauge "meridian_member_role" ["role"]
            "1 for the member's present role, and 0 for the others: `leader`, `follower`, \
             `detached` or `candidate`.";
        REPLICA_ROLE: Gauge "meridian_replica_role" ["role"]
            "The member's role under older names: `writer`, `follower`, `guest` or `claiming`.";
        EPOCH: Gauge "meridian_epoch"
            "The leader's epoch, which grows by one with each new leader.";
        MEMBERS: Gauge "meridian_members"
            "The number of listed members.";
        LEVEL: Gauge "meridian_level"
            "The feature level that is in force in the cluster.";
        LEVEL_LOWEST_MEMBER: Gauge "meridian_level_lowest_member"
            "The lowest feature level of any member. The cluster's level rises to this value.";
        LEVEL_OWN: Gauge "meridian_level_own"
            "This member's feature level.";
    }

    "regions" {
        MEMBER_REGION: Gauge "meridian_member_region" ["region"]
            "1 for the member's `--region`. It is absent without one.";
        MEMBER_IS_OBSERVER: Gauge "meridian_member_is_observer"
            "1 if the member runs with `--observer`. Its role is then `follower`.";
        MEMBER_HAS_RELAY: Gauge "meridian_member_has_relay"
            "1 while the member takes the entries from another member of its region, and not from \
             the leader.";
        JOURNAL_DISTANCE_SECONDS: Gauge "meridian_journal_distance_seconds"
            "A round trip from the member to the journal.";
        LEADER_DISTANCE_SECONDS: Gauge "meridian_leader_distance_seconds"
            "A round trip from the member to the leader.";
        MEMBER_LAG_SECONDS: Gauge "meridian_member_lag_seconds"
            "The delay between the leader having an entry and this member having it. That is about \
             half its distance to the leader, unless it is overloaded or cut off.";
    }

    "archive" {
        ARCHIVE_LAG_SECONDS: Gauge "meridian_archive_lag_seconds"
            "On the leader, for how long entries have been waiting for the archive. That is the \
             present RPO of a restore from it.";
        ARCHIVE_REVISION: Gauge "meridian_archive_revision"
            "On the leader, the newest revision in the archive. It falls to 0 if `--archive` no \
             longer leads to this store's archive.";
        ARCHIVE_SIZE_BYTES: Gauge "meridian_archive_size_bytes"
            "The size of the archive when this member last listed it.";
        ARCHIVE_UPLOADED_BYTES_TOTAL: Counter "meridian_archive_uploaded_bytes_total"
            "The bytes that this member has uploaded to the archive.";
        ARCHIVE_FAILURES_TOTAL: Counter "meridian_archive_failures_total"
            "The attempts to write or expire backups that have failed.";
        ARCHIVE_PROOF_TIME_SECONDS: Gauge "meridian_archive_proof_time_seconds"
            "On the leader, when a backup last passed a restore test, in Unix time, or 0 if never.";
        ARCHIVE_PROOF_INTERVAL_SECONDS: Gauge "meridian_archive_proof_interval_seconds"
            "The time between two restore tests, or 0 if there are none.";
        ARCHIVE_PROOF_FAILURES_TOTAL: Counter "meridian_archive_proof_failures_total"
            "The restore tests that have failed or could not be made.";
    }

    "postgres" {
        POSTGRES_APPEND_DURATION_SECONDS: Histogram "meridian_postgres_append_duration_seconds"
            "The time that PostgreSQL takes for an append.";
        POSTGRES_BARRIER_DURATION_SECONDS: Histogram "meridian_postgres_barrier_duration_seconds"
            "The time to find the journal's end, for which linearizable reads wait.";
        POSTGRES_APPENDED_BYTES_TOTAL: Counter "meridian_postgres_appended_bytes_total"
            "The bytes of the entries that this member has appended.";
        POSTGRES_UNKNOWN_OUTCOMES_TOTAL: Counter "meridian_postgres_unknown_outcomes_total"
            "The appends that got no clear answer, so that the member had to find out whether they \
             had arrived.";
        POSTGRES_RECONNECTS_TOTAL: Counter "meridian_postgres_reconnects_total"
            "The connections to PostgreSQL that had to be opened again.";
        POSTGRES_READS_WITHOUT_WRITE_TOTAL: Counter "meridian_postgres_reads_without_write_total"
            "The rounds of linearizable reads that have written nothing to the database's log.";
        POSTGRES_DOUBTS_TOTAL: Counter "meridian_postgres_doubts_total"
            "PostgreSQL's warnings that its standbys may lack a write.";
        POSTGRES_WEAKENED_TOTAL: Counter "meridian_postgres_weakened_total"
            "The times that PostgreSQL stopped keeping acknowledged writes on a second machine.";
    }

    "cosmos" {
        COSMOS_APPEND_DURATION_SECONDS: Histogram "meridian_cosmos_append_duration_seconds"
            "The time that Cosmos DB takes for an append.";
        COSMOS_TAIL_DURATION_SECONDS: Histogram "meridian_cosmos_tail_duration_seconds"
            "The time to find the journal's end, for which linearizable reads wait.";
        COSMOS_APPENDED_BYTES_TOTAL: Counter "meridian_cosmos_appended_bytes_total"
            "The bytes of the entries that this member has appended.";
        COSMOS_UNKNOWN_OUTCOMES_TOTAL: Counter "meridian_cosmos_unknown_outcomes_total"
            "The appends that got no clear answer, so that the member had to find out whether they \
             had arrived.";
        COSMOS_REQUESTS_TOTAL: Counter "meridian_cosmos_requests_total" ["for"]
            "The requests to Cosmos DB, by purpose.";
        COSMOS_REQUEST_UNITS_TOTAL: Counter "meridian_cosmos_request_units_total" ["for"]
            "The request units that Cosmos DB has charged, by purpose.";
        COSMOS_SPENT_REQUEST_UNITS: Gauge "meridian_cosmos_spent_request_units"
            "The RU/s that this member spends at present.";
        COSMOS_THROUGHPUT_REQUEST_UNITS: Gauge "meridian_cosmos_throughput_request_units" ["kind"]
            "The RU/s that you have bought. It is absent with Entra ID, on a serverless account \
             and with shared throughput.";
        COSMOS_THROTTLED_TOTAL: Counter "meridian_cosmos_throttled_total"
            "The responses with status 429, which say that the throughput is used up.";
        COSMOS_THROTTLED_SECONDS_TOTAL: Counter "meridian_cosmos_throttled_seconds_total"
            "The time for which responses with status 429 told the member to wait.";
    }

    "bucket" {
        BUCKET_APPEND_DURATION_SECONDS: Histogram "meridian_bucket_append_duration_seconds"
            "The time that the bucket takes for an append.";
        BUCKET_TAIL_DURATION_SECONDS: Histogram "meridian_bucket_tail_duration_seconds"
            "The time to find the journal's end, for which linearizable reads wait.";
        BUCKET_APPENDED_BYTES_TOTAL: Counter "meridian_bucket_appended_bytes_total"
            "The bytes of the entries that this member has appended.";
        BUCKET_UNKNOWN_OUTCOMES_TOTAL: Counter "meridian_bucket_unknown_outcomes_total"
            "The appends that got no clear answer, so that the member had to find out whether they \
             had arrived.";
        BUCKET_REQUESTS_TOTAL: Counter "meridian_bucket_requests_total" ["operation"]
            "The requests to the journal's bucket, which is what the object store charges for.";
        BUCKET_FAILED_REQUESTS_TOTAL: Counter "meridian_bucket_failed_requests_total"
            "The requests to the journal's bucket that have failed.";
    }

    "account" {
        ACCOUNT_STATE: Gauge "meridian_account_state" ["account", "state"]
            "1, with the account's state on this host: `loading`, `serving`, `leaving` or \
             `failed`.";
        ACCOUNT_VERDICT: Gauge "meridian_account_verdict" ["account"]
            "The account's verdict: 0 is healthy, 1 warning and 2 critical. It includes the \
             critical findings about its hosts and the database.";
        ACCOUNT_FINDINGS: Gauge "meridian_account_findings" ["account", "check", "severity"]
            "1 for each check that has found something in the account, also if it is not loaded.";
        ACCOUNT_REFUSED_CONNECTIONS_TOTAL: Counter "meridian_account_refused_connections_total"
            ["account", "reason"]
            "The connections of the account's own clients that this host has refused, even if the \
             account is not loaded. The reason is `expired`, `revoked` or `connections`. The \
             series ends ten minutes after the last refusal.";
        ACCOUNT_QUOTA_BYTES: Gauge "meridian_account_quota_bytes" ["account"]
            "The `quota` of the account's document.";
        ACCOUNT_REGION_STATE: Gauge "meridian_account_region_state" ["account", "region", "state"]
            "1, with the state of the account in this host's region, as far as this host knows it. \
             A host without `--region` has none.";
        ACCOUNT_IS_LEADER: Gauge "meridian_account_is_leader" ["account"]
            "1 if the account's member on this host leads.";
        ACCOUNT_LAG_SECONDS: Gauge "meridian_account_lag_seconds" ["account"]
            "The delay between the leader having a write and the account's member on this host \
             having it. It is absent if the account has only one member.";
    }

    "serving account" {
        ACCOUNT_SIZE_BYTES: Gauge "meridian_account_size_bytes" ["account"]
            "The size of the account's keys and their history, which the quota limits.";
        ACCOUNT_KEYS: Gauge "meridian_account_keys" ["account"]
            "The number of the account's keys.";
        ACCOUNT_REVISION: Gauge "meridian_account_revision" ["account"]
            "The account's revision.";
        ACCOUNT_MEMORY_BYTES: Gauge "meridian_account_memory_bytes" ["account", "use"]
            "The memory of the account's `data` and of its `clients`.";
        ACCOUNT_MEMORY_LIMIT_BYTES: Gauge "meridian_account_memory_limit_bytes" ["account", "use"]
            "The limit on the memory of the account's `data` and of its `clients`, if they have \
             one.";
        ACCOUNT_CONNECTIONS: Gauge "meridian_account_connections" ["account"]
            "The connections of the account's clients, also if another host forwards them.";
        ACCOUNT_WATCHERS: Gauge "meridian_account_watchers" ["account"]
            "The watchers of the account's clients.";
        ACCOUNT_REQUESTS_TOTAL: Counter "meridian_account_requests_total" ["account"]
            "The calls that have begun. A stream, such as that of a watch, counts once.";
        ACCOUNT_ERRORS_TOTAL: Counter "meridian_account_errors_total" ["account"]
            "The calls that ended with `Unavailable`, `ResourceExhausted`, `DeadlineExceeded`, \
             `Internal`, `DataLoss` or `Unknown`.";
        ACCOUNT_DELAYED_REQUESTS_TOTAL: Counter "meridian_account_delayed_requests_total"
            ["account"]
            "The requests that have waited for the account's share of the host.";
        ACCOUNT_DELAY_SECONDS_TOTAL: Counter "meridian_account_delay_seconds_total" ["account"]
            "The sum of the waits for the account's share. Its rate is the mean number of requests \
             that wait.";
        ACCOUNT_BACKEND_REQUESTS_TOTAL: Counter "meridian_account_backend_requests_total"
            ["account"]
            "The requests that this host has sent to Azure Cosmos DB for the account.";
        ACCOUNT_REQUEST_UNITS_TOTAL: Counter "meridian_account_request_units_total" ["account"]
            "The request units that Azure Cosmos DB has charged for them.";
        ACCOUNT_ARCHIVE_LAG_SECONDS: Gauge "meridian_account_archive_lag_seconds" ["account"]
            "The age of the account's oldest write that the archive lacks. Only the leading \
             replica has it, and only with `--archive`.";
    }

    "host" {
        HOST_INFO: Gauge "meridian_host_info" ["host"]
            "1, with the host's `--name`.";
        HOST_REGION_INFO: Gauge "meridian_host_region_info" ["region", "observer"]
            "1, with the host's `--region`, and `true` or `false` for `--observer`.";
        HOST_JOURNAL_DISTANCE_SECONDS: Gauge "meridian_host_journal_distance_seconds"
            "A round trip from the host to the journal. A host that is alone does not measure it.";
        HOST_READY: Gauge "meridian_host_ready"
            "1 if `/readyz` succeeds.";
        HOST_PLACED_ACCOUNTS: Gauge "meridian_host_placed_accounts"
            "The active accounts that belong on this host, loaded or not.";
        HOST_ACCOUNTS: Gauge "meridian_host_accounts" ["state"]
            "The accounts that this host has loaded, or has failed to load.";
        HOST_MEMORY_ROOM_BYTES: Gauge "meridian_host_memory_room_bytes"
            "The memory that this host has for accounts, if it has a limit.";
        HOST_MEMORY_CLAIMED_BYTES: Gauge "meridian_host_memory_claimed_bytes"
            "The memory that the accounts on this host have claimed.";
        HOST_UPKEEP_ACCOUNTS: Gauge "meridian_host_upkeep_accounts" ["task"]
            "The accounts for which a task is due: `backup`, `encryption`, `restore_test`, \
             `expiry`, or `checkpoint` if the backend lacks one.";
        HOST_LOADS_TOTAL: Counter "meridian_host_loads_total"
            "The accounts that this host has loaded.";
        HOST_UNLOADS_TOTAL: Counter "meridian_host_unloads_total"
            "The accounts that this host has unloaded because they were idle.";
        HOST_MOVES_TOTAL: Counter "meridian_host_moves_total"
            "The accounts that this host has handed to another.";
        HOST_FAILURES_TOTAL: Counter "meridian_host_failures_total"
            "The times that an account did not start or could not go on.";
        HOST_FORWARDED_CONNECTIONS: Gauge "meridian_host_forwarded_connections"
            "The connections of clients that this host forwards to others.";
        SERVICE_HOSTS: Gauge "meridian_service_hosts" ["state"]
            "The hosts in the catalogue: `up`, `drained`, `suspected`, `leaving` or `down`.";
        SERVICE_ACCOUNTS: Gauge "meridian_service_accounts" ["state"]
            "The accounts in the catalogue: `filling`, `active`, `deleted` or `erasing`.";
        CATALOGUE_REVISION: Gauge "meridian_catalogue_revision"
            "The revision of the catalogue that this host has seen.";
        CATALOGUE_SIZE_BYTES: Gauge "meridian_catalogue_size_bytes"
            "The size of the catalogue, with its history.";
        CATALOGUE_HAS_LEADER: Gauge "meridian_catalogue_has_leader"
            "1 if this host knows a leader of the catalogue.";
        CATALOGUE_UNREADABLE_RECORDS: Gauge "meridian_catalogue_unreadable_records"
            "The records of the catalogue that this host cannot read.";
        POOL_CONNECTIONS: Gauge "meridian_pool_connections"
            "This host's open connections to PostgreSQL.";
        POOL_RECONNECTS_TOTAL: Counter "meridian_pool_reconnects_total"
            "The connections to PostgreSQL that this host has given up.";
        POOL_APPENDS_TOTAL: Counter "meridian_pool_appends_total"
            "The entries that all stores of this host have appended.";
        POOL_COMMITS_TOTAL: Counter "meridian_pool_commits_total"
            "The transactions that have committed the appends of this host's stores. Several \
             appends can share one.";
        POOL_READS_TOTAL: Counter "meridian_pool_reads_total"
            "The reads of journals by all stores of this host.";
        POOL_BARRIERS_TOTAL: Counter "meridian_pool_barriers_total"
            "The read barriers, for which linearizable reads of this host's stores wait. Several \
             reads can share one.";
    }
}
