//! A channel that is bounded in messages and in bytes, so that a slow receiver slows down its peer.

use std::collections::VecDeque;

use tokio::sync::mpsc;

/// The sending half.
pub(super) struct Queue<T> {
    sender: mpsc::Sender<T>,
    /// The sizes of queued messages, oldest first. Some may have been received since.
    sizes: VecDeque<usize>,
    bytes: usize,
    max_bytes: usize,
}

impl<T> Queue<T> {
    pub(super) fn new(max_messages: usize, max_bytes: usize) -> (Self, mpsc::Receiver<T>) {
        let (sender, receiver) = mpsc::channel(max_messages);
        (Self { sender, sizes: VecDeque::new(), bytes: 0, max_bytes }, receiver)
    }

    /// Waits for room; an empty queue takes a message of any size. False if the receiver is gone.
    pub(super) async fn send(&mut self, message: T, size: usize) -> bool {
        self.forget_taken();

        // The receiver is a plain channel, which reports free places but not bytes. It takes
        // messages in order, though, so a number of bytes can be turned into a number of places:
        // count how many of the newest messages may stay beside this one.
        let mut kept = self.sizes.len();
        let mut bytes = self.bytes.saturating_add(size);
        for oldest in &self.sizes {
            if bytes <= self.max_bytes {
                break;
            }
            bytes -= oldest;
            kept -= 1;
        }

        // The message fits once this many places are free.
        let free = self.sender.max_capacity() - kept;
        let Ok(permits) = self.sender.reserve_many(free).await else { return false };
        drop(permits);

        self.forget_taken();
        self.sizes.push_back(size);
        self.bytes += size;
        self.sender.send(message).await.is_ok()
    }

    /// Waits until the receiver is dropped.
    pub(super) async fn closed(&self) {
        self.sender.closed().await;
    }

    fn forget_taken(&mut self) {
        let waiting = self.sender.max_capacity() - self.sender.capacity();
        while self.sizes.len() > waiting {
            self.bytes -= self.sizes.pop_front().unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn bytes_and_messages_are_bounded_and_room_is_made_by_taking() {
        let (mut queue, mut receiver) = Queue::new(4, 100);
        assert!(queue.send(1, 60).now_or_never().unwrap());
        assert!(queue.send(2, 40).now_or_never().unwrap());
        assert!(queue.send(3, 1).now_or_never().is_none(), "too many bytes");
        assert_eq!(receiver.recv().await, Some(1));
        assert!(queue.send(3, 1).now_or_never().unwrap());
        assert!(queue.send(4, 0).now_or_never().unwrap());
        assert!(queue.send(5, 0).now_or_never().unwrap());
        assert!(queue.send(6, 0).now_or_never().is_none(), "too many messages");
        for expected in [2, 3, 4] {
            assert_eq!(receiver.recv().await, Some(expected));
        }
        // A message above the limit passes alone.
        assert!(queue.send(7, 1000).now_or_never().is_none());
        assert_eq!(receiver.recv().await, Some(5));
        assert!(queue.send(7, 1000).now_or_never().unwrap());
        assert!(queue.send(8, 0).now_or_never().is_none());
        assert_eq!(receiver.recv().await, Some(7));
        assert!(queue.send(8, 0).now_or_never().unwrap());
    }

    #[tokio::test]
    async fn a_waiting_sender_notices_a_dropped_receiver() {
        let (mut queue, receiver) = Queue::new(1, 100);
        assert!(queue.send(1, 1).await);
        let waiting = tokio::spawn(async move { queue.send(2, 1).await });
        tokio::time::sleep(Duration::from_millis(10)).await;
        drop(receiver);
        assert!(!waiting.await.unwrap());
    }
}
