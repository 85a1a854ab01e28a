//! The clients that have lately shown a certificate which expires soon.
//!
//! A job that connects for a second each night is connected during no scrape. So its certificate is
//! remembered until the job comes again, and for long enough that an alert fires.

use observe::connections::Presented;
use parking_lot::Mutex;
use security::{Peer, Validity};

use crate::rules::Expiry;

/// How long a client is remembered after its last connection: a little more than a day.
const MEMORY_SECONDS: i64 = 25 * 3600;
/// The clients whose certificates are examined: those that expire first.
pub(super) const MAX_CLIENT_CERTIFICATES: usize = 10;

/// The table of one listener or account. A client is a subject at an address. Times are Unix
/// seconds.
#[derive(Debug, Default)]
pub struct Visitors(Mutex<Vec<Visit>>);

#[derive(Debug)]
struct Visit {
    certificate: Presented,
    forget_at: i64,
}

impl Visitors {
    /// Notes a new connection. One with a renewed certificate ends the client's entry.
    pub fn note(&self, certificate: &Presented, now: i64) {
        let Presented { not_before, not_after, subject, address } = certificate;
        let mut visits = self.0.lock();
        visits.retain(|Visit { certificate: known, forget_at }| {
            now < *forget_at && (&known.subject, &known.address) != (subject, address)
        });

        let validity = Validity { not_before: *not_before, not_after: *not_after };
        if Expiry::of(validity, now).is_some() {
            let forget_at = (now + MEMORY_SECONDS).min(*not_after);
            visits.push(Visit { certificate: certificate.clone(), forget_at });
            visits.sort_by_key(|visit| visit.certificate.not_after);
            visits.truncate(MAX_CLIENT_CERTIFICATES);
        }
    }

    /// The certificates that are remembered at `now`.
    #[must_use]
    pub fn recent(&self, now: i64) -> Vec<Presented> {
        let visits = self.0.lock();
        let recent = visits.iter().filter(|visit| now < visit.forget_at);
        recent.map(|visit| visit.certificate.clone()).collect()
    }
}

/// The certificate with which `peer` has connected.
#[must_use]
pub fn presented(peer: &Peer) -> Option<Presented> {
    let certificate = peer.certificate.as_ref()?;
    Some(Presented {
        not_after: certificate.not_after,
        not_before: certificate.not_before,
        subject: certificate.subject.clone(),
        address: peer.address.map_or("unix".into(), |it| it.ip().to_canonical().to_string()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400;

    fn client(address: &str, not_after: i64) -> Presented {
        let subject = "CN=job".to_owned();
        Presented { not_after, not_before: -365 * DAY, subject, address: address.to_owned() }
    }

    #[test]
    fn a_client_is_remembered_for_a_day_or_until_it_shows_a_renewed_certificate() {
        let visitors = Visitors::default();
        visitors.note(&client("a", 20 * DAY), 0);
        visitors.note(&client("b", 300 * DAY), 0);
        assert_eq!(visitors.recent(DAY), [client("a", 20 * DAY)]);
        assert!(visitors.recent(2 * DAY).is_empty());

        visitors.note(&client("a", 300 * DAY), 1);
        assert!(visitors.recent(1).is_empty());
    }

    #[test]
    fn those_that_expire_first_are_kept_until_they_have_expired() {
        let visitors = Visitors::default();
        for end in (1..=100).rev() {
            visitors.note(&client(&end.to_string(), end), 0);
        }

        let ends = |now| Vec::from_iter(visitors.recent(now).iter().map(|it| it.not_after));
        assert_eq!(ends(0), Vec::from_iter(1..=10));
        assert_eq!(ends(9), [10]);
    }
}
