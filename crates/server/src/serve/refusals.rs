//! Logs rejected connections with a rate limit per error, since a rejected client may retry for
//! days.

use std::borrow::Cow;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Traffic;

/// Maximum lines per error in each [`WINDOW`].
const LINES: u32 = 5;
const SPAN: Duration = Duration::from_secs(10);
/// Maximum errors tracked separately. Further ones share one limit.
const REASONS: usize = 64;

/// The reason a connection was rejected.
#[derive(Debug)]
pub(super) struct Refused {
    /// The SNI name that the client sent.
    pub(super) server_name: String,
    /// Also the key of the rate limit.
    pub(super) error: Cow<'static, str>,
    /// The cause and the remedy.
    pub(super) reason: Cow<'static, str>,
    /// Log at debug level, as for the probes of a load balancer.
    pub(super) quiet: bool,
}

impl Refused {
    pub(super) fn new(error: &'static str, reason: &'static str) -> Self {
        let (error, reason) = (Cow::Borrowed(error), Cow::Borrowed(reason));
        Self { server_name: String::new(), error, reason, quiet: false }
    }
}

/// The rate limiter of the log lines, shared by all listeners.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    logged: Mutex<HashMap<String, Lines>>,
}

#[derive(Debug)]
struct Lines {
    since: Instant,
    lines: u32,
    left_out: u64,
}

impl Refusals {
    /// Writes etcd's log line unless the rate limit suppresses it.
    pub(super) fn log(&self, traffic: Traffic, address: Option<SocketAddr>, refused: &Refused) {
        let endpoint = if traffic == Traffic::Peers { "peer" } else { "client" };
        let peer = address.map_or_else(|| "@".to_owned(), |address| address.to_string());
        let (name, error) = (&*refused.server_name, &*refused.error);
        let reason = &*refused.reason;
        if refused.quiet {
            tracing::debug!(
                "remote-addr" = peer,
                "server-name" = name,
                error,
                reason,
                "rejected connection on {endpoint} endpoint"
            );
            return;
        }
        match self.admit(&refused.error, Instant::now()) {
            Some(0) => tracing::warn!(
                "remote-addr" = peer,
                "server-name" = name,
                error,
                reason,
                "rejected connection on {endpoint} endpoint"
            ),
            Some(left_out) => tracing::warn!(
                "remote-addr" = peer,
                "server-name" = name,
                error,
                reason,
                "left-out" = left_out,
                "rejected connection on {endpoint} endpoint"
            ),
            None => {}
        }
    }

    /// If a line may be logged now, returns the number suppressed since the last one.
    pub(super) fn admit(&self, error: &str, now: Instant) -> Option<u64> {
        let mut logged = self.logged.lock();
        let known = logged.len() < REASONS || logged.contains_key(error);
        let key = if known { error } else { "" };
        let entry =
            logged.entry(key.to_owned()).or_insert(Lines { since: now, lines: 0, left_out: 0 });
        if now.saturating_duration_since(entry.since) >= SPAN {
            (entry.since, entry.lines) = (now, 0);
        }
        if entry.lines == LINES {
            entry.left_out += 1;
            return None;
        }
        entry.lines += 1;
        Some(std::mem::take(&mut entry.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_has_a_few_lines_and_then_a_number() {
        let refusals = Refusals::default();
        let start = Instant::now();
        let (one, other) = ("one", "other");
        let lines = (0..1000).filter_map(|_| refusals.admit(one, start)).collect::<Vec<_>>();
        assert_eq!(lines, [0; LINES as usize]);
        assert_eq!(refusals.admit(other, start), Some(0), "another reason has its own");
        assert_eq!(refusals.admit(one, start + SPAN), Some(1000 - u64::from(LINES)));
        assert_eq!(refusals.admit(one, start + SPAN), Some(0));
    }

    #[test]
    fn ever_new_reasons_take_no_more_room_and_no_more_lines() {
        let refusals = Refusals::default();
        let now = Instant::now();
        let admitted =
            (0..10_000).filter(|n| refusals.admit(&n.to_string(), now).is_some()).count();
        assert_eq!(refusals.logged.lock().len(), REASONS + 1);
        assert_eq!(admitted, REASONS + LINES as usize);
    }
}
