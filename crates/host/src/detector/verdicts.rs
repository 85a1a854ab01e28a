//! What the failure detector concludes. All of it is empty while nothing is wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use account::place::DEFAULT;
use account::{Exclusions, Host, HostFault, Presence};
use engine::replication::{self, OwnFault, PeerFault};
use serde::{Deserialize, Serialize};

/// Something that a host needs in order to lead accounts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Resource {
    Backend(String),
    Disk,
}

impl Resource {
    pub(crate) fn backend(name: &str) -> Self {
        Self::Backend(name.to_owned())
    }

    pub(crate) fn of(fault: HostFault) -> Self {
        match fault {
            HostFault::Database => Self::backend(DEFAULT),
            HostFault::Disk => Self::Disk,
        }
    }

    /// The fault for which a host without this resource is marked down. A named backend has none,
    /// because the host still serves the accounts of all others.
    pub(crate) fn host_fault(&self) -> Option<HostFault> {
        match self {
            Self::Backend(name) => (name == DEFAULT).then_some(HostFault::Database),
            Self::Disk => Some(HostFault::Disk),
        }
    }
}

/// How bad a trouble is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Condition {
    #[default]
    Working,
    /// Enough to move the lead.
    Stalled,
    /// Enough to move accounts.
    Failed,
}

/// The verdicts of one host at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Verdicts {
    /// This host's resources that do not work.
    pub(crate) own: BTreeMap<Resource, Condition>,
    /// The other hosts with which something is wrong.
    pub(crate) peers: BTreeMap<String, PeerVerdict>,
    pub(crate) exclusions: Exclusions,
    /// This host has a fault and was marked down, so its accounts belong to the others.
    pub(crate) has_given_up: bool,
    /// This host must not register as up, although it may be able to write that through a leader.
    pub(crate) stays_down: bool,
    /// Another host may be writing to the journals of this one's members, so they must not rest.
    pub(crate) is_on_alert: bool,
    /// See [`replication::Verdicts::expects_relief`].
    pub(crate) expects_relief: bool,
}

/// What is wrong with another host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PeerVerdict {
    /// Whether it answers probes. It is *silent* if they stall, and *lost* if they fail.
    pub(crate) link: Condition,
    /// It is lost, and has shown through the catalogue that it runs.
    pub(crate) is_cut_off: bool,
    /// The resources of which it complains, each with how much of that is proven to be its own.
    pub(crate) troubles: BTreeMap<Resource, Condition>,
    pub(crate) mark: Option<Mark>,
}

/// A change of another host's record that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mark {
    /// It is due only while the catalogue has this very record. An equal one may be a later
    /// suspicion, written after an answer that this host has missed.
    pub(crate) record: Arc<Host>,
    pub(crate) presence: Presence,
    pub(crate) fault: Option<HostFault>,
}

impl Verdicts {
    pub(crate) fn condition(&self, resource: &Resource) -> Condition {
        self.own.get(resource).copied().unwrap_or_default()
    }

    /// What keeps this host from serving any account.
    pub(crate) fn own_fault(&self) -> Option<HostFault> {
        let failed = self.own.iter().filter(|(_, condition)| **condition == Condition::Failed);
        failed.filter_map(|(resource, _)| resource.host_fault()).next()
    }

    /// True if this host could not load an account of `backend`.
    pub(crate) fn has_failed_for(&self, backend: &str) -> bool {
        self.own_fault().is_some()
            || self.condition(&Resource::backend(backend)) == Condition::Failed
    }

    pub(crate) fn is_silent(&self, host: &str) -> bool {
        self.peers.get(host).is_some_and(|peer| peer.link != Condition::Working)
    }

    pub(crate) fn is_lost(&self, host: &str) -> bool {
        self.peers.get(host).is_some_and(|peer| peer.link == Condition::Failed)
    }

    pub(crate) fn is_cut_off(&self, host: &str) -> bool {
        self.peers.get(host).is_some_and(|peer| peer.is_cut_off)
    }

    /// The named backends whose accounts `host` is to leave to others.
    pub(crate) fn exclusions_of(&self, host: &str) -> BTreeSet<String> {
        let excluding = self.exclusions.iter().filter(|(_, hosts)| hosts.contains(host));
        excluding.map(|(backend, _)| backend.clone()).collect()
    }

    /// The part that concerns a member whose journal is in `backend`.
    pub(crate) fn for_member(&self, backend: &str) -> replication::Verdicts {
        let backend = Resource::backend(backend);
        let fault_of = |peer: &PeerVerdict| {
            let proven = peer.troubles.get(&backend).max(peer.troubles.get(&Resource::Disk));
            match proven {
                _ if peer.link != Condition::Working => Some(PeerFault::Silent),
                Some(Condition::Stalled | Condition::Failed) => Some(PeerFault::Unfit),
                _ => peer.troubles.contains_key(&backend).then_some(PeerFault::Troubled),
            }
        };

        let peers = self.peers.iter().filter_map(|(name, it)| Some((name.clone(), fault_of(it)?)));
        let own = match self.own.contains_key(&backend) {
            true => Some(OwnFault::Backend),
            false => self.own.contains_key(&Resource::Disk).then_some(OwnFault::Disk),
        };
        replication::Verdicts { own, peers: peers.collect(), expects_relief: self.expects_relief }
    }
}
