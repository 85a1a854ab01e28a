//! A member's view of the archive: a place that may have a copy of what is damaged here.

use std::fmt;

use journal::{Record, Slot};
use state::State;

use crate::error::OpenError;
use crate::values::ValueFolder;

/// The continuous backup of this store. The crate `backup` implements it.
pub trait Archive: fmt::Debug + Send + Sync {
    /// Rebuilds the newest archived state of this store's history. Blocks, and reads a whole
    /// checkpoint.
    ///
    /// An archive can hold several histories that give one revision different contents. The right
    /// one ends with an entry that the journal has too, which `entry_at` reads. Values that do not
    /// fit into memory go to `values`.
    ///
    /// # Errors
    /// If the archive cannot be read or has no checkpoint of this history.
    fn newest_state(
        &self,
        entry_at: &dyn Fn(Slot) -> Option<Record>,
        values: ValueFolder,
    ) -> Result<State, OpenError>;
}
