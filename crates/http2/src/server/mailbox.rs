//! Tells a connection's task why it was woken, so that it polls only the futures concerned.

use std::sync::Arc;
use std::task::{Wake, Waker};

use parking_lot::Mutex;

use super::queue::Queue;
use crate::protocol::frame::StreamId;
use crate::protocol::{Key, Streams};

/// A reason to run the connection's task.
#[derive(Clone, Copy)]
pub(super) enum Notice {
    /// A handler or a response body can make progress.
    Call(Key),
    /// A timer or the shutdown signal has fired.
    Control,
    /// A handler has read request data.
    Read(Read),
    /// A handler wants the rest of a large request.
    Widen(Key, StreamId),
}

#[derive(Clone, Copy)]
pub(super) struct Read {
    pub(super) key: Key,
    pub(super) id: StreamId,
    pub(super) bytes: usize,
}

/// The notices for one connection, from any thread. Only the first notice after the task has
/// parked wakes it.
#[derive(Clone, Default)]
pub(super) struct Mailbox(Arc<Mutex<Notices>>);

#[derive(Default)]
struct Notices {
    calls: Queue,
    control: bool,
    reads: Vec<Read>,
    widenings: Vec<(Key, StreamId)>,
    parked: Option<Waker>,
}

impl Mailbox {
    pub(super) fn post(&self, notice: Notice) {
        let mut notices = self.0.lock();
        match notice {
            Notice::Call(key) => notices.calls.push(key),
            Notice::Control => notices.control = true,
            Notice::Read(read) => notices.reads.push(read),
            Notice::Widen(key, id) => notices.widenings.push((key, id)),
        }

        let parked = notices.parked.take();
        drop(notices);
        if let Some(task) = parked {
            task.wake();
        }
    }

    /// A waker that posts `notice`.
    pub(super) fn waker(&self, notice: Notice) -> Waker {
        Arc::new(NoticeWaker { mailbox: self.clone(), notice }).into()
    }

    /// Notes that the task is running. Returns true if [`Notice::Control`] was posted.
    pub(super) fn resume(&self) -> bool {
        let mut notices = self.0.lock();
        notices.parked = None;
        std::mem::take(&mut notices.control)
    }

    /// Passes the woken calls to `woken`, and updates the windows.
    pub(super) fn collect(&self, woken: impl FnMut(Key), streams: &mut Streams) {
        let mut notices = self.0.lock();
        std::iter::from_fn(|| notices.calls.pop()).for_each(woken);
        notices.reads.drain(..).for_each(|read| streams.release(read.key, read.id, read.bytes));
        notices.widenings.drain(..).for_each(|(key, id)| streams.widen_window(key, id));
    }

    /// Registers `task` for the next notice. Returns false if one is already waiting.
    pub(super) fn park(&self, task: &Waker) -> bool {
        let mut notices = self.0.lock();

        // The check and the registration are under one lock, so no notice can fall between them.
        let is_empty = notices.calls.is_empty()
            && notices.reads.is_empty()
            && notices.widenings.is_empty()
            && !notices.control;
        notices.parked = is_empty.then(|| task.clone());
        is_empty
    }
}

struct NoticeWaker {
    mailbox: Mailbox,
    notice: Notice,
}

impl Wake for NoticeWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.mailbox.post(self.notice);
    }
}
