//! The queue between request handlers and the writer thread, and the `when-full` behaviour.
//!
//! A request is admitted before it runs, because afterwards it can no longer be refused. With
//! `wait` and `refuse` the record of an admitted request is always queued, so the queue can exceed
//! its limit by the records of the requests that were in progress.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use journal::{FailureSignal, OnDemand, ThreadPool};
use observe::exposition::Exposition;
use observe::series;
use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;
use wire::grpc::{Code, Status};

use super::error::AuditError;
use super::output::Output;
use super::policy::{Policy, Target, WhenFull};
use super::record::{Gap, KeyAccess, Record};
use super::rules::Rules;

/// The queue is full at this many unwritten bytes.
pub(super) const MAX_QUEUED_BYTES: usize = 8 << 20;
/// Lines are joined into one write up to about this size.
const BATCH_BYTES: usize = 64 << 10;
/// A failed write is retried at this interval until the server stops.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// The server's own log reports refused requests at most once in this time.
const REFUSAL_WARNING_INTERVAL: Duration = Duration::from_secs(10);

const REFUSED: Status = Status::fixed(
    Code::Unavailable,
    "meridian: the audit log cannot be written; the request was not executed",
);

/// How long the writer thread of an account waits for the next line.
const LINGER: Duration = Duration::from_secs(1);

/// When the writer thread ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriterEnds {
    WithTheLog,
    /// The next line starts another.
    WhenIdle,
}

/// The audit log of one member. Owns the writer thread, which ends when this is dropped.
pub struct AuditLog {
    rules: Rules,
    when_full: WhenFull,
    shared: Arc<Shared>,
    writer: OnDemand,
    ends: WriterEnds,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    /// Wakes the writer thread.
    has_work: Condvar,
    /// Wakes waiting requests after each write.
    progress: Notify,
}

#[derive(Default)]
struct Queue {
    lines: VecDeque<Vec<u8>>,
    /// Unwritten bytes, including the batch that the writer thread holds.
    bytes: usize,
    /// Lines ever queued and ever written.
    queued: u64,
    written: u64,
    dropped: u64,
    /// The records that were left out since the last gap marker.
    gap: Gap,
    refused: u64,
    refusal_warned_at: Option<Instant>,
    /// The last write failed.
    failing: bool,
    closed: bool,
}

fn cannot_open(name: &str, source: io::Error) -> AuditError {
    AuditError::Output { name: name.to_owned(), source }
}

impl AuditLog {
    /// Opens the policy's output and starts the writer thread.
    ///
    /// # Errors
    /// The output cannot be opened.
    pub fn open(policy: Policy, failure: FailureSignal) -> Result<Self, AuditError> {
        Self::open_with(policy, WriterEnds::WithTheLog, failure)
    }

    /// As [`AuditLog::open`], but the log has a thread only while there are lines to write.
    ///
    /// # Errors
    /// The output cannot be opened.
    pub fn open_for_account(policy: Policy, failure: FailureSignal) -> Result<Self, AuditError> {
        Self::open_with(policy, WriterEnds::WhenIdle, failure)
    }

    fn open_with(
        policy: Policy,
        ends: WriterEnds,
        failure: FailureSignal,
    ) -> Result<Self, AuditError> {
        let Policy { target, when_full, rules } = policy;
        let name = match &target {
            Target::Stdout => "stdout".to_owned(),
            Target::File(path) | Target::Rotating(path, _) => path.display().to_string(),
        };
        let output = Output::open(target).map_err(|error| cannot_open(&name, error))?;
        let log = Self::start(output, rules, when_full, ends, failure);
        tracing::info!(output = name, rules = log.rules.0.len(), "audit log enabled");
        Ok(log)
    }

    /// Tells whether [`AuditLog::open`] could open the output. Creates and writes nothing.
    ///
    /// # Errors
    /// As [`AuditLog::open`].
    pub fn check(policy: &Policy) -> Result<(), AuditError> {
        let (Target::File(path) | Target::Rotating(path, _)) = &policy.target else {
            return Ok(());
        };
        observe::writable::check(path, observe::writable::MissingFolders::Created)
            .map_err(|error| cannot_open(&path.display().to_string(), error))
    }

