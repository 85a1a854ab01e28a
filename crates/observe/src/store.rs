//! Journal, apply, compaction and checkpoint metrics, under etcd's names where etcd has an
//! equivalent. See `docs/reference/metrics.md`.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use basics::histogram::{Histogram, Unit};
use engine::{Applied, Checkpointed, Observer};
use journal::Flush;
use state::{AuthChange, Command, Op, OpReply, Outcome, Refusal, Reply, Txn, TxnReply};

use super::activity::Activity;
use super::exposition::Exposition;
use super::request;
use super::series::{self, Type};

/// The `op` label values of `etcd_server_apply_duration_seconds`.
const OPS: [&str; 20] = [
    "Put",
    "DeleteRange",
    "Txn",
    "Compaction",
    "LeaseGrant",
    "LeaseRevoke",
    "Alarm",
    "Authenticate",
    "AuthEnable",
    "AuthDisable",
    "AuthUserAdd",
    "AuthUserDelete",
    "AuthUserChangePassword",
    "AuthUserGrantRole",
    "AuthUserRevokeRole",
    "AuthRoleAdd",
    "AuthRoleDelete",
    "AuthRoleGrantPermission",
    "AuthRoleRevokePermission",
    "DowngradeInfoSet",
];

/// The engine's [`Observer`], called once per batch. RPC handlers record the public fields
/// directly.
#[derive(Debug)]
pub struct StoreMetrics {
    sync: Histogram,
    write: Histogram,
    written_bytes: AtomicU64,
    durable: AtomicU64,
    append: Histogram,
    lag: Histogram,
    batch_commands: Histogram,
    batch_bytes: Histogram,
    /// Indexed by operation, then by success.
    apply: [[Histogram; 2]; OPS.len()],
    apply_batch: Histogram,
    checkpoint: Histogram,
    checkpoint_sync: Histogram,
    compaction: Histogram,
    compaction_pause: Histogram,
    lease_ttl: Histogram,
    /// The durations of this member's appends, from 0.1 ms to 17 s in steps of a fifth. The exposed
    /// histogram has etcd's buckets, which begin at 1 ms and double: too coarse for a median.
    pub fine_append: Histogram,
    /// Raised by every call that ends and every entry that is applied.
    pub activity: Activity,
    /// Operations that were applied.
    pub operations: Operations,
    /// Duration of ranges and read-only transactions, indexed by success.
    pub range: [Histogram; 2],
    /// Duration of Hash.
    pub hash: Histogram,
    /// Duration of HashKV.
    pub hash_revision: Histogram,
    /// Duration of Snapshot, until it completes or the client disconnects.
    pub snapshot: Histogram,
    /// Duration of Defragment, which does nothing.
    pub defragment: Histogram,
    /// Learners promoted while this member was the leader.
    pub promotions: AtomicU64,
    /// Batches and reads that exceeded `warn_after`.
    pub slow_applies: AtomicU64,
    /// `--warning-apply-duration`.
    pub warn_after: Duration,
}

/// Counts of key operations, including those inside transactions.
#[derive(Debug, Default)]
pub struct Operations {
    /// Puts.
    pub puts: AtomicU64,
    /// Deletions of a range.
    pub deletes: AtomicU64,
    /// Reads.
    pub ranges: AtomicU64,
    /// Transactions of more than one operation.
    pub txns: AtomicU64,
    /// Bytes of keys and values put.
    pub put_bytes: AtomicU64,
}

impl StoreMetrics {
    /// `warn_after` is `--warning-apply-duration`.
    #[must_use]
    pub fn new(warn_after: Duration) -> Self {
        let latency = || Histogram::seconds(0.001, 14);
        let short = || Histogram::seconds(0.0001, 20);
        let fine_bounds = (0..=66).map(|step| 0.0001 * 1.2_f64.powi(step));
        Self {
            sync: latency(),
            write: latency(),
            written_bytes: AtomicU64::new(0),
            durable: AtomicU64::new(0),
            append: latency(),
            lag: short(),
            batch_commands: Histogram::doubling(Unit::One, 1.0, 14),
            batch_bytes: Histogram::doubling(Unit::One, 64.0, 18),
            apply: std::array::from_fn(|_| [short(), short()]),
            apply_batch: short(),
            checkpoint: latency(),
            checkpoint_sync: latency(),
            compaction: Histogram::doubling(Unit::Milliseconds, 100.0, 14),
            compaction_pause: Histogram::doubling(Unit::Milliseconds, 1.0, 13),
            lease_ttl: Histogram::doubling(Unit::One, 1.0, 24),
            fine_append: Histogram::new(Unit::Seconds, fine_bounds),
            activity: Activity::default(),
            operations: Operations::default(),
            range: [short(), short()],
            hash: Histogram::seconds(0.01, 15),
            hash_revision: Histogram::seconds(0.01, 15),
            snapshot: Histogram::seconds(0.01, 17),
            defragment: Histogram::seconds(0.1, 13),
            promotions: AtomicU64::new(0),
            slow_applies: AtomicU64::new(0),
            warn_after,
        }
    }

