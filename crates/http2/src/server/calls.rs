//! Schedules the calls of one connection, in turns.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::task::coop::has_budget_remaining;
use tokio::time::Instant;

use super::mailbox::{Mailbox, Notice};
use super::request::{BodyWriter, RequestBody};
use super::response::{Body, Pause, Response, Sender};
use super::turns::{Lane, Need, Turns, has_room};
use crate::error::{ErrorCode, Violation};
use crate::head::Head;
use crate::protocol::{Event, Key, Streams};

/// Maximum turns between two writes.
const TURNS_PER_ROUND: usize = 128;
/// A round of slow calls ends after this time.
const ROUND_TIME: Duration = Duration::from_millis(1);
/// A turn that takes this time or sends this much puts its call into the long lane.
const LONG_TURN_TIME: Duration = Duration::from_micros(100);
const LONG_TURN_BYTES: usize = 16 << 10;
/// Maximum streams of one read that are reset before they start (rapid reset, CVE-2023-44487).
const MAX_EARLY_RESETS: usize = 256;

enum State<F, B> {
    Closed,
    /// The handler starts after the current read, which usually brings the whole body.
    Received {
        head: Head,
        body: Vec<u8>,
        ended: bool,
    },
    Handling(Pin<Box<F>>),
    Responding(Sender<B>),
}

/// The call of the stream that has this key. Successive streams share the waker, so a call
/// may be polled without cause.
struct Call<F, B> {
    state: State<F, B>,
    writer: Option<BodyWriter>,
    waker: Waker,
    lane: Lane,
    /// The size of the part of its response that waits to be sent.
    held: usize,
}

impl<F, B> Call<F, B> {
    /// `held` is the sum over all calls.
    fn close(&mut self, held: &mut usize) {
        self.state = State::Closed;
        self.writer = None;
        self.lane = Lane::Short;
        self.hold(0, held);
    }

    fn hold(&mut self, bytes: usize, held: &mut usize) {
        *held = *held + bytes - std::mem::replace(&mut self.held, bytes);
    }
}

/// Why a round of turns ended.
#[derive(PartialEq, Eq)]
pub(super) enum Round {
    Complete,
    /// Its time is over, and other tasks should run.
    Overtime,
}

/// One call for each open stream. A reset drops the call at once, so the limit on streams also
/// bounds the work in progress.
pub(super) struct Calls<H, F, B> {
    handler: H,
    mailbox: Mailbox,
    calls: Vec<Call<F, B>>,
    turns: Turns,
    unstarted: usize,
    early_resets: usize,
    /// The sum of [`Call::held`].
    held: usize,
}

