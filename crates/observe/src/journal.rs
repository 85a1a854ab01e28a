//! The status interface of a shared journal backend.

mod bucket;
mod cosmos;
mod postgres;

use super::exposition::Exposition;

/// Supplies a backend's part of `/readyz?verbose` and `/metrics`.
pub trait SharedJournal: Send + Sync + 'static {
    /// Describes in one line the failures that an acknowledged write survives, as currently known.
    fn guarantee(&self) -> String;

    /// Writes the backend's metrics.
    fn expose(&self, out: &mut Exposition);
}
