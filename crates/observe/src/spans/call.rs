//! The span of one sampled call, divided into consecutive stages.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use engine::CommitTimes;
use parking_lot::Mutex;
use rand::RngExt;
use wire::grpc::{Code, Status};

use super::Spans;
use crate::method::MethodName;

/// Limit on stages per call. A call that reads repeatedly keeps only its first stages.
const MAX_STAGES: usize = 16;

/// The trace id and parent span of a call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) trace: [u8; 16],
    pub(super) parent: Option<[u8; 8]>,
}

/// A sampled call in progress, shared by its handler and its meter.
#[derive(Debug)]
pub struct CallSpan {
    spans: Arc<Spans>,
    name: MethodName,
    origin: Origin,
    began: SystemTime,
    clock: Instant,
    stages: Mutex<Stages>,
}

#[derive(Debug)]
struct Stages {
    done: Vec<Stage>,
    /// The end of the last stage, relative to the start of the call.
    last: Duration,
}

/// A finished stage. Times are relative to the start of the call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stage {
    pub(super) name: &'static str,
    pub(super) from: Duration,
    pub(super) to: Duration,
}

/// A finished call, queued for export.
#[derive(Debug)]
pub(super) struct Finished {
    pub(super) name: MethodName,
    pub(super) origin: Origin,
    pub(super) span: [u8; 8],
    /// Unix time.
    pub(super) began: Duration,
    pub(super) took: Duration,
    pub(super) stages: Vec<Stage>,
    pub(super) code: Code,
    /// The error message, if any.
    pub(super) message: String,
}

impl Finished {
    pub(super) fn spans(&self) -> u64 {
        1 + self.stages.len() as u64
    }
}

impl CallSpan {
    pub(super) fn begin(spans: Arc<Spans>, name: MethodName, origin: Origin) -> Self {
        let stages = Mutex::new(Stages { done: Vec::with_capacity(8), last: Duration::ZERO });
        let began = SystemTime::now();
        let clock = Instant::now();
        Self { spans, name, origin, began, clock, stages }
    }

    /// Ends the stage `name` now.
    pub fn step(&self, name: &'static str) {
        let now = self.clock.elapsed();
        self.stages.lock().step(name, now);
    }

    /// Ends the stage `before` at `began`, and the stage `name` now.
    pub fn steps_around(&self, before: &'static str, began: Instant, name: &'static str) {
        let then = began.saturating_duration_since(self.clock);
        let now = self.clock.elapsed();
        let mut stages = self.stages.lock();
        stages.step(before, then);
        stages.step(name, now);
    }

    /// Adds the commit stages of a command that was proposed when the last stage ended.
    pub fn ordered(&self, times: &CommitTimes) {
        let mut stages = self.stages.lock();
        let queued = stages.last;
        let since = |time: Duration| queued + time.saturating_sub(times.queued);
        stages.step("order", since(times.sent));
        stages.step("append", since(times.durable));
        stages.step("apply", since(times.applied));
    }

    /// Ends the call and queues its spans.
    pub fn finish(&self, code: Code, status: Option<&Status>) {
        self.step("reply");
        let took = self.clock.elapsed();
        let stages = std::mem::take(&mut self.stages.lock().done);
        self.spans.finish(Finished {
            name: self.name,
            origin: self.origin,
            span: rand::rng().random(),
            began: self.began.duration_since(UNIX_EPOCH).unwrap_or_default(),
            took,
            stages,
            code,
            message: status.map(|status| status.message.to_string()).unwrap_or_default(),
        });
    }
}

impl Stages {
    fn step(&mut self, name: &'static str, to: Duration) {
        let from = self.last;
        let to = to.max(self.last);
        self.last = to;
        if self.done.len() < MAX_STAGES {
            self.done.push(Stage { name, from, to });
        }
    }
}

tokio::task_local! {
    static CALL: Arc<CallSpan>;
}

/// Returns the span of the current task's call, if it is sampled.
#[must_use]
pub fn current() -> Option<Arc<CallSpan>> {
    CALL.try_with(Arc::clone).ok()
}

/// Runs `work` with `span` as the [`current`] span.
pub async fn within<F: Future>(span: Option<Arc<CallSpan>>, work: F) -> F::Output {
    let mut work = pin!(work);
    poll_fn(|cx| match &span {
        Some(span) => CALL.sync_scope(Arc::clone(span), || work.as_mut().poll(cx)),
        None => work.as_mut().poll(cx),
    })
    .await
}
