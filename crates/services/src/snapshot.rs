//! `Maintenance.Snapshot`: streams a pinned state as an etcd database, followed by its SHA-256. A
//! dedicated thread produces it, at most a few messages ahead of the client.

use std::io::{self, Write};
use std::sync::Arc;
use std::task::Poll;
use std::thread;
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{Context, SHA256};
use basics::human_size;
use bytes::{BufMut, Bytes, BytesMut};
use config::go_duration;
use etcd_db::{Export, Member};
use futures::stream;
use futures::task::AtomicWaker;
use grpc::{Code, Limit, Messages, PREFIX, Status, frame, put_prefix};
use observe::jobs;
use observe::metrics::Metrics;
use parking_lot::Mutex;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use state::{Checkpoint, State};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use wire::etcdserverpb as pb;

use super::throttle::Throttle;
use super::{ServerState, cluster};

/// Database bytes per message, as in etcd.
const BLOB_SIZE: u64 = 32 << 10;
const QUEUED_MESSAGES: usize = 8;
/// Limited because each snapshot pins a state in memory.
const MAX_CONCURRENT: usize = 16;
/// The throttle is consulted once per this many blobs.
const BLOBS_PER_PAUSE: u64 = 16;
/// Lowers the priority of the snapshot thread.
const NICE: i32 = 5;
/// A transfer is logged as slow if it is below this rate (bytes per second) and exceeds
/// `SLOW_AFTER`.
const SLOW_RATE: f64 = (100 << 20) as f64;
const SLOW_AFTER: Duration = Duration::from_secs(30);

const TOO_SLOW: Status = Status::fixed(
    Code::ResourceExhausted,
    "meridian: the snapshot was read too slowly, and kept old data from being freed; read it \
     faster, or raise --memory-limit",
)
.at_limit(Limit::HeldViews);

/// Limits the number of concurrent snapshots.
#[derive(Clone, Debug)]
pub(super) struct SnapshotLimit(Arc<Semaphore>);

impl Default for SnapshotLimit {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_CONCURRENT)))
    }
}

pub(super) async fn snapshot(
    server: &ServerState,
    limit: &SnapshotLimit,
    _: &pb::SnapshotRequest,
) -> Result<Messages, Status> {
    let started = Instant::now();
    let permit = Arc::clone(&limit.0).try_acquire_owned().map_err(|_| busy())?;
    let checkpoint = server.engine.inspect(State::checkpoint).await?;
    let (messages, receiver) = mpsc::channel(QUEUED_MESSAGES);
    let stream = unless_too_slow(server, &checkpoint, receiver);
    let member = exported_member(cluster::local_member(server));
    let metrics = Arc::clone(&server.metrics);
    let runtime = Handle::current();
    let job = Job { checkpoint, member, messages, metrics, runtime, started, _permit: permit };
    let spawned = thread::Builder::new().name("snapshot".to_owned()).spawn(|| job.run());
    spawned.map_err(|error| failed(&error))?;
    Ok(stream)
}

/// The messages of a snapshot, unless its client reads so slowly that the state it pins takes too
/// much room. Dropping the receiver then ends the thread, which has the state.
fn unless_too_slow(
    server: &ServerState,
    checkpoint: &Checkpoint,
    receiver: mpsc::Receiver<Result<Bytes, Status>>,
) -> Messages {
    let receiver = Arc::new(Mutex::new(Some(receiver)));
    let released = Arc::clone(&receiver);
    let view = Arc::new(checkpoint.view().clone());
    let waker = Arc::new(AtomicWaker::new());
    let waiting = Arc::clone(&waker);
    let held = server.engine.readers().views.hold_fixed(view, move || {
        *released.lock() = None;
        waiting.wake();
    });

    Box::pin(stream::poll_fn(move |cx| {
        // Tells the engine that the client reads.
        drop(held.get());
        waker.register(cx.waker());
        match &mut *receiver.lock() {
            Some(receiver) => receiver.poll_recv(cx),
            None => Poll::Ready(Some(Err(TOO_SLOW))),
        }
    }))
}

fn exported_member(member: pb::Member) -> Member {
    let pb::Member { id, name, peer_ur_ls: peer_urls, client_ur_ls: client_urls, is_learner } =
        member;
    Member { id, name, peer_urls, client_urls, learner: is_learner }
}

fn busy() -> Status {
    Status::new(
        Code::ResourceExhausted,
        format!("meridian: {MAX_CONCURRENT} snapshots are in progress; retry later"),
    )
    .at_limit(Limit::Snapshots)
}

fn failed(error: &io::Error) -> Status {
    let code = match error.get_ref().and_then(|cause| cause.downcast_ref::<state::DamagedValue>()) {
        Some(value) if value.is_passing => Code::Unavailable,
        Some(_) => Code::DataLoss,
        None => Code::Internal,
    };
    Status::new(code, format!("meridian: cannot create a snapshot: {error}"))
}

type Sender = mpsc::Sender<Result<Bytes, Status>>;

/// The input of one snapshot thread.
struct Job {
    checkpoint: Checkpoint,
    member: Member,
    messages: Sender,
    metrics: Arc<Metrics>,
    runtime: Handle,
    started: Instant,
    _permit: OwnedSemaphorePermit,
}