    pub(super) fn start(
        mut output: Output,
        rules: Rules,
        when_full: WhenFull,
        ends: WriterEnds,
        failure: FailureSignal,
    ) -> Self {
        let shared = Arc::<Shared>::default();
        let queue = Arc::clone(&shared);
        let work = move || {
            queue.write_loop(&mut output, ends);
            None
        };
        // An output may block for ever, so no log shares its thread with another.
        let thread = ThreadPool::new("audit", 1, Duration::ZERO);
        let writer = OnDemand::new(thread, "the audit log's writer", failure, work);
        if ends == WriterEnds::WithTheLog {
            writer.wake();
        }
        Self { rules, when_full, shared, writer, ends }
    }

    /// Call it after a line was queued.
    fn wake_writer(&self) {
        self.shared.has_work.notify_one();
        if self.ends == WriterEnds::WhenIdle {
            self.writer.wake();
        }
    }

    /// Returns true if the policy asks for this record.
    pub fn selects(&self, record: &Record) -> bool {
        self.rules.select(record)
    }

    /// Returns true if the policy would ask for `record` if it had this key.
    pub fn selects_key(&self, record: &Record, key: &KeyAccess) -> bool {
        self.rules.select_key(record, key)
    }

    /// Applies `when-full` to a selected request before it runs. A refusal is recorded here.
    pub async fn admit(&self, record: &Record) -> Result<(), Status> {
        match self.when_full {
            WhenFull::Drop => {}
            WhenFull::Wait => self.shared.until(|queue| !queue.is_blocked()).await,
            WhenFull::Refuse => {
                let is_blocked = self.shared.queue.lock().is_blocked();
                if is_blocked {
                    self.record_refusal(record);
                    return Err(REFUSED);
                }
            }
        }
        Ok(())
    }

    /// What happens to selected requests now, if the output fails or is too slow.
    pub fn blocked(&self) -> Option<WhenFull> {
        self.shared.queue.lock().is_blocked().then_some(self.when_full)
    }

    /// Queues the record of a refused request, or counts it if the queue is full.
    fn record_refusal(&self, record: &Record) {
        let record = Record { status: REFUSED, ..record.clone() };
        let line = record.to_line(|key| self.rules.show_value(&record, key));

        let mut queue = self.shared.queue.lock();
        queue.refused += 1;
        if queue.is_full() {
            queue.gap.refused += 1;
        } else {
            queue.push(line);
            self.wake_writer();
        }

        // The queue is lost if the output does not recover before the server stops. The server's
        // own log is then the only trace.
        if queue.refusal_warned_at.is_some_and(|at| at.elapsed() < REFUSAL_WARNING_INTERVAL) {
            return;
        }
        queue.refusal_warned_at = Some(Instant::now());
        let refused = queue.refused;
        drop(queue);
        tracing::warn!(
            request = record.request.method,
            user = record.principal(),
            refused,
            "refusing requests because the audit log cannot be written"
        );
    }

    /// Queues a record and returns its sequence number. If the queue is full, drops it in `drop`
    /// mode, and in any mode if the request did not pass [`AuditLog::admit`].
    pub fn push(&self, record: &Record, admitted: bool) -> Option<u64> {
        let line = record.to_line(|key| self.rules.show_value(record, key));
        let mut queue = self.shared.queue.lock();
        if queue.is_full() && (self.when_full == WhenFull::Drop || !admitted) {
            queue.dropped += 1;
            queue.gap.dropped += 1;
            return None;
        }
        queue.push(line);
        let sequence = queue.queued;
        drop(queue);
        self.wake_writer();
        Some(sequence)
    }

    /// In `wait` mode, waits until the record with this sequence number is written.
    pub async fn confirm(&self, sequence: u64) {
        if self.when_full == WhenFull::Wait {
            self.shared.until(|queue| queue.written >= sequence).await;
        }
    }

