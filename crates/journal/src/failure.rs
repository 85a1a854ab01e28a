//! The failure of a store as a value, and the way from the thread that meets it to the store's
//! owner.
//!
//! A process may run many stores, so no part of one ends the process. A part that cannot go on
//! reports to the store's [`FailureSignal`] instead, and the commit loop then stops. The types
//! stand in this crate because it is the lowest that starts threads and tasks.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use futures::FutureExt;
use tokio::sync::watch;
use tracing::{Instrument, Span};

/// The reason why a running store cannot go on. Everything that it acknowledged is durable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreFailure {
    /// A write or a sync of the file journal failed. The text names the file and the error.
    #[error("{0}")]
    Disk(String),
    /// A thread or a task of the store panicked, so the store's state in memory cannot be trusted.
    #[error("panic in {part}: {message}")]
    Panic {
        /// The thread or the task, such as "the commit loop".
        part: &'static str,
        /// The message of the panic.
        message: String,
    },
}

impl StoreFailure {
    /// Describes a panic of `part`, from the payload that [`catch_unwind`] returned.
    #[must_use]
    pub fn of_panic(part: &'static str, payload: &(dyn Any + Send)) -> Self {
        let formatted = payload.downcast_ref::<String>().map(String::as_str);
        let literal = payload.downcast_ref::<&str>().copied();
        let message = formatted.or(literal).unwrap_or("no message").to_owned();
        Self::Panic { part, message }
    }
}

/// Holds the first failure of one start of a store. Clones share it, and it is never reset.
///
/// Every thread and task that a store cannot do without runs inside [`guard`](Self::guard) or
/// [`guard_task`](Self::guard_task). Otherwise a panic would end that part alone, and the store
/// would go on without it. Work for a single request or connection needs no guard, because its
/// client sees the failure.
#[derive(Clone, Debug)]
pub struct FailureSignal {
    first: watch::Sender<Option<StoreFailure>>,
    /// The guards enter it, so that the log lines of all parts of a store can name the store.
    span: Span,
}

impl Default for FailureSignal {
    fn default() -> Self {
        Self::within(Span::none())
    }
}

impl FailureSignal {
    /// A signal whose guarded work runs in `span`.
    #[must_use]
    pub fn within(span: Span) -> Self {
        Self { first: watch::Sender::default(), span }
    }

    /// Records `failure`, unless there is one already: later failures are usually consequences of
    /// the first.
    pub fn report(&self, failure: StoreFailure) {
        self.first.send_if_modified(|first| {
            let is_first = first.is_none();
            first.get_or_insert(failure);
            is_first
        });
    }

    /// The failure, if there has been one.
    #[must_use]
    pub fn get(&self) -> Option<StoreFailure> {
        self.first.borrow().clone()
    }

    /// Waits until there is a failure.
    pub async fn wait(&self) -> StoreFailure {
        let mut first = self.first.subscribe();
        loop {
            if let Some(failure) = first.borrow_and_update().clone() {
                return failure;
            }
            first.changed().await.expect("`self` is a sender");
        }
    }

    /// Runs `work`, and reports its panic as a failure of `part`.
    pub fn guard(&self, part: &'static str, work: impl FnOnce()) {
        let _entered = self.span.enter();
        // What the panic has left half changed belongs to the store, which stops.
        if let Err(payload) = catch_unwind(AssertUnwindSafe(work)) {
            self.report(StoreFailure::of_panic(part, &*payload));
        }
    }

    /// As [`guard`](Self::guard), for a future.
    pub fn guard_task<F: Future<Output = ()>>(
        &self,
        part: &'static str,
        work: F,
    ) -> impl Future<Output = ()> + use<F> {
        let signal = self.clone();
        AssertUnwindSafe(work.instrument(self.span.clone())).catch_unwind().map(move |ended| {
            if let Err(payload) = ended {
                signal.report(StoreFailure::of_panic(part, &*payload));
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_failure_is_kept_and_wakes_who_waits() {
        let signal = FailureSignal::default();
        let mut waiting = Box::pin(signal.wait());
        signal.guard("a quiet thread", || {});
        assert_eq!((&mut waiting).now_or_never(), None);

        signal.guard("a thread", || panic!("slot {}", 7));
        signal.report(StoreFailure::Disk("a consequence".to_owned()));

        let failure = waiting.now_or_never().expect("a failure");
        assert_eq!(failure.to_string(), "panic in a thread: slot 7");
        assert_eq!(signal.get(), Some(failure));
    }

    #[test]
    fn a_panic_of_a_task_is_reported() {
        let signal = FailureSignal::default();
        futures::executor::block_on(signal.guard_task("a task", async { panic!("broken") }));
        assert_eq!(signal.get().expect("a failure").to_string(), "panic in a task: broken");
    }
}
