//! Logs rejected connections with a rate limit per error, since a rejected client may retry for
//! days.

use std::borrow::Cow;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Traffic;

/// Maximum lines per error in each [`WINDOW`].
const MAX_LINES: u32 = 5;
const WINDOW: Duration = Duration::from_secs(10);
/// Maximum errors tracked separately. Further ones share one limit.
const MAX_ERRORS: usize = 64;

/// The reason a connection was rejected.
#[derive(Debug)]
pub(super) struct Rejection {
    /// The SNI name that the client sent.
    pub(super) server_name: String,
    /// Also the key of the rate limit.
    pub(super) error: Cow<'static, str>,
    /// The cause and the remedy.
    pub(super) reason: Cow<'static, str>,
    /// Log at debug level, as for the probes of a load balancer.
    pub(super) quiet: bool,
}

impl Rejection {
    pub(super) fn new(error: &'static str, reason: &'static str) -> Self {
        let error = Cow::Borrowed(error);
        let reason = Cow::Borrowed(reason);
        Self { server_name: String::new(), error, reason, quiet: false }
    }
}

/// The rate limiter of the log lines, shared by all listeners.
#[derive(Debug, Default)]
pub(super) struct RejectionLog {
    logged: Mutex<HashMap<String, Lines>>,
}

#[derive(Debug)]
struct Lines {
    since: Instant,
    lines: u32,
    suppressed: u64,
}

impl RejectionLog {
    /// Writes etcd's log line unless the rate limit suppresses it.
    pub(super) fn log(&self, traffic: Traffic, address: Option<SocketAddr>, rejection: &Rejection) {
        let endpoint = if traffic == Traffic::Peers { "peer" } else { "client" };
        let peer = address.map_or_else(|| "@".to_owned(), |address| address.to_string());
        let name = &*rejection.server_name;
        let error = &*rejection.error;
        let reason = &*rejection.reason;
        if rejection.quiet {
            tracing::debug!(
                "remote-addr" = peer,
                "server-name" = name,
                error,
                reason,
                "rejected connection on {endpoint} endpoint"
            );
            return;
        }
        match self.should_log(&rejection.error, Instant::now()) {
            Some(0) => tracing::warn!(
                "remote-addr" = peer,
                "server-name" = name,
                error,
                reason,
                "rejected connection on {endpoint} endpoint"
            ),
            Some(suppressed) => tracing::warn!(
                "remote-addr" = peer,
                "server-name" = name,
                error,
                reason,
                "left-out" = suppressed,
                "rejected connection on {endpoint} endpoint"
            ),
            None => {}
        }
    }

    /// If a line may be logged now, returns the number suppressed since the last one.
    pub(super) fn should_log(&self, error: &str, now: Instant) -> Option<u64> {
        let mut logged = self.logged.lock();
        let known = logged.len() < MAX_ERRORS || logged.contains_key(error);
        let key = if known { error } else { "" };
        let entry =
            logged.entry(key.to_owned()).or_insert(Lines { since: now, lines: 0, suppressed: 0 });
        if now.saturating_duration_since(entry.since) >= WINDOW {
            (entry.since, entry.lines) = (now, 0);
        }
        if entry.lines == MAX_LINES {
            entry.suppressed += 1;
            return None;
        }
        entry.lines += 1;
        Some(std::mem::take(&mut entry.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_limited_per_error_and_the_rest_counted() {
        let rejections = RejectionLog::default();
        let start = Instant::now();
        let one = "one";
        let other = "other";
        let lines = (0..1000).filter_map(|_| rejections.should_log(one, start)).collect::<Vec<_>>();
        assert_eq!(lines, [0; MAX_LINES as usize]);
        assert_eq!(rejections.should_log(other, start), Some(0), "another reason has its own");
        assert_eq!(rejections.should_log(one, start + WINDOW), Some(1000 - u64::from(MAX_LINES)));
        assert_eq!(rejections.should_log(one, start + WINDOW), Some(0));
    }

    #[test]
    fn distinct_errors_are_bounded() {
        let rejections = RejectionLog::default();
        let now = Instant::now();
        let logged =
            (0..10_000).filter(|n| rejections.should_log(&n.to_string(), now).is_some()).count();
        assert_eq!(rejections.logged.lock().len(), MAX_ERRORS + 1);
        assert_eq!(logged, MAX_ERRORS + MAX_LINES as usize);
    }
}
