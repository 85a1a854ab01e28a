//! The state that the hub and its streams share.

use std::sync::Arc;

use parking_lot::Mutex;
use state::{Revision, View};
use tokio::sync::watch::Receiver;

use super::Options;
use super::queue::EventCounters;
use super::registry::Registry;
use crate::held_views::HeldViews;

/// Lock order: the registry, then a queue.
pub(super) struct Shared {
    pub(super) registry: Mutex<Registry>,
    pub(super) published: Receiver<Arc<View>>,
    pub(super) held_views: HeldViews,
    pub(super) options: Options,
    pub(super) counters: Arc<EventCounters>,
}

impl Shared {
    /// The newest published view.
    pub(super) fn view(&self) -> Arc<View> {
        self.published.borrow().clone()
    }

    /// The newest published revision.
    pub(super) fn revision(&self) -> Revision {
        self.published.borrow().revision()
    }
}
