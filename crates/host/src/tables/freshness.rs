//! How recently this host is known to have missed nothing that takes access away.
//!
//! Revocations, suspensions and deletions are in the catalogue, and passwords are in the journals
//! of accounts. For each backend, there are two ways to know that nothing there was missed:
//!
//! * This host has read it.
//! * Every other host has answered a probe, and none had a newer record of an account. A change is
//!   acknowledged only once its host has applied it, and the members of an account pass their
//!   entries on between hosts that reach each other.
//!
//! The second way keeps all hosts serving through an outage of the backend. It trusts the list of
//! hosts, so it misses a host that has joined since and is cut off from this one.

use std::collections::{BTreeMap, BTreeSet};

use account::place::DEFAULT;
use tokio::time::Instant;

use crate::detector::Thaw;

/// The evidence that a host has gathered.
#[derive(Default)]
pub(crate) struct Freshness {
    /// By the name of a backend, the moment up to which nothing there was missed.
    known_until: BTreeMap<String, Instant>,
    peers: BTreeMap<u64, Heard>,
}

/// What the probes of one process have shown. The times are those at which they were sent.
#[derive(Default)]
struct Heard {
    answered: Option<Instant>,
    /// The same for an answer without a newer record of an account.
    had_no_news: Option<Instant>,
    /// The process's address has refused a connection since its last answer.
    has_ended: bool,
}

/// What follows from the evidence for the connections of clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Standing {
    /// The last freeze of this process that has been taken into account.
    pub(crate) thaw: Thaw,
    /// The backends in which something may have been missed.
    pub(crate) in_doubt: BTreeSet<String>,
}

impl Freshness {
    /// Notes that a read of `backend`, which `began` then, has succeeded and has been applied.
    pub(crate) fn note_read(&mut self, backend: &str, began: Instant) {
        let known = self.known_until.entry(backend.to_owned()).or_insert(began);
        *known = began.max(*known);
    }

    pub(crate) fn note_answer(&mut self, process: u64, sent: Instant, has_news: bool) {
        let heard = self.peers.entry(process).or_default();
        heard.has_ended = false;
        heard.answered = Some(sent);
        if !has_news {
            heard.had_no_news = Some(sent);
        }
    }

    pub(crate) fn note_refusal(&mut self, process: u64) {
        self.peers.entry(process).or_default().has_ended = true;
    }

    /// The backends of which nothing is known from `since` on. `others` are the processes of the
    /// other hosts that are not down.
    pub(crate) fn in_doubt(
        &mut self,
        others: &[u64],
        since: Instant,
        now: Instant,
    ) -> BTreeSet<String> {
        self.peers.retain(|process, _| others.contains(process));
        for process in others {
            self.peers.entry(*process).or_default();
        }

        let mut in_doubt = BTreeSet::new();
        for (backend, known) in &mut self.known_until {
            // A firewall refuses connections too, so a host that hears nobody excuses nobody.
            let running = self.peers.values().filter(|heard| !heard.has_ended);
            let times =
                running.map(|it| if backend == DEFAULT { it.had_no_news } else { it.answered });
            let vouched = match times.min() {
                Some(oldest) => oldest,
                None => (others.is_empty() && *known >= since).then_some(now),
            };

            *known = vouched.unwrap_or(*known).max(*known);
            if *known < since {
                in_doubt.insert(backend.clone());
            }
        }
        in_doubt
    }

    /// True unless the catalogue is known up to `moment`.
    pub(crate) fn is_older_than(&self, moment: Instant) -> bool {
        self.known_until.get(DEFAULT).is_none_or(|known| *known < moment)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(15);

    /// The backends in doubt after a minute without a read, in which `probe` runs each second.
    fn after_a_minute(others: &[u64], probe: impl Fn(&mut Freshness, Instant)) -> Vec<String> {
        let start = Instant::now() + TIMEOUT;
        let mut freshness = Freshness::default();
        freshness.note_read(DEFAULT, start);
        freshness.note_read("east", start);

        let mut in_doubt = BTreeSet::new();
        for now in (1..=60).map(|second| start + Duration::from_secs(second)) {
            probe(&mut freshness, now);
            in_doubt = freshness.in_doubt(others, now - TIMEOUT, now);
        }
        Vec::from_iter(in_doubt)
    }

    #[test]
    fn a_host_without_its_backends_goes_on_only_while_all_others_vouch_for_it() {
        let both = |has_news| {
            move |it: &mut Freshness, now| {
                it.note_answer(1, now, false);
                it.note_answer(2, now, has_news);
            }
        };
        assert_eq!(after_a_minute(&[], |_, _| {}), [""; 0]);
        assert_eq!(after_a_minute(&[1, 2], both(false)), [""; 0]);
        assert_eq!(after_a_minute(&[1, 2], both(true)), [DEFAULT]);
        assert_eq!(after_a_minute(&[1, 2, 3], both(false)), [DEFAULT, "east"]);
    }

    #[test]
    fn a_refused_connection_excuses_a_host_only_if_another_answers() {
        let one_has_ended = |it: &mut Freshness, now| {
            it.note_answer(1, now, false);
            it.note_refusal(2);
        };
        assert_eq!(after_a_minute(&[1, 2], one_has_ended), [""; 0]);
        assert_eq!(after_a_minute(&[2], |it, _| it.note_refusal(2)), [DEFAULT, "east"]);
    }

    #[test]
    fn a_lone_host_that_was_frozen_has_to_read_again() {
        let before = Instant::now();
        let thaw = before + TIMEOUT;
        let mut freshness = Freshness::default();
        freshness.note_read(DEFAULT, before);
        assert!(!freshness.in_doubt(&[], thaw, thaw).is_empty());

        freshness.note_read(DEFAULT, thaw);
        assert!(freshness.in_doubt(&[], thaw, thaw).is_empty());
    }
}
