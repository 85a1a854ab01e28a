//! What a rollback has to know of Kubernetes: where its objects are, and what some of them hold.
//!
//! An API server keeps all objects below its `--etcd-prefix`, here called the *root*:
//!
//! ```text
//! ROOT/RESOURCE/[NAMESPACE/]NAME          /registry/pods/shop/web-0
//! ROOT/services/KIND/NAMESPACE/NAME       /registry/services/specs/shop/web
//! ROOT/GROUP/RESOURCE/[NAMESPACE/]NAME    /registry/cert-manager.io/issuers/shop/ca
//! ```
//!
//! A group always has a dot, and no name has a slash.

mod election;
mod objects;
mod outside;

use std::collections::BTreeSet;

use bytes::Bytes;
use state::{KvRef, View};

pub(crate) use self::election::Election;
pub(crate) use self::outside::{deleted_at, what_stays_outside};
use crate::difference::keys;

/// The root of an API server without `--etcd-prefix`.
pub(crate) const DEFAULT_ROOT: &[u8] = b"/registry";
const MANAGER_LEASE: &[u8] = b"/leases/kube-system/kube-controller-manager";
const MAX_NAMES: usize = 10;

pub(crate) const STOP_CONTROLLERS: &str = "\
    this is the store of a Kubernetes cluster. A kube-controller-manager that still runs \
    remembers the state before, and would delete restored objects: unless the store has been down \
    for a minute, restart them all before it serves";
pub(crate) const NO_MANAGER_LEASE: &str = "\
    no kube-controller-manager has a Lease here. If one runs without leader election, stop it \
    before the rollback, or it deletes restored objects again";

/// The roots of all clusters in a store.
pub(crate) fn roots(view: &View) -> Vec<Bytes> {
    let root = |kv: KvRef<'_>| {
        let of_namespace = kv.key.strip_suffix(b"/namespaces/kube-system");
        of_namespace.or(kv.key.strip_suffix(MANAGER_LEASE)).map(Bytes::copy_from_slice)
    };
    let found = BTreeSet::from_iter(keys(view).filter_map(root));

    // An object named kube-system, in a namespace named namespaces, is below a real root.
    let is_nested = |root: &&Bytes| found.iter().any(|other| path_below(other, root).is_some());
    found.iter().filter(|root| !is_nested(root)).cloned().collect()
}

/// The rest of `key` after `root` and a slash.
pub(crate) fn path_below<'a>(root: &[u8], key: &'a [u8]) -> Option<&'a [u8]> {
    key.strip_prefix(root)?.strip_prefix(b"/")
}

/// True for the key of the namespace `name`, and for those of the objects in it.
pub(crate) fn is_in_namespace(root: &[u8], name: &[u8], key: &[u8]) -> bool {
    let Some(path) = path_below(root, key) else { return false };
    let has_second_level = |first: &[u8]| first == b"services" || first.contains(&b'.');
    match Vec::from_iter(path.split(|byte| *byte == b'/'))[..] {
        [b"namespaces", own] => own == name,
        [first, namespace, _] => !has_second_level(first) && namespace == name,
        [first, _, namespace, _] => has_second_level(first) && namespace == name,
        _ => false,
    }
}

/// The key of the Lease by which a cluster's controller managers elect their leader.
pub(crate) fn manager_lease(root: &[u8]) -> Bytes {
    [root, MANAGER_LEASE].concat().into()
}

/// The keys of a cluster's Leases, except those by which nodes and API servers show that they run.
pub(crate) fn leases(view: &View, root: &[u8]) -> Vec<Bytes> {
    let folder = [root, b"/leases/"].concat();
    let is_heartbeat = |kv: &KvRef<'_>| {
        let name = &kv.key[folder.len()..];
        name.starts_with(b"kube-node-lease/") || name.starts_with(b"kube-system/apiserver-")
    };
    let leases = below(view, &folder).filter(|kv| !is_heartbeat(kv));
    leases.map(|kv| Bytes::copy_from_slice(kv.key)).collect()
}

/// The warning about nodes that `present` has and `new` lacks. A kubelet registers its node only
/// when it starts.
pub(crate) fn lost_nodes(present: &View, new: &View) -> Option<String> {
    let mut lost = Vec::new();
    for root in roots(present) {
        let folder = [&root[..], b"/minions/"].concat();
        lost.extend(below(present, &folder).map(|kv| kv.key).filter(|key| new.get(key).is_none()));
    }
    (!lost.is_empty()).then(|| {
        format!(
            "these nodes have joined since, and leave the cluster until you restart their \
             kubelets: {}",
            names(lost.into_iter(), 1)
        )
    })
}

/// True for a value that the API server has encrypted.
pub(crate) fn is_encrypted(value: &[u8]) -> bool {
    value.starts_with(b"k8s:enc:")
}

/// The first of some objects, each by the last `parts` of its key.
pub(crate) fn names<'a>(keys: impl ExactSizeIterator<Item = &'a [u8]>, parts: usize) -> String {
    let more = keys.len().saturating_sub(MAX_NAMES);
    let name = |key: &[u8]| {
        let mut slashes = (0..key.len()).rev().filter(|at| key[*at] == b'/');
        key[slashes.nth(parts - 1).map_or(0, |at| at + 1)..].escape_ascii().to_string()
    };
    let first = Vec::from_iter(keys.take(MAX_NAMES).map(name)).join(", ");
    if more == 0 { first } else { format!("{first} and {more} more") }
}

/// The keys that begin with `folder`.
fn below<'view>(view: &'view View, folder: &[u8]) -> impl Iterator<Item = KvRef<'view>> {
    let mut first = 0;
    let mut end = view.len();
    while first < end {
        let middle = first.midpoint(end);
        if view.nth(middle).is_some_and(|kv| kv.key < folder) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    (first..).map_while(|nth| view.nth(nth)).take_while(move |kv| kv.key.starts_with(folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_has_its_own_key_and_those_of_its_objects() {
        let is_in = |key: &str| is_in_namespace(b"/registry", b"shop", key.as_bytes());
        for key in [
            "/registry/namespaces/shop",
            "/registry/pods/shop/web-0",
            "/registry/services/specs/shop/web",
            "/registry/cert-manager.io/issuers/shop/ca",
        ] {
            assert!(is_in(key), "{key}");
        }
        for key in [
            "/registry/namespaces/shop2",
            "/registry/pods/shop2/shop",
            "/registry/minions/shop",
            "/registry/services/specs/other/shop",
            "/registry/example.com/shop/of-the-cluster",
            "/registry/example.com/shop/other/name",
            "/registry2/pods/shop/web-0",
        ] {
            assert!(!is_in(key), "{key}");
        }
    }
}
