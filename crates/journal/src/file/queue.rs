//! The bounded queue from which the writer thread takes batches of requests.

use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures::channel::oneshot;
use parking_lot::{Condvar, Mutex};

use crate::{Append, Body, JournalError, Nonce, Slot, Successor};

/// The limit on unanswered requests, including those that wait for an earlier slot.
const MAX_REQUESTS: usize = 8192;
/// The limit on the total size of their bodies. A single request may exceed it.
const MAX_BYTES: usize = 256 << 20;
/// The limits of a batch, which costs one write and one sync.
const BATCH_REQUESTS: usize = 1024;
const BATCH_BYTES: usize = 8 << 20;

pub(crate) struct AppendRequest {
    pub(crate) slot: Slot,
    pub(crate) nonce: Nonce,
    pub(crate) body: Body,
    pub(crate) reply: oneshot::Sender<Append>,
}

/// Receives the tail of the sealed log.
pub(crate) type SealReply = oneshot::Sender<Result<Slot, JournalError>>;

pub(crate) enum Request {
    Append(AppendRequest),
    Seal(Successor, SealReply),
}

impl Request {
    fn bytes(&self) -> usize {
        match self {
            Self::Append(append) => append.body.len(),
            Self::Seal(..) => 0,
        }
    }
}

/// The reason why a request was not queued.
pub(crate) enum PushError {
    /// The queue is at its limit; the caller may retry.
    Full,
    /// The writer has stopped.
    Closed,
}

/// The result of [`Queue::take`].
pub(crate) enum Taken {
    Batch(Vec<Request>),
    /// The timeout expired.
    Idle,
    /// The queue is closed and empty.
    Closed,
}

#[derive(Default)]
struct QueueState {
    requests: VecDeque<Request>,
    /// Unanswered requests, whether queued or already taken by the writer.
    in_flight: usize,
    bytes: usize,
    closed: bool,
}

impl QueueState {
    fn batch(&mut self) -> Vec<Request> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while batch.len() < BATCH_REQUESTS && bytes < BATCH_BYTES {
            let Some(request) = self.requests.pop_front() else { break };
            bytes += request.bytes();
            batch.push(request);
        }
        batch
    }
}

/// The requests that wait for the writer.
#[derive(Default)]
pub(crate) struct Queue {
    state: Mutex<QueueState>,
    arrived: Condvar,
    /// The next frame should begin a new segment.
    pub(crate) roll_requested: AtomicBool,
}

impl Queue {
    pub(crate) fn push(&self, request: Request) -> Result<(), PushError> {
        let mut state = self.state.lock();
        let bytes = state.bytes + request.bytes();
        if state.closed {
            return Err(PushError::Closed);
        }
        if state.in_flight >= MAX_REQUESTS || (bytes > MAX_BYTES && state.in_flight > 0) {
            return Err(PushError::Full);
        }
        state.bytes = bytes;
        state.in_flight += 1;
        state.requests.push_back(request);
        self.arrived.notify_one();
        Ok(())
    }

    /// Releases the capacity held by answered requests.
    pub(crate) fn release(&self, requests: usize, bytes: usize) {
        let mut state = self.state.lock();
        assert!(state.in_flight >= requests && state.bytes >= bytes, "more replies than requests");
        state.in_flight -= requests;
        state.bytes -= bytes;
    }

    /// Rejects further requests. The writer still processes the queued ones.
    pub(crate) fn close(&self) {
        self.state.lock().closed = true;
        self.arrived.notify_one();
    }

    /// Closes the queue and drops the queued requests, which wakes their callers. Used when the
    /// writer is gone.
    pub(crate) fn abandon(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.requests.clear();
    }

    /// Waits for the next batch, for at most `timeout` if given.
    pub(crate) fn take(&self, timeout: Option<Duration>) -> Taken {
        let mut state = self.state.lock();
        while state.requests.is_empty() {
            if state.closed {
                return Taken::Closed;
            }
            match timeout {
                None => self.arrived.wait(&mut state),
                Some(timeout) => {
                    if self.arrived.wait_for(&mut state, timeout).timed_out()
                        && state.requests.is_empty()
                        && !state.closed
                    {
                        return Taken::Idle;
                    }
                }
            }
        }
        Taken::Batch(state.batch())
    }

    /// The next batch, if there is one.
    pub(crate) fn try_take(&self) -> Option<Vec<Request>> {
        Some(self.state.lock().batch()).filter(|batch| !batch.is_empty())
    }
}
