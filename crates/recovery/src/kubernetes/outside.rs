//! Finds what the objects of a partial rollback depend on, and the rollback leaves as it is.

use std::collections::BTreeSet;

use state::{KvRef, View};

use super::objects::{ClaimSpec, Object, ServiceSpec, VolumeSpec};
use super::{below, names, path_below};
use crate::difference::Pair;

/// The warnings about `changes` to the cluster at `root`, which has the objects of `present`.
pub(crate) fn what_stays_outside(root: &[u8], present: &View, changes: &[Pair<'_>]) -> Vec<String> {
    let cluster = Cluster { root, present, changes };
    let findings = [
        (
            cluster.namespaces_being_deleted(),
            "these namespaces were already being deleted at that moment, and will be deleted \
             again, so choose an earlier one",
            1,
        ),
        (
            cluster.claims_without_volume(),
            "the volumes of these claims have been deleted or given to other claims since, and \
             their data does not come back",
            2,
        ),
        (
            cluster.claims_that_lose_data(),
            "these claims go away, and Kubernetes then deletes their volumes with the data",
            2,
        ),
        (
            cluster.services_with_taken_address(),
            "another Service has since got the cluster IP or a node port of these, so create them \
             anew afterwards",
            2,
        ),
        (
            cluster.objects_without_definition(),
            "these custom resources stay invisible until their CustomResourceDefinitions are \
             applied again",
            3,
        ),
    ];

    let found = findings.into_iter().filter(|(keys, ..)| !keys.is_empty());
    found.map(|(keys, text, parts)| format!("{text}: {}", names(keys.into_iter(), parts))).collect()
}

struct Cluster<'a> {
    root: &'a [u8],
    present: &'a View,
    changes: &'a [Pair<'a>],
}

impl<'a> Cluster<'a> {
    fn namespaces_being_deleted(&self) -> Vec<&'a [u8]> {
        self.select(b"namespaces/", |pair| Some(deleted_at(pair.new?).is_some()))
    }

    /// A volume that has only been released is bound again, because its claim has the same UID.
    fn claims_without_volume(&self) -> Vec<&'a [u8]> {
        let lacks_volume = |pair: &Pair<'_>| {
            let claim = object(pair.new?)?;
            let Some(volume) = self.after(&self.volume_key(&claim)?) else { return Some(true) };
            let owner = object(volume)?.spec::<VolumeSpec>()?.claim_ref?;
            Some(owner.uid != claim.metadata()?.uid)
        };
        self.select(b"persistentvolumeclaims/", lacks_volume)
    }

    /// A claim that was made anew since has another UID, and goes away too.
    fn claims_that_lose_data(&self) -> Vec<&'a [u8]> {
        let loses_data = |pair: &Pair<'_>| {
            let claim = object(pair.old?)?;
            let uid_after = pair.new.and_then(object).and_then(|it| it.metadata()).map(|it| it.uid);
            let volume: VolumeSpec = object(self.after(&self.volume_key(&claim)?)?)?.spec()?;
            Some(uid_after != Some(claim.metadata()?.uid) && volume.reclaim_policy == "Delete")
        };
        self.select(b"persistentvolumeclaims/", loses_data)
    }

    fn services_with_taken_address(&self) -> Vec<&'a [u8]> {
        let folder = [self.root, b"/services/specs/"].concat();
        let staying = below(self.present, &folder).filter(|kv| self.change_of(kv.key).is_none());
        let taken = BTreeSet::from_iter(staying.flat_map(addresses));
        let collides =
            |pair: &Pair<'_>| Some(addresses(pair.new?).iter().any(|it| taken.contains(it)));
        self.select(b"services/specs/", collides)
    }

    fn objects_without_definition(&self) -> Vec<&'a [u8]> {
        let lacks_definition = |pair: &Pair<'_>| {
            let mut parts = path_below(self.root, pair.new?.key)?.split(|byte| *byte == b'/');
            let (group, resource) = (parts.next()?, parts.next()?);
            let is_built_in =
                [&b"apiextensions.k8s.io"[..], b"apiregistration.k8s.io"].contains(&group);
            let folder = b"/apiextensions.k8s.io/customresourcedefinitions/";
            let definition = [self.root, folder, resource, b".", group].concat();
            Some(group.contains(&b'.') && !is_built_in && self.after(&definition).is_none())
        };
        self.select(b"", lacks_definition)
    }

    /// The changed keys in `folder` of which `test` is known to hold.
    fn select(&self, folder: &[u8], test: impl Fn(&Pair<'_>) -> Option<bool>) -> Vec<&'a [u8]> {
        let is_in_folder =
            |key| path_below(self.root, key).is_some_and(|it| it.starts_with(folder));
        let found =
            self.changes.iter().filter(|pair| is_in_folder(pair.key) && test(pair) == Some(true));
        found.map(|pair| pair.key).collect()
    }

    /// `None` for a claim that is not bound.
    fn volume_key(&self, claim: &Object) -> Option<Vec<u8>> {
        let name = claim.spec::<ClaimSpec>()?.volume_name;
        (!name.is_empty()).then(|| [self.root, b"/persistentvolumes/", name.as_bytes()].concat())
    }

    /// An object as it is after the rollback.
    fn after(&self, key: &[u8]) -> Option<KvRef<'a>> {
        self.change_of(key).map_or_else(|| self.present.get(key), |pair| pair.new)
    }

    fn change_of(&self, key: &[u8]) -> Option<&'a Pair<'a>> {
        let index = self.changes.binary_search_by_key(&key, |pair| pair.key).ok()?;
        Some(&self.changes[index])
    }
}

/// When the deletion of an object has begun, in seconds since 1970.
pub(crate) fn deleted_at(kv: KvRef<'_>) -> Option<i64> {
    Some(object(kv)?.metadata()?.deletion_timestamp?.seconds)
}

fn object(kv: KvRef<'_>) -> Option<Object> {
    Object::read(&kv.read_value().ok()?)
}

/// The cluster IPs and node ports of a Service.
fn addresses(service: KvRef<'_>) -> Vec<String> {
    let spec: ServiceSpec = object(service).and_then(|it| it.spec()).unwrap_or_default();
    let ports = spec.ports.iter().filter(|port| port.node_port != 0);
    let ports = ports.map(|port| port.node_port.to_string());
    spec.cluster_ips.iter().filter(|ip| *ip != "None").cloned().chain(ports).collect()
}
