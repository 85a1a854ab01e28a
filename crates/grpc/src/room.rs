//! Bounds the memory of large requests, from their first bytes until they are answered.
//!
//! A request that is larger than the [window](RequestRoom::window) needs a [`Seat`] before the rest
//! of it is read. While it waits, flow control keeps that rest with the client. Small requests need
//! no seat, so large ones never delay them.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use budget::{Charge, MemoryBudget, Purpose};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};
use wire::grpc::{Code, Limit, Status};

use super::charges::TOO_MANY_REQUESTS;

/// This many waiting requests take as much memory as those that have a seat.
const WINDOWS_PER_ROOM: usize = 512;
const MIN_WINDOW: usize = 8 << 10;
/// The longest wait for a seat, which is also the longest wait for the journal.
const MAX_WAIT: Duration = Duration::from_secs(7);
/// While others wait, a request keeps its seat only if so many bytes of it arrive in each period.
const MIN_PROGRESS: usize = 32 << 10;
const PROGRESS_PERIOD: Duration = Duration::from_secs(2);

const TOO_SLOW: Status = Status::fixed(
    Code::Unavailable,
    "meridian: a large request arrived too slowly while others waited for its memory; send it \
     again, or raise --memory-limit",
)
.at_limit(Limit::Queue);

/// One connection's way to the memory that all large requests of a server share.
#[derive(Clone)]
pub struct RequestRoom(Arc<Door>);

struct Door {
    room: Arc<Room>,
    /// Lets one request of the connection queue at a time. Otherwise a client that died with a
    /// hundred requests would be given a hundred seats, one after the other, before anybody else.
    first_in_line: Mutex<()>,
}

struct Room {
    bytes: usize,
    free: Arc<Semaphore>,
    waiting: AtomicUsize,
    /// Each account of a host has a room of its own, and its seats are charged to it.
    budget: Option<MemoryBudget>,
}

impl RequestRoom {
    /// A room of `bytes`.
    #[must_use]
    pub fn new(bytes: u32, budget: Option<MemoryBudget>) -> Self {
        let bytes = bytes as usize;
        let free = Arc::new(Semaphore::new(bytes));
        Self::door_to(Arc::new(Room { bytes, free, waiting: AtomicUsize::new(0), budget }))
    }

    fn door_to(room: Arc<Room>) -> Self {
        Self(Arc::new(Door { room, first_in_line: Mutex::new(()) }))
    }

    /// The same room, for another connection.
    pub fn for_connection(&self) -> Self {
        Self::door_to(Arc::clone(&self.0.room))
    }

    /// The bytes of a request that a client may send without a seat.
    pub fn window(&self) -> usize {
        (self.0.room.bytes / WINDOWS_PER_ROOM).max(MIN_WINDOW)
    }

    /// Waits until `bytes` are free. A request that is larger than the room gets all of it.
    pub async fn enter(&self, bytes: usize) -> Result<Seat, Status> {
        let room = &self.0.room;
        let bytes = bytes.min(room.bytes) as u32;

        let permit = match Arc::clone(&room.free).try_acquire_many_owned(bytes) {
            Ok(permit) => permit,
            Err(_) => timeout(MAX_WAIT, self.queue(bytes)).await.map_err(|_| TOO_MANY_REQUESTS)?,
        };
        let charge = |budget: &MemoryBudget| {
            budget.charge(Purpose::Call, bytes as usize).ok_or(TOO_MANY_REQUESTS)
        };
        Ok(Seat {
            room: Arc::clone(room),
            _charge: room.budget.as_ref().map(charge).transpose()?,
            _permit: permit,
            next_check: Instant::now() + PROGRESS_PERIOD,
            received_at_check: 0,
        })
    }

    async fn queue(&self, bytes: u32) -> OwnedSemaphorePermit {
        let room = &self.0.room;

        // Counted before the connection's own line, so that a request which waits there also makes
        // a stalled one give up its seat.
        let _waiting = Waiting::at(room);
        let _first = self.0.first_in_line.lock().await;
        let permit = Arc::clone(&room.free).acquire_many_owned(bytes).await;
        permit.expect("nothing closes the semaphore")
    }
}

/// Counts a request as waiting until it gets a seat or is cancelled.
struct Waiting<'a>(&'a Room);

impl<'a> Waiting<'a> {
    fn at(room: &'a Room) -> Self {
        room.waiting.fetch_add(1, Relaxed);
        Self(room)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Relaxed);
    }
}

/// The memory of one large request. Dropping it lets the next one in.
pub struct Seat {
    room: Arc<Room>,
    _permit: OwnedSemaphorePermit,
    _charge: Option<Charge>,
    next_check: Instant,
    received_at_check: usize,
}

impl Seat {
    /// Waits for `more` of a request of which `received` bytes are there. Fails if the client has
    /// all but stopped sending and others wait, since it could hold them up for ever.
    pub async fn receive<T>(
        &mut self,
        received: usize,
        more: impl Future<Output = T>,
    ) -> Result<T, Status> {
        let mut more = pin!(more);
        loop {
            if let Ok(more) = timeout_at(self.next_check, &mut more).await {
                return Ok(more);
            }

            let is_slow = received < self.received_at_check + MIN_PROGRESS;
            if is_slow && self.room.waiting.load(Relaxed) > 0 {
                // The limit is not a tenant's to raise.
                return Err(if self.room.budget.is_some() { TOO_MANY_REQUESTS } else { TOO_SLOW });
            }
            self.next_check = Instant::now() + PROGRESS_PERIOD;
            self.received_at_check = received;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::{FutureExt, poll};
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_large_request_waits_for_a_seat_for_seven_seconds() {
        let room = RequestRoom::new(100, None);
        let whole_room = room.enter(1000).await.unwrap();

        let started = Instant::now();
        assert_eq!(room.enter(1).await.err(), Some(TOO_MANY_REQUESTS));
        assert_eq!(started.elapsed().as_secs(), 7);

        let mut next = pin!(room.enter(100));
        assert!(poll!(&mut next).is_pending());
        drop(whole_room);
        assert!(next.await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_request_loses_its_seat_only_to_one_that_waits() {
        let room = RequestRoom::new(100, None);
        let mut seat = room.enter(100).await.unwrap();
        assert!(seat.receive(0, sleep(Duration::from_secs(61))).await.is_ok());

        let mut other = pin!(room.enter(1));
        assert!(poll!(&mut other).is_pending());
        for part in 1..=5 {
            let slow_but_steady = seat.receive(part * MIN_PROGRESS, sleep(PROGRESS_PERIOD));
            assert!(slow_but_steady.await.is_ok());
        }
        assert_eq!(seat.receive(5 * MIN_PROGRESS, pending::<()>()).await, Err(TOO_SLOW));
    }

    #[tokio::test(start_paused = true)]
    async fn connections_take_turns() {
        let busy = RequestRoom::new(100, None);
        let other = busy.for_connection();
        let seat = busy.enter(100).await.unwrap();
        let mut queue = [&busy, &busy, &other].map(|room| Box::pin(room.enter(100)));
        assert!(queue.iter_mut().all(|request| request.now_or_never().is_none()));

        let [first, mut second, of_other] = queue;
        drop(seat);
        drop(first.await.unwrap());
        assert!(poll!(&mut second).is_pending());
        assert!(of_other.now_or_never().is_some_and(|seat| seat.is_ok()));
    }
}