    /// Records a write and sync of the file journal.
    pub fn flushed(&self, flush: &Flush) {
        self.write.observe(flush.write);
        self.sync.observe(flush.sync);
        self.written_bytes.fetch_add(flush.bytes, Relaxed);
        self.durable.fetch_max(flush.durable.0, Relaxed);
    }

    /// The last slot that the journal is known to have synced; 0 before the first.
    #[must_use]
    pub fn durable(&self) -> u64 {
        self.durable.load(Relaxed)
    }

    /// The number of commands applied since the start.
    #[must_use]
    pub fn commands_applied(&self) -> u64 {
        self.batch_commands.ticks()
    }

    /// The durations of this member's appends.
    #[must_use]
    pub const fn appends(&self) -> &Histogram {
        &self.append
    }

    /// Writes all store metrics.
    pub fn expose(&self, out: &mut Exposition) {
        self.expose_disk(out);
        self.expose_applied(out);
        self.expose_operations(out);
        self.expose_maintenance(out);
    }

    fn expose_disk(&self, out: &mut Exposition) {
        let histograms = [
            ("etcd_disk_wal_fsync_duration_seconds", "Syncs of the journal.", &self.sync),
            ("etcd_disk_wal_write_duration_seconds", "Writes to the journal.", &self.write),
            (
                "etcd_disk_backend_commit_duration_seconds",
                "Time from appending a batch until the leader knows that it is durable.",
                &self.append,
            ),
        ];
        for (name, help, histogram) in histograms {
            out.lone_histogram(name, help, histogram);
        }
        out.write_histogram(series::JOURNAL_APPEND_DURATION_SECONDS, &self.append);
        out.write_histogram(series::BATCH_COMMANDS, &self.batch_commands);
        out.write_histogram(series::BATCH_BYTES, &self.batch_bytes);
        out.write_histogram(series::APPLY_LAG_SECONDS, &self.lag);
        out.write_histogram(series::APPLY_BATCH_DURATION_SECONDS, &self.apply_batch);
        let name = "etcd_disk_wal_write_bytes_total";
        let bytes = self.written_bytes.load(Relaxed);
        out.single(name, Type::Gauge, "Total number of bytes written to the journal.", bytes);
    }

    fn expose_applied(&self, out: &mut Exposition) {
        let name = "etcd_server_apply_duration_seconds";
        out.head(
            name,
            Type::Histogram,
            "Each command's share of the time its batch took to apply.",
        );
        for (op, outcomes) in OPS.into_iter().zip(&self.apply) {
            for (success, histogram) in ["false", "true"].into_iter().zip(outcomes) {
                if !histogram.is_empty() {
                    let labels = [("op", op), ("success", success), ("version", "v3")];
                    out.histogram(name, &labels, histogram);
                }
            }
        }
        let name = "etcd_server_range_duration_seconds";
        out.head(name, Type::Histogram, "Duration of reads.");
        for (success, histogram) in ["false", "true"].into_iter().zip(&self.range) {
            if !histogram.is_empty() {
                out.histogram(name, &[("success", success)], histogram);
            }
        }
        let help = "Reads, and batches of writes, that took longer than --warning-apply-duration.";
        let slow = self.slow_applies.load(Relaxed);
        out.single("etcd_server_slow_apply_total", Type::Counter, help, slow);
        let name = "etcd_server_learner_promote_successes";
        let help = "Learners that were promoted while this member was the leader.";
        out.single(name, Type::Counter, help, self.promotions.load(Relaxed));
    }

