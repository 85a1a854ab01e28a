//! The status interface of a shared journal backend.

use journal::remote::Outage;
use wire::doctor::Detail;

use super::exposition::Exposition;
use super::latencies::Latencies;

/// Supplies a backend's part of `/readyz?verbose`, `/metrics` and the diagnosis. No method makes a
/// request.
pub trait SharedJournal: Send + Sync + 'static {
    /// Describes in one line the failures that an acknowledged write survives, as currently known.
    fn guarantee(&self) -> String;

    /// The durations of this member's requests for the end of the journal, which linearizable reads
    /// wait for. Empty if the backend does not measure them.
    fn tail_latencies(&self) -> Latencies {
        Latencies::default()
    }

    /// Writes the backend's metrics.
    fn expose(&self, out: &mut Exposition);

    /// The present outage of the backend, as the member's own requests have met it.
    fn outage(&self) -> Option<Outage>;

    /// The requests that the backend has throttled since the start.
    fn throttled_requests(&self) -> u64 {
        0
    }

    /// What this member has used of a backend that charges for each request.
    fn spending(&self) -> Option<Spending> {
        None
    }

    /// What `meridian status` shows of this backend besides its guarantee.
    fn details(&self) -> Vec<Detail> {
        Vec::new()
    }
}

/// What a member has used of its backend since it has opened the journal.
#[derive(Clone, Copy, Debug)]
pub struct Spending {
    /// The requests that were answered.
    pub requests: u64,
    /// The request units that were charged for them.
    pub units: f64,
    /// The mean of those in each of the last seconds.
    pub units_per_second: f64,
}

/// The backend of a journal that can move: `None` while that is a file.
#[derive(Default)]
pub struct PresentJournal(parking_lot::RwLock<Option<std::sync::Arc<dyn SharedJournal>>>);

impl PresentJournal {
    /// The backend at this moment.
    #[must_use]
    pub fn get(&self) -> Option<std::sync::Arc<dyn SharedJournal>> {
        self.0.read().clone()
    }

    /// Replaces it.
    pub fn set(&self, journal: Option<std::sync::Arc<dyn SharedJournal>>) {
        *self.0.write() = journal;
    }
}

impl std::fmt::Debug for PresentJournal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PresentJournal")
    }
}
