//! The store's identity on peer connections.
//!
//! Cluster id and member ids follow from the token and the URLs, so a store and the one that is
//! restored from it can have the same. Only the identity keeps a member of one from taking entries
//! from the leader of the other.

use std::sync::{Arc, OnceLock};

use engine::StoreId;

/// The identity of a member's store, once it is known. The member that creates a store learns it
/// after it has joined.
#[derive(Clone, Debug, Default)]
pub struct KnownStore(Arc<OnceLock<StoreId>>);

impl KnownStore {
    /// Sets the identity, for all clones. It never changes afterwards.
    pub fn set(&self, id: StoreId) {
        self.0.get_or_init(|| id);
    }

    pub(super) fn get(&self) -> Option<StoreId> {
        self.0.get().copied()
    }

    /// True if a caller's store is known to be another. Members of earlier versions name none.
    pub(super) fn differs_from(&self, caller: Option<StoreId>) -> bool {
        self.get().zip(caller).is_some_and(|(own, caller)| own != caller)
    }
}
