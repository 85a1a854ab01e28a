//! Who serves, and the line by which each process reaches the others.

use std::sync::Arc;
use std::time::Duration;

use backup::Archiver;
use engine::Engine;
use parking_lot::Mutex;
use storage::checkpoint::base::Bases;
use tokio::sync::watch;

use crate::machine::geography::Region;

/// Between the two regions of a run that has them.
const ROUND_TRIP: Duration = Duration::from_millis(70);

/// The link of one process to its peers and its buckets. Clients reach it even while the line is
/// cut.
#[derive(Clone)]
pub(super) struct Line {
    is_up: watch::Sender<bool>,
    /// `None` is near to everything.
    pub(super) region: Option<Region>,
}

impl Line {
    pub(super) fn new(region: Option<Region>) -> Self {
        Self { is_up: watch::Sender::new(true), region }
    }

    /// The time that a message takes to `region`; `None` if either end is in none.
    pub(super) fn delay_to(&self, region: Option<Region>) -> Option<Duration> {
        Some(if self.region? == region? { Duration::ZERO } else { ROUND_TRIP / 2 })
    }

    pub(super) fn is_up(&self) -> bool {
        *self.is_up.borrow()
    }

    pub(super) fn cut(&self) {
        self.is_up.send_replace(false);
    }

    pub(super) fn mend(&self) {
        self.is_up.send_replace(true);
    }

    pub(super) async fn down(&self) {
        drop(self.is_up.subscribe().wait_for(|is_up| !is_up).await);
    }
}

/// One start of a member, while it serves.
pub(super) struct Endpoint {
    /// The member's name and site, for findings.
    pub(super) label: String,
    pub(super) site: u64,
    pub(super) peer_url: String,
    pub(super) line: Line,
    pub(super) engine: Engine,
    pub(super) archiver: Option<Arc<Archiver>>,
    pub(super) bases: Bases,
    /// Closes when the member stops serving.
    pub(super) open: watch::Receiver<()>,
}

impl Endpoint {
    pub(super) fn is_open(&self) -> bool {
        self.open.has_changed().is_ok()
    }

    pub(super) async fn closed(&self) {
        // Nothing is ever sent.
        self.open.clone().changed().await.unwrap_or_default();
    }

    pub(super) fn is_leader(&self) -> bool {
        let status = self.engine.status();
        status.leader == status.member
    }
}

/// The members that serve, in the order of their starts.
#[derive(Default)]
pub(super) struct Network(Mutex<Vec<Arc<Endpoint>>>);

impl Network {
    pub(super) fn listen(&self, endpoint: &Arc<Endpoint>) {
        self.0.lock().push(Arc::clone(endpoint));
    }

    pub(super) fn all(&self) -> Vec<Arc<Endpoint>> {
        let mut endpoints = self.0.lock();
        endpoints.retain(|endpoint| endpoint.is_open());
        endpoints.clone()
    }

    pub(super) fn of_site(&self, site: u64) -> Vec<Arc<Endpoint>> {
        let mut endpoints = self.all();
        endpoints.retain(|endpoint| endpoint.site == site);
        endpoints
    }
}
