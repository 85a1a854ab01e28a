//! The replies to a batch, held back until its sync has completed.

use super::queue::{AppendRequest, Queue, SealReply};
use crate::{Append, JournalError, Slot};

enum Reply {
    Append(AppendRequest, Append),
    Seal(SealReply, Result<Slot, JournalError>),
}

/// The outcomes that the writer has decided since its last sync.
#[derive(Default)]
pub(crate) struct Replies(Vec<Reply>);

impl Replies {
    pub(crate) fn append(&mut self, append: AppendRequest, outcome: Append) {
        self.0.push(Reply::Append(append, outcome));
    }

    pub(crate) fn seal(&mut self, reply: SealReply, outcome: Result<Slot, JournalError>) {
        self.0.push(Reply::Seal(reply, outcome));
    }

    /// Sends the replies. If the journal has failed, every outcome is reported as unknown,
    /// because it was decided on frames that may or may not have reached the disk.
    pub(crate) fn send(&mut self, queue: &Queue, failure: Option<&str>) {
        let bytes = |pending: &Reply| match pending {
            Reply::Append(append, _) => append.body.len(),
            Reply::Seal(..) => 0,
        };
        queue.release(self.0.len(), self.0.iter().map(bytes).sum());

        let failure = failure.map(|reason| JournalError::Failed(reason.into()));
        // The receiver may be gone: dropping the future does not cancel a request.
        for pending in self.0.drain(..) {
            match (pending, failure.clone()) {
                (Reply::Append(append, outcome), None) => drop(append.reply.send(outcome)),
                (Reply::Append(append, _), Some(reason)) => {
                    drop(append.reply.send(Append::Unknown(reason)));
                }
                (Reply::Seal(reply, outcome), None) => drop(reply.send(outcome)),
                (Reply::Seal(reply, _), Some(reason)) => drop(reply.send(Err(reason))),
            }
        }
    }
}