impl Job {
    fn run(self) {
        // Best effort: the snapshot also works at normal priority.
        rustix::process::nice(NICE).ok();
        let Self { checkpoint, member, messages, metrics, runtime, started, _permit } = self;
        let result = Export::new(checkpoint, member).and_then(|export| {
            // Dropping the sender ends the warning task.
            let (_running, finished) = oneshot::channel();
            runtime.spawn(warn_while_slow(export.bytes(), started, finished));
            send(&export, messages.clone(), &metrics, started)
        });
        if let Err(error) = result {
            if error.kind() == io::ErrorKind::BrokenPipe {
                tracing::info!(
                    took = go_duration(started.elapsed()),
                    "snapshot canceled by the client"
                );
            } else {
                tracing::error!(%error, "cannot create a snapshot");
                messages.blocking_send(Err(failed(&error))).ok();
            }
        }
        metrics.store.snapshot.observe(started.elapsed());
    }
}

fn send(
    export: &Export,
    messages: Sender,
    metrics: &Arc<Metrics>,
    started: Instant,
) -> io::Result<()> {
    let total = export.bytes();
    let size = human_size(export.bytes());
    let version = export.version().to_string();
    tracing::info!(
        "total-bytes" = total,
        size,
        "storage-version" = version,
        "sending database snapshot to client"
    );
    let blobs = export.write(BlobWriter::new(total, version.clone(), messages, metrics))?;
    let (checksum, messages) = blobs.finish();
    tracing::info!(
        "total-bytes" = total,
        "checksum-size" = checksum.len(),
        "sending database sha256 checksum to client"
    );
    let last =
        pb::SnapshotResponse { blob: checksum, version: version.clone(), ..Default::default() };
    send_message(&messages, frame(&last))?;
    tracing::info!(
        "total-bytes" = total,
        size,
        took = go_duration(started.elapsed()),
        "storage-version" = version,
        "successfully sent database snapshot to client"
    );
    Ok(())
}

/// Warns periodically about a slow transfer until it finishes.
async fn warn_while_slow(total: u64, started: Instant, mut finished: oneshot::Receiver<()>) {
    let interval = Duration::from_secs_f64(total as f64 / SLOW_RATE).max(SLOW_AFTER);
    while tokio::time::timeout(interval, &mut finished).await.is_err() {
        tracing::warn!(
            taking = go_duration(started.elapsed()),
            bytes = total,
            size = human_size(total),
            "snapshotting taking too long to transfer"
        );
    }
}

/// Blocks until the queue has room. Returns `BrokenPipe` if the client has disconnected.
fn send_message(messages: &Sender, message: Bytes) -> io::Result<()> {
    messages.blocking_send(Ok(message)).map_err(|_| io::ErrorKind::BrokenPipe.into())
}

/// Splits the database into `SnapshotResponse` messages and computes its checksum.
struct BlobWriter {
    messages: Sender,
    throttle: Throttle,
    progress: jobs::Job,
    total: u64,
    checksum: Context,
    version: String,
    /// Bytes not yet sent, including those of the current message.
    left: u64,
    /// The message being filled, and the start and end offsets of its blob.
    message: BytesMut,
    blob_start: usize,
    end: usize,
}

impl BlobWriter {
    fn new(total: u64, version: String, messages: Sender, metrics: &Arc<Metrics>) -> Self {
        let checksum = Context::new(&SHA256);
        let message = BytesMut::new();
        let mut blobs = Self {
            messages,
            throttle: Throttle::new(Arc::clone(metrics)),
            progress: metrics.jobs.start("sending a snapshot", jobs::Unit::Bytes),
            total,
            checksum,
            version,
            left: total,
            message,
            blob_start: 0,
            end: 0,
        };
        blobs.begin();
        blobs
    }

    /// Starts the next message. Its length follows from the bytes left.
    fn begin(&mut self) {
        let blob = self.left.min(BLOB_SIZE);
        let remaining = self.left - blob;
        let version_length = self.version.len() as u64;
        let suffix_length = key_len(4) + encoded_len_varint(version_length) + self.version.len();
        let mut length = key_len(3) + encoded_len_varint(blob) + blob as usize + suffix_length;
        if remaining > 0 {
            length += key_len(2) + encoded_len_varint(remaining);
        }
        let mut message = BytesMut::with_capacity(PREFIX + length);
        put_prefix(&mut message, length);
        if remaining > 0 {
            encode_key(2, WireType::Varint, &mut message);
            encode_varint(remaining, &mut message);
        }
        encode_key(3, WireType::LengthDelimited, &mut message);
        encode_varint(blob, &mut message);
        self.blob_start = message.len();
        self.end = message.len() + blob as usize;
        self.message = message;
    }

    /// Sends the current message, whose blob is complete.
    fn close(&mut self) -> io::Result<()> {
        self.checksum.update(&self.message[self.blob_start..self.end]);
        self.left -= (self.end - self.blob_start) as u64;
        self.progress.update(self.total - self.left, self.total);
        encode_key(4, WireType::LengthDelimited, &mut self.message);
        encode_varint(self.version.len() as u64, &mut self.message);
        self.message.put_slice(self.version.as_bytes());
        send_message(&self.messages, self.message.split().freeze())?;
        if (self.left / BLOB_SIZE).is_multiple_of(BLOBS_PER_PAUSE) {
            self.throttle.pause();
        }
        self.begin();
        Ok(())
    }

    /// Returns the checksum and the channel to send it on.
    fn finish(self) -> (Bytes, Sender) {
        assert_eq!(self.left, 0, "the database is shorter than its announced size");
        self.progress.finish();
        (Bytes::copy_from_slice(self.checksum.finish().as_ref()), self.messages)
    }
}

impl Write for BlobWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.left == 0 {
            return Err(io::Error::other("the database is longer than its announced size"));
        }
        let taken = bytes.len().min(self.end - self.message.len());
        self.message.put_slice(&bytes[..taken]);
        if self.message.len() == self.end {
            self.close()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