    /// At shutdown: waits a limited time for `requests_done`, then for the queue to drain.
    pub async fn flush(&self, requests_done: impl Future<Output = ()>) {
        let drained = async {
            requests_done.await;
            self.shared.until(|queue| queue.bytes == 0).await;
        };
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, drained).await.is_err() {
            let records = self.shared.queue.lock().unwritten();
            tracing::warn!(records, "stopping with unwritten audit records");
        }
    }

    /// Adds the log's metrics.
    pub fn expose(&self, out: &mut Exposition) {
        let queue = self.shared.queue.lock();
        out.write(series::AUDIT_WRITTEN_TOTAL, queue.written);
        out.write(series::AUDIT_DROPPED_TOTAL, queue.dropped);
        out.write(series::AUDIT_REFUSED_TOTAL, queue.refused);
        out.write(series::AUDIT_QUEUED_BYTES, queue.bytes);
        out.write(series::AUDIT_BLOCKED, u8::from(queue.is_blocked()));
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        self.shared.queue.lock().closed = true;
        self.shared.has_work.notify_one();
    }
}

impl Queue {
    fn is_full(&self) -> bool {
        self.bytes >= MAX_QUEUED_BYTES
    }

    fn is_blocked(&self) -> bool {
        self.failing || self.is_full()
    }

    fn unwritten(&self) -> u64 {
        self.queued - self.written + self.gap.records()
    }

    fn push(&mut self, line: Vec<u8>) {
        self.bytes += line.len();
        self.queued += 1;
        self.lines.push_back(line);
    }

    /// Accounts for a written batch, and marks a gap as soon as there is room again.
    fn complete(&mut self, lines: u64, bytes: usize) {
        self.written += lines;
        self.bytes -= bytes;
        if self.gap.records() > 0 && !self.is_full() {
            let gap = mem::take(&mut self.gap);
            self.push(gap.to_line());
        }
    }
}

impl Shared {
    async fn until(&self, condition: impl Fn(&Queue) -> bool) {
        loop {
            // Created before the check, so that no notification is missed.
            let progress = self.progress.notified();
            if condition(&self.queue.lock()) {
                return;
            }
            progress.await;
        }
    }

    fn write_loop(&self, output: &mut Output, ends: WriterEnds) {
        while let Some((lines, batch)) = self.next_batch(ends) {
            while let Err(error) = output.write(&batch) {
                if !self.set_failing(true) {
                    tracing::warn!(%error, "cannot write the audit log; retrying");
                }
                let mut queue = self.queue.lock();
                if queue.closed {
                    // The output may be in the middle of this batch, so no other may follow.
                    queue.lines.clear();
                    return;
                }
                drop(queue);
                thread::sleep(RETRY_INTERVAL);
            }
            if self.set_failing(false) {
                tracing::info!("the audit log is writable again");
            }
            self.queue.lock().complete(lines, batch.len());
            self.progress.notify_waiters();
        }
    }

    /// Returns the previous value.
    fn set_failing(&self, failing: bool) -> bool {
        mem::replace(&mut self.queue.lock().failing, failing)
    }

    /// Blocks for the next lines and their number. `None` if the thread is to end.
    fn next_batch(&self, ends: WriterEnds) -> Option<(u64, Vec<u8>)> {
        let mut queue = self.queue.lock();
        let is_idle = |queue: &mut Queue| queue.lines.is_empty() && !queue.closed;
        match ends {
            WriterEnds::WithTheLog => self.has_work.wait_while(&mut queue, is_idle),
            WriterEnds::WhenIdle => {
                self.has_work.wait_while_for(&mut queue, is_idle, LINGER);
            }
        }

        let mut lines = 1;
        let mut batch = queue.lines.pop_front()?;
        while batch.len() < BATCH_BYTES
            && let Some(line) = queue.lines.pop_front()
        {
            batch.extend_from_slice(&line);
            lines += 1;
        }
        Some((lines, batch))
    }
}
