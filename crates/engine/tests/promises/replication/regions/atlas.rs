//! Where the members and the journal are, and what has crossed between their regions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use state::MemberId;
use tokio::sync::watch;

/// The time of a message within a region, which is the shortest that Tokio can sleep.
pub(super) const LOCAL_HOP: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Region {
    /// Where the journal is at first.
    Home,
    Far,
}

/// Either end of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Party {
    Journal,
    Member(MemberId),
}

/// The network of a test.
pub(super) struct Atlas {
    /// Between the two regions.
    round_trip: Duration,
    regions: Mutex<BTreeMap<Party, Region>>,
    /// The pairs between which nothing arrives, and nothing is refused either.
    cuts: watch::Sender<BTreeSet<(Party, Party)>>,
    /// The bytes of entries that have gone from one region to the other.
    crossed: Mutex<usize>,
}

impl Atlas {
    pub(super) fn new(round_trip: Duration) -> Self {
        Self {
            round_trip,
            regions: Mutex::new(BTreeMap::from([(Party::Journal, Region::Home)])),
            cuts: watch::Sender::default(),
            crossed: Mutex::default(),
        }
    }

    pub(super) fn put(&self, party: Party, region: Region) {
        self.regions.lock().insert(party, region);
    }

    fn crosses(&self, one: Party, other: Party) -> bool {
        let regions = self.regions.lock();
        regions[&one] != regions[&other]
    }

    /// The time of one message.
    pub(super) fn delay(&self, from: Party, to: Party) -> Duration {
        if self.crosses(from, to) { self.round_trip / 2 } else { LOCAL_HOP }
    }

    pub(super) fn cut(&self, one: Party, other: Party) {
        self.cuts.send_modify(|cuts| cuts.extend([(one, other), (other, one)]));
    }

    /// Cuts every link between the two regions.
    pub(super) fn cut_regions_apart(&self) {
        let parties: Vec<Party> = self.regions.lock().keys().copied().collect();
        for one in &parties {
            for other in parties.iter().filter(|other| self.crosses(*one, **other)) {
                self.cut(*one, *other);
            }
        }
    }

    pub(super) fn heal(&self) {
        self.cuts.send_modify(BTreeSet::clear);
    }

    /// Waits while the link is cut.
    pub(super) async fn passable(&self, from: Party, to: Party) {
        drop(self.cuts.subscribe().wait_for(|cuts| !cuts.contains(&(from, to))).await);
    }

    /// Takes the time of one message. As with TCP, one that meets a cut arrives after it.
    pub(super) async fn travel(&self, from: Party, to: Party) {
        self.passable(from, to).await;
        tokio::time::sleep(self.delay(from, to)).await;
    }

    /// Notes that this many bytes of entries were sent.
    pub(super) fn count(&self, from: Party, to: Party, bytes: usize) {
        if self.crosses(from, to) {
            *self.crossed.lock() += bytes;
        }
    }

    /// The bytes of entries that have crossed since the last call.
    pub(super) fn take_crossed(&self) -> usize {
        std::mem::take(&mut self.crossed.lock())
    }
}
