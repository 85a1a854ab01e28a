//! The keys that a partial rollback concerns.

use std::collections::BTreeSet;

use basics::shell_word;
use bytes::Bytes;
use offline::restore::StoreError;
use state::View;

use crate::difference::keys;
use crate::kubernetes::{self, DEFAULT_ROOT};

/// The operator's choice of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Those that begin with this text, which is not empty.
    Prefix(String),
    /// A namespace of Kubernetes, and all objects in it.
    Namespace {
        /// Its name.
        name: String,
        /// The `--etcd-prefix` of the API servers. It is needed only if several clusters in the
        /// store have such a namespace.
        root: Option<String>,
    },
}

impl Scope {
    /// The scope that the two flags or fields name; `None` if neither is given.
    ///
    /// # Errors
    /// If one is empty, as an unset variable leaves it. That must not take the whole store back.
    pub fn new(
        prefix: Option<String>,
        namespace: Option<String>,
    ) -> Result<Option<Self>, &'static str> {
        if prefix.as_deref() == Some("") {
            return Err("the prefix is empty: leave it out to take the whole store back");
        }
        match namespace {
            Some(name) if name.is_empty() || name.contains('/') => {
                Err("the namespace is empty or has a slash: give its name, as kubectl shows it")
            }
            Some(name) => Ok(Some(Self::Namespace { name, root: prefix })),
            None => Ok(prefix.map(Self::Prefix)),
        }
    }

    /// The value of `--prefix`.
    #[must_use]
    pub fn prefix(&self) -> Option<&str> {
        match self {
            Self::Prefix(prefix) => Some(prefix),
            Self::Namespace { root, .. } => root.as_deref(),
        }
    }

    /// The flags that take this scope back to the revision `to` of `timeline`, as the preview at
    /// the revision `from` has shown it.
    #[must_use]
    pub fn flags_as_previewed(&self, to: i64, timeline: u32, from: i64) -> String {
        format!(" --revision {to} --timeline {timeline}{} --unchanged-since {from}", self.flags())
    }

    /// The value of `--namespace`.
    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        match self {
            Self::Prefix(_) => None,
            Self::Namespace { name, .. } => Some(name),
        }
    }

    /// The flags that name it, each after a space.
    #[must_use]
    pub fn flags(&self) -> String {
        let flag =
            |name, value: Option<&str>| value.map(|it| format!(" --{name} {}", shell_word(it)));
        [flag("namespace", self.namespace()), flag("prefix", self.prefix())]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Finds the keys in the two states that are compared.
    pub(super) fn locate(&self, views: [&View; 2]) -> Result<Located, StoreError> {
        let located = match self {
            Self::Prefix(prefix) => Located::Prefix(prefix.clone().into()),
            Self::Namespace { name, root } => {
                let root = match root {
                    Some(root) => Bytes::copy_from_slice(root.trim_end_matches('/').as_bytes()),
                    None => root_with(name, views)?,
                };
                Located::Namespace { root, name: name.clone().into() }
            }
        };
        if !views.into_iter().flat_map(keys).any(|kv| located.contains(kv.key)) {
            return Err(StoreError(format!(
                "neither the store nor its earlier state has a key for{}: check the spelling, or \
                 choose another moment",
                self.flags()
            )));
        }
        Ok(located)
    }
}

/// A [`Scope`] in a particular store.
pub(super) enum Located {
    Prefix(Bytes),
    Namespace { root: Bytes, name: Bytes },
}

impl Located {
    /// The key of the namespace's own object.
    pub(super) fn namespace_key(&self) -> Option<Vec<u8>> {
        let Self::Namespace { root, name } = self else { return None };
        Some([root, &b"/namespaces/"[..], name].concat())
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::Prefix(prefix) => key.starts_with(prefix),
            Self::Namespace { root, name } => kubernetes::is_in_namespace(root, name, key),
        }
    }
}

/// The root of the one cluster that has or had the namespace `name`.
fn root_with(name: &str, views: [&View; 2]) -> Result<Bytes, StoreError> {
    let has_it = |root: &Bytes| {
        let key = [root, &b"/namespaces/"[..], name.as_bytes()].concat();
        views.iter().any(|view| view.get(&key).is_some())
    };
    let roots = BTreeSet::from_iter(views.into_iter().flat_map(kubernetes::roots).filter(has_it));
    if roots.len() > 1 {
        let roots = Vec::from_iter(roots.iter().map(|root| root.escape_ascii().to_string()));
        return Err(StoreError(format!(
            "several clusters in this store have that namespace: add --prefix with one of {}",
            roots.join(", ")
        )));
    }
    Ok(roots.into_iter().next().unwrap_or(Bytes::from_static(DEFAULT_ROOT)))
}
