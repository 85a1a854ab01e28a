//! Ends the calls that have no end of their own when the server shuts down: watches, keep-alives,
//! and waiting for a lock or an election. The server then waits only for calls that will finish.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Waker};

use futures::{Stream, stream};
use grpc::Status;
use tokio::sync::Notify;
use wire::status::STOPPED;

type Responses<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The beginning of one server's shutdown. Calls end with UNAVAILABLE, which makes clients try
/// another member.
#[derive(Clone, Default)]
pub(super) struct Shutdown {
    has_begun: Arc<AtomicBool>,
    begins: Arc<Notify>,
}

impl Shutdown {
    pub(super) fn begin(&self) {
        self.has_begun.store(true, Ordering::SeqCst);
        self.begins.notify_waiters();
    }

    /// Runs `call` until the shutdown begins.
    pub(super) async fn interrupt<T>(
        &self,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        // Created before the flag is read, so that one of the two shows a shutdown.
        let begins = self.begins.notified();
        if self.has_begun.load(Ordering::SeqCst) {
            return Err(STOPPED);
        }
        tokio::select! {
            biased;
            result = call => result,
            () = begins => Err(STOPPED),
        }
    }

    /// Passes `responses` on until the shutdown begins.
    pub(super) fn interrupt_stream<T: 'static>(&self, responses: Responses<T>) -> Responses<T> {
        let mut begins = Box::pin(Arc::clone(&self.begins).notified_owned());
        let has_begun = Arc::clone(&self.has_begun);
        let mut registered: Option<Waker> = None;
        let mut open = Some(responses);

        Box::pin(stream::poll_fn(move |cx| {
            let Some(responses) = &mut open else { return Poll::Ready(None) };

            // Polling `begins` takes a lock that all streams share, so it is done once for each
            // waker.
            let mut is_over = has_begun.load(Ordering::SeqCst);
            if !is_over && !registered.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                registered = Some(cx.waker().clone());
                is_over = begins.as_mut().poll(cx).is_ready();
            }
            if is_over {
                open = None;
                return Poll::Ready(Some(Err(STOPPED)));
            }
            responses.as_mut().poll_next(cx)
        }))
    }
}
