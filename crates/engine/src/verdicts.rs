//! What a host tells its members about itself and the other hosts.
//!
//! A host watches its peers and its backends once for all its stores, and so can afford to notice a
//! failure much sooner than each member could. Like a time-out, a verdict only decides *when* a
//! member claims. A wrong one costs an election and never data.

use std::collections::BTreeMap;

use state::{Cluster, MemberId};

/// The verdicts of one host, as far as they concern the backend of one store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdicts {
    /// What keeps this host from leading.
    pub own: Option<OwnFault>,
    /// The other hosts that are at fault, by their names, which are also those of their members.
    pub peers: BTreeMap<String, PeerFault>,
    /// If this host's disk is full, another is about to take over, so no write need be refused.
    pub expects_relief: bool,
}

/// What is wrong with a member's own host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnFault {
    /// The store's backend does not answer it.
    Backend,
    /// The host's disk is full or does not answer.
    Disk,
}

/// What is wrong with another host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerFault {
    /// That host does not answer, and may or may not run.
    Silent,
    /// That host lacks the backend or its disk, and this host may be no better off.
    Troubled,
    /// That host lacks the backend or its disk, and this host does not share the trouble.
    Unfit,
}

impl Verdicts {
    pub(crate) fn on(&self, cluster: &Cluster, member: MemberId) -> Option<PeerFault> {
        self.peers.get(&cluster.members().get(&member)?.name).copied()
    }

    /// True if this host is at fault, and the host of another member could take over.
    pub(crate) fn awaits_successor(&self, cluster: &Cluster, own: MemberId) -> bool {
        let mut others = cluster.members().keys().filter(|id| **id != own);
        self.own.is_some() && others.any(|id| self.on(cluster, *id).is_none())
    }

    /// True if nothing is wrong with the host of any member.
    pub(crate) fn are_clear(&self, cluster: &Cluster) -> bool {
        let mut members = cluster.members().values();
        self.own.is_none() && members.all(|member| !self.peers.contains_key(&member.name))
    }
}
