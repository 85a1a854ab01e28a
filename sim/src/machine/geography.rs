//! Where the members and the journal of a run are, and how far apart.
//!
//! Clients are in no region. They reach every member without delay, even one whose region is cut
//! off, so that a read can follow a write at another member as closely as possible.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use engine::replication::Place;

use crate::runtime::node::{JOURNAL, Node};
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos};

/// The round trips between two regions, in milliseconds.
const ROUND_TRIPS: [u64; 3] = [70, 70, 200];
/// The highest number that a member can have.
const LAST_MEMBER: u8 = 9;

/// A place whose machines are near each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Region(u8);

impl Region {
    /// Where the journal is at first.
    pub(crate) const HOME: Self = Self(0);
    /// It has at least two members, so that one can relay.
    pub(crate) const FAR: Self = Self(1);
}

impl fmt::Display for Region {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "region{}", self.0)
    }
}

/// The regions of a run. The default has none, and all its machines are in one place.
#[derive(Clone, Debug, Default)]
pub(crate) struct Geography {
    regions: Vec<Region>,
    /// By pairs of regions, the lower one first.
    round_trips: BTreeMap<(Region, Region), Nanos>,
    /// The regions of the journal and of every member, also of those that may be added.
    nodes: BTreeMap<Node, Region>,
    observers: BTreeSet<Node>,
    /// The members are told their regions. Distance is measured, so it counts either way.
    has_names: bool,
    /// The number of members at the beginning.
    pub(crate) founders: u8,
    /// A member that is no observer and is never removed, so that one can always lead.
    pub(crate) anchor: Option<Node>,
    /// The regions that reach no other.
    pub(crate) cut_off: BTreeSet<Region>,
}

impl Geography {
    /// Two or three regions with three to six members.
    pub(crate) fn random(rng: &mut Rng) -> Self {
        let regions: Vec<Region> = (0..rng.between(2, 3) as u8).map(Region).collect();
        let mut round_trips = BTreeMap::new();
        for (nth, one) in regions.iter().enumerate() {
            for other in &regions[nth + 1..] {
                round_trips.insert((*one, *other), *rng.pick(&ROUND_TRIPS) * MILLISECOND);
            }
        }

        // Members claim in the order of their ids, so those at home must not always come first.
        let founders = *rng.pick(&[3, 4, 4, 5, 5, 6]);
        let mut homes = vec![Region::HOME, Region::FAR, Region::FAR];
        homes.resize_with(usize::from(founders), || *rng.pick(&regions));
        rng.shuffle(&mut homes);
        homes.resize_with(usize::from(LAST_MEMBER), || *rng.pick(&regions));
        let mut nodes: BTreeMap<Node, Region> = (1..).map(Node).zip(homes).collect();

        let anchor = nodes.iter().find(|(_, region)| **region == Region::HOME).map(|(at, _)| *at);
        let share = *rng.pick(&[0, 300, 600]);
        let mut observers: BTreeSet<Node> = nodes.keys().copied().collect();
        observers.retain(|node| Some(*node) != anchor && rng.chance(share));

        nodes.insert(JOURNAL, Region::HOME);
        Self {
            regions,
            round_trips,
            nodes,
            observers,
            has_names: rng.chance(850),
            founders,
            anchor,
            cut_off: BTreeSet::new(),
        }
    }

    pub(crate) fn regions(&self) -> &[Region] {
        &self.regions
    }

    pub(crate) fn region_of(&self, node: Node) -> Option<Region> {
        self.nodes.get(&node).copied()
    }

    pub(crate) fn is_beside_journal(&self, node: Node) -> bool {
        self.region_of(node) == self.region_of(JOURNAL)
    }

    pub(crate) fn is_observer(&self, node: Node) -> bool {
        self.observers.contains(&node)
    }

    /// What a member's `--region` and `--observer` say.
    pub(crate) fn place(&self, node: Node) -> Place {
        let region = match self.region_of(node) {
            Some(region) if self.has_names => region.to_string(),
            _ => String::new(),
        };
        Place { region, is_observer: self.is_observer(node) }
    }

    pub(crate) fn move_journal(&mut self, to: Region) {
        self.nodes.insert(JOURNAL, to);
    }

    /// The time that the distance adds to a packet.
    pub(crate) fn delay(&self, from: Node, to: Node) -> Nanos {
        self.crossing(from, to).map_or(0, |pair| self.round_trips[&pair] / 2)
    }

    pub(crate) fn is_cut(&self, from: Node, to: Node) -> bool {
        self.crossing(from, to).is_some_and(|(one, other)| {
            self.cut_off.contains(&one) || self.cut_off.contains(&other)
        })
    }

    /// The regions of two nodes if they differ, the lower one first.
    fn crossing(&self, from: Node, to: Node) -> Option<(Region, Region)> {
        let from = self.region_of(from)?;
        let to = self.region_of(to)?;
        (from != to).then(|| (from.min(to), from.max(to)))
    }
}