    fn expose_operations(&self, out: &mut Exposition) {
        let Operations { puts, deletes, ranges, txns, put_bytes } = &self.operations;
        let counters = [
            ("etcd_mvcc_put_total", "Puts, those in transactions included.", puts),
            ("etcd_mvcc_delete_total", "Deletes, those in transactions included.", deletes),
            ("etcd_mvcc_range_total", "Ranges, those in transactions included.", ranges),
            ("etcd_mvcc_txn_total", "Transactions of more than one operation.", txns),
        ];
        for (name, help, counter) in counters {
            out.single(name, Type::Counter, help, counter.load(Relaxed));
        }
        let name = "etcd_debugging_mvcc_total_put_size_in_bytes";
        let help = "Bytes of keys and values put since the start.";
        out.single(name, Type::Gauge, help, put_bytes.load(Relaxed));
    }

    fn expose_maintenance(&self, out: &mut Exposition) {
        let name = "etcd_debugging_snap_save_total_duration_seconds";
        out.lone_histogram(name, "Writing a checkpoint.", &self.checkpoint);
        out.write_histogram(series::CHECKPOINT_DURATION_SECONDS, &self.checkpoint);

        let histograms = [
            (
                "etcd_snap_fsync_duration_seconds",
                "The last sync of a checkpoint's file.",
                &self.checkpoint_sync,
            ),
            (
                "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
                "Time from a compaction request until it is complete.",
                &self.compaction,
            ),
            (
                "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
                "Time that one compaction step paused the commit loop.",
                &self.compaction_pause,
            ),
            (
                "etcd_debugging_lease_ttl_total",
                "TTLs of granted leases in seconds.",
                &self.lease_ttl,
            ),
            ("etcd_mvcc_hash_duration_seconds", "Hashing the whole store.", &self.hash),
            (
                "etcd_mvcc_hash_rev_duration_seconds",
                "Hashing up to a revision.",
                &self.hash_revision,
            ),
            (
                "etcd_disk_backend_snapshot_duration_seconds",
                "Snapshots sent to clients.",
                &self.snapshot,
            ),
            (
                "etcd_disk_backend_defrag_duration_seconds",
                "Defragment calls, which do nothing.",
                &self.defragment,
            ),
        ];
        for (name, help, histogram) in histograms {
            out.lone_histogram(name, help, histogram);
        }
    }

    /// Counts a command's operations. Returns its index in [`OPS`] and whether it succeeded.
    fn record(&self, command: &Command, outcome: &Outcome) -> Option<(usize, bool)> {
        let succeeded = outcome.result.is_ok();
        let op = match (command.bare(), &outcome.result) {
            (_, Ok(Reply::Void)) => return None,
            (
                Command::Claim { .. }
                | Command::MemberAdd { .. }
                | Command::LearnerAdd { .. }
                | Command::MemberRemove { .. }
                | Command::MemberPromote { .. }
                | Command::MemberPublish { .. }
                | Command::LevelRaise { .. }
                | Command::MemberUpdate { .. }
                | Command::Presence(_)
                | Command::MembersClear
                | Command::LeaseRenew { .. }
                | Command::Timeline(_)
                | Command::Import(_)
                | Command::DigestDue
                | Command::DigestIs { .. }
                | Command::Authenticated(_),
                _,
            ) => return None,
            (Command::Put(put), result) => {
                if result.is_ok() {
                    self.operations.put(put.key.len() + put.value.len());
                }
                0
            }
            (Command::DeleteRange(_), result) => {
                self.operations.deletes.fetch_add(u64::from(result.is_ok()), Relaxed);
                1
            }
            (Command::Txn(txn), result) => {
                if let Ok(Reply::Txn(reply)) = result {
                    self.operations.txn(txn, reply);
                }
                2
            }
            (Command::Compact { .. }, Err(Refusal::Compacted)) => return Some((3, true)),
            (Command::Compact { .. }, _) => 3,
            (Command::LeaseGrant { .. }, result) => {
                if let Ok(Reply::LeaseGrant { ttl, .. }) = result {
                    self.lease_ttl.observe_equal(ttl.unsigned_abs(), 1);
                }
                4
            }
            (Command::LeaseRevoke { .. }, _) => 5,
            (Command::Alarm { .. }, _) => 6,
            (Command::Auth(change), _) => auth_op(change)?,
            (Command::Downgrade { .. }, _) => 19,
        };
        Some((op, succeeded))
    }
}

