//! Detects clients that have gone silent.

use std::pin::Pin;
use std::task::Context;

use tokio::time::{Instant, Sleep, sleep};

use crate::error::Error;
use crate::protocol::Connection;
use crate::settings::Settings;

/// The timer of a connection. Input only records its time; the timer is moved when it fires. As in
/// grpc-go, any input counts as the answer to a ping.
pub(super) struct Keepalive {
    settings: Settings,
    timer: Pin<Box<Sleep>>,
    last_input: Instant,
    awaits_answer: bool,
}

impl Keepalive {
    pub(super) fn new(settings: Settings) -> Self {
        let timer = Box::pin(sleep(settings.handshake_timeout));
        Self { settings, timer, last_input: Instant::now(), awaits_answer: false }
    }

    /// Records input after the handshake. `is_first` ends the handshake's time limit.
    pub(super) fn received(&mut self, now: Instant, is_first: bool) {
        self.last_input = now;
        if (std::mem::take(&mut self.awaits_answer) || is_first)
            && let Some(interval) = self.settings.keepalive_interval
        {
            self.timer.as_mut().reset(now + interval);
        }
    }

    /// Sends a ping if one is due, and registers for the next deadline.
    pub(super) fn poll(
        &mut self,
        connection: &mut Connection,
        cx: &mut Context<'_>,
    ) -> Result<(), Error> {
        while self.timer.as_mut().poll(cx).is_ready() {
            if self.awaits_answer || !connection.is_established() {
                return Err(Error::Timeout);
            }

            let Some(interval) = self.settings.keepalive_interval else { break };
            let now = Instant::now();
            let mut next = self.last_input + interval;
            if next <= now {
                connection.ping();
                self.awaits_answer = true;
                next = now + self.settings.keepalive_timeout;
            }
            self.timer.as_mut().reset(next);
        }
        Ok(())
    }
}