impl<H, F, B> Calls<H, F, B>
where
    H: FnMut(Head, RequestBody) -> F,
    F: Future<Output = Response<B>>,
    B: Body,
{
    pub(super) fn new(handler: H, mailbox: Mailbox) -> Self {
        Self {
            handler,
            mailbox,
            calls: Vec::new(),
            turns: Turns::default(),
            unstarted: 0,
            early_resets: 0,
            held: 0,
        }
    }

    pub(super) fn apply(&mut self, event: Event<'_>) -> Result<(), Violation> {
        match event {
            Event::Request { key, head, end } => self.open(key, head, end),
            Event::Data { key, bytes, end } => match &mut self.calls[key.0] {
                Call { state: State::Received { body, ended, .. }, .. } => {
                    body.extend_from_slice(bytes);
                    *ended = end;
                }
                Call { writer: Some(writer), .. } => writer.write(bytes, end.then_some(Ok(()))),
                Call { writer: None, .. } => {
                    debug_assert!(false, "no data follows a request's end")
                }
            },
            Event::Reset(key) => return self.cancel(key),
            Event::WindowOpened(key) => self.turns.push(key, self.calls[key.0].lane, Need::Nothing),
            Event::WindowsGrew => self.turns.windows_grew(),
        }
        Ok(())
    }

    fn open(&mut self, key: Key, head: Head, ended: bool) {
        for index in self.calls.len()..=key.0 {
            let waker = self.mailbox.waker(Notice::Call(Key(index)));
            self.calls.push(Call {
                state: State::Closed,
                writer: None,
                waker,
                lane: Lane::Short,
                held: 0,
            });
        }
        self.calls[key.0].state = State::Received { head, body: Vec::new(), ended };
        self.calls[key.0].lane = Lane::Short;
        self.unstarted += 1;
        self.turns.push(key, Lane::Short, Need::Nothing);
    }

    fn cancel(&mut self, key: Key) -> Result<(), Violation> {
        let call = &mut self.calls[key.0];
        if matches!(call.state, State::Received { .. }) {
            self.unstarted -= 1;
            self.early_resets += 1;
        }
        call.close(&mut self.held);

        // A stream that is reset at once never counts against the limit of open streams, so such a
        // flood needs a limit of its own.
        if self.early_resets > MAX_EARLY_RESETS {
            return Err(ErrorCode::EnhanceYourCalm.because("too_many_resets"));
        }
        Ok(())
    }

    /// The memory of the table of calls, and of the parts of responses that wait to be sent.
    pub(super) fn held_bytes(&self) -> usize {
        self.calls.capacity() * size_of::<Call<F, B>>() + self.held
    }

    pub(super) fn have_all_started(&self) -> bool {
        self.unstarted == 0
    }

    /// Returns true if [`Calls::run`] has work that needs no notice.
    pub(super) fn can_run(&self, streams: &Streams) -> bool {
        self.turns.can_run(streams)
    }

    /// Runs one round.
    pub(super) fn run(&mut self, streams: &mut Streams) -> Round {
        self.early_resets = 0;
        let woken = |key: Key| self.turns.push(key, self.calls[key.0].lane, Need::Nothing);
        self.mailbox.collect(woken, streams);
        if !self.turns.can_run(streams) {
            return Round::Complete;
        }

        let mut now = Instant::now();
        let deadline = now + ROUND_TIME;
        for _ in (0..TURNS_PER_ROUND).take_while(|_| has_budget_remaining()) {
            let Some(key) = self.turns.pop(streams) else { break };
            now = self.turn(key, streams, now);
            if now > deadline {
                return Round::Overtime;
            }
        }
        Round::Complete
    }

    /// Gives a call its turn and queues it for the next. Returns the time at which the turn ended.
    fn turn(&mut self, key: Key, streams: &mut Streams, began: Instant) -> Instant {
        let output_before = streams.output.pending().len();
        self.start(key, streams);
        let need = self.poll(key, streams, began);
        let ended = Instant::now();

        let sent = streams.output.pending().len() - output_before;
        let call = &mut self.calls[key.0];
        call.lane = match need {
            _ if sent >= LONG_TURN_BYTES || ended - began >= LONG_TURN_TIME => Lane::Long,
            Some(Need::Nothing) => Lane::Long,
            // A turn that was cut short says nothing about the next.
            Some(Need::Output | Need::Window(_)) => call.lane,
            None => Lane::Short,
        };
        if let Some(need) = need {
            self.turns.push(key, call.lane, need);
        }
        ended
    }

    /// Ends the streams whose responses have no end of their own.
    pub(super) fn end_endless(&mut self, streams: &mut Streams) {
        for (index, call) in self.calls.iter_mut().enumerate() {
            if let State::Responding(sender) = &mut call.state
                && sender.is_endless()
            {
                if let Some(trailers) = sender.interrupt() {
                    streams.end_with_headers(Key(index), None, &trailers);
                } else {
                    streams.reset(streams.id(Key(index)), ErrorCode::NoError);
                }
                call.close(&mut self.held);
            }
        }
    }

    /// Calls the handler, unless that has been done.
    fn start(&mut self, key: Key, streams: &mut Streams) {
        let call = &mut self.calls[key.0];
        call.state = match std::mem::replace(&mut call.state, State::Closed) {
            State::Received { head, body, ended } => {
                self.unstarted -= 1;
                let id = streams.id(key);
                let body = if ended {
                    streams.release(key, id, body.len());
                    RequestBody::complete(body)
                } else {
                    let (body, writer) = RequestBody::streamed(body, self.mailbox.clone(), key, id);
                    call.writer = Some(writer);
                    body
                };
                State::Handling(Box::pin((self.handler)(head, body)))
            }
            other => other,
        };
    }

    /// Returns what the call needs to go on; `None` if it has ended or will wake itself.
    ///
    /// A handler is polled even if the client does not read: it may hold a lock that others need.
    fn poll(&mut self, key: Key, streams: &mut Streams, began: Instant) -> Option<Need> {
        let call = &mut self.calls[key.0];
        let cx = &mut Context::from_waker(&call.waker);
        if let State::Handling(handler) = &mut call.state
            && let Poll::Ready(response) = handler.as_mut().poll(cx)
        {
            call.state = State::Responding(Sender::new(response));
        }

        let State::Responding(sender) = &mut call.state else { return None };
        let pause = has_room(streams).then(|| sender.send(key, streams, cx, began));
        let held = sender.held_bytes();
        call.hold(held, &mut self.held);

        let Some(pause) = pause else { return Some(Need::Output) };
        match pause {
            Pause::Finished => {
                call.close(&mut self.held);
                None
            }
            Pause::Pending => None,
            Pause::TurnOver => Some(Need::Nothing),
            Pause::Blocked(window) => Some(Need::Window(window)),
        }
    }
}