fn auth_op(change: &AuthChange) -> Option<usize> {
    Some(match change {
        AuthChange::TokenIssue { .. } => 7,
        AuthChange::Enable => 8,
        AuthChange::Disable => 9,
        AuthChange::UserAdd { .. } => 10,
        AuthChange::UserDelete { .. } => 11,
        AuthChange::UserChangePassword { .. } => 12,
        AuthChange::UserGrantRole { .. } => 13,
        AuthChange::UserRevokeRole { .. } => 14,
        AuthChange::RoleAdd { .. } => 15,
        AuthChange::RoleDelete { .. } => 16,
        AuthChange::RoleGrantPermission { .. } => 17,
        AuthChange::RoleRevokePermission { .. } => 18,
        // etcd expires tokens without a Raft entry, so it has no label for this.
        AuthChange::TokenExpire { .. } => return None,
    })
}

impl Operations {
    fn put(&self, bytes: usize) {
        self.puts.fetch_add(1, Relaxed);
        self.put_bytes.fetch_add(bytes as u64, Relaxed);
    }

    /// Counts the branch of a transaction that was taken.
    pub fn txn(&self, txn: &Txn, reply: &TxnReply) {
        let count = self.branch(txn, reply);
        self.txns.fetch_add(u64::from(count > 1), Relaxed);
    }

    fn branch(&self, txn: &Txn, reply: &TxnReply) -> usize {
        let ops = if reply.succeeded { &txn.success } else { &txn.failure };
        let mut count = 0;
        for (op, (_, reply)) in ops.iter().zip(&reply.responses) {
            count += match (op, reply) {
                (Op::Txn(txn), OpReply::Txn(reply)) => self.branch(txn, reply),
                (op, _) => self.operation(op),
            };
        }
        count
    }

    fn operation(&self, op: &Op) -> usize {
        match op {
            Op::Range(_) => drop(self.ranges.fetch_add(1, Relaxed)),
            Op::Put(put) => self.put(put.key.len() + put.value.len()),
            Op::DeleteRange(_) => drop(self.deletes.fetch_add(1, Relaxed)),
            Op::Txn(_) => {}
        }
        1
    }
}

fn promotions(batch: &Applied<'_>) -> u64 {
    let promotes = |command: &Command| matches!(command.bare(), Command::MemberPromote { .. });
    let applied = batch.commands.iter().zip(batch.outcomes);
    applied.filter(|(command, outcome)| promotes(command) && outcome.result.is_ok()).count() as u64
}

impl Observer for StoreMetrics {
    fn applied(&self, batch: &Applied<'_>) {
        self.activity.note();
        if let Some(append) = batch.append {
            self.append.observe(append);
            self.fine_append.observe(append);
            self.promotions.fetch_add(promotions(batch), Relaxed);
        }
        self.lag.observe(batch.lag);
        self.apply_batch.observe(batch.apply);
        self.batch_commands.observe_equal(batch.commands.len() as u64, 1);
        self.batch_bytes.observe_equal(batch.bytes, 1);
        let mut counts = [[0; 2]; OPS.len()];
        for (command, outcome) in batch.commands.iter().zip(batch.outcomes) {
            if let Some((op, succeeded)) = self.record(command, outcome) {
                counts[op][usize::from(succeeded)] += 1;
            }
        }
        let nanoseconds = u64::try_from(batch.apply.as_nanos()).unwrap_or(u64::MAX);
        let share = nanoseconds / (batch.commands.len() as u64).max(1);
        for (histograms, counts) in self.apply.iter().zip(counts) {
            for (histogram, count) in histograms.iter().zip(counts) {
                if count > 0 {
                    histogram.observe_equal(share, count);
                }
            }
        }
        if batch.apply > self.warn_after {
            self.slow_applies.fetch_add(1, Relaxed);
            request::log_slow_batch(batch.apply, self.warn_after, batch.commands);
        }
    }

    fn compaction_step(&self, took: Duration) {
        self.compaction_pause.observe(took);
    }

    fn compacted(&self, took: Duration) {
        self.compaction.observe(took);
    }

    fn checkpointed(&self, checkpoint: &Checkpointed) {
        self.checkpoint.observe(checkpoint.took);
        self.checkpoint_sync.observe(checkpoint.sync);
    }
}
