//! What hosts have seen of one account in one period.

use serde::{Deserialize, Serialize};

use super::spans::Spans;

/// The most outages that a tally tells apart.
const MAX_OUTAGES: usize = 256;
/// The longest duration in the first class of [`Durations`], in seconds.
const FIRST_BOUND: f64 = 0.001;

/// Tallies are added up, whichever hosts have made them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    /// The calls that have begun. A stream counts once.
    pub requests: u64,
    /// Those that the account could not serve.
    pub errors: u64,
    /// The bytes of the messages from its clients.
    pub received: u64,
    /// The bytes of the messages to them.
    pub sent: u64,
    /// Of its successful reads.
    pub reads: Durations,
    /// Of its successful writes.
    pub writes: Durations,
    /// The longest that a write has been waiting for the archive. `None` without an archive.
    pub backup_age_ms: Option<u64>,
    /// When it could not be served, apart from the gaps in the uptime of its backend.
    pub outages: Spans,
}

/// Counts of durations in classes: up to 1 ms, up to 2 ms, up to 4 ms and so on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Durations(Vec<u64>);

impl Tally {
    /// Adds `other` to this one.
    pub fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.received += other.received;
        self.sent += other.sent;
        self.reads.add(&other.reads);
        self.writes.add(&other.writes);
        self.backup_age_ms = self.backup_age_ms.max(other.backup_age_ms);
        self.outages.add(&other.outages);
        self.outages.limit(MAX_OUTAGES);
    }
}

impl FromIterator<u64> for Durations {
    fn from_iter<I: IntoIterator<Item = u64>>(counts: I) -> Self {
        let mut counts = Vec::from_iter(counts);
        counts.truncate(counts.iter().rposition(|count| *count > 0).map_or(0, |last| last + 1));
        Self(counts)
    }
}

impl Durations {
    fn add(&mut self, other: &Self) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(sum, count)| *sum += count);
    }

    /// Their number.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The lowest bound of a class that 99 % of them do not exceed, in seconds.
    #[must_use]
    pub fn p99(&self) -> Option<f64> {
        let mut missing = self.count() - self.count() / 100;
        let bounds = std::iter::successors(Some(FIRST_BOUND), |bound| Some(bound * 2.0));
        self.0.iter().zip(bounds).find_map(|(count, bound)| {
            missing = missing.saturating_sub(*count);
            (missing == 0).then_some(bound)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every later release must read this.
    const STORED: &str = r#"{"requests":9,"errors":1,"received":70,"sent":80,"reads":[99,0,1],
        "writes":[0,2],"backup_age_ms":900,"outages":[[5,7]]}"#;

    #[test]
    fn a_stored_tally_is_read_and_written_whole() {
        let tally: Tally = serde_json::from_str(STORED).unwrap();
        assert_eq!(serde_json::to_string(&tally).unwrap(), STORED.replace(['\n', ' '], ""));
    }

    #[test]
    fn the_percentile_is_that_of_all_durations_together() {
        let mut reads = Durations::from_iter([99, 0, 1, 0]);
        assert_eq!(reads.p99(), Some(0.001));
        reads.add(&Durations::from_iter([0, 0, 0, 1]));
        assert_eq!(reads.p99(), Some(0.004));
        assert_eq!(Durations::from_iter([0, 0]).p99(), None);
    }
}
