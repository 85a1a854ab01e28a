//! What going from one state to another does to the keys, the leases and the users.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state::{Auth, Checkpoint, KvRef, View};
use wire::timeline as pb;

/// Further prefixes are counted only in the total.
const MAX_PREFIXES: usize = 1_000;
/// A longer prefix is cut.
const MAX_PREFIX_BYTES: usize = 120;

/// Numbers of keys, leases, users or roles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Counts")]
pub struct Changes {
    /// Those that only the new state has.
    pub added: u64,
    /// Those that it has with another content. For a key, that is its value and its lease.
    pub changed: u64,
    /// Those that it lacks.
    pub removed: u64,
}

impl Changes {
    /// All that differ.
    #[must_use]
    pub const fn sum(self) -> u64 {
        self.added + self.changed + self.removed
    }

    fn between<K: Ord, V: PartialEq>(
        old: impl Iterator<Item = (K, V)>,
        new: impl Iterator<Item = (K, V)>,
    ) -> Self {
        let mut old = BTreeMap::from_iter(old);
        let mut changes = Self::default();
        for (name, content) in new {
            match old.remove(&name) {
                None => changes.added += 1,
                Some(before) => changes.changed += u64::from(before != content),
            }
        }
        Self { removed: old.len() as u64, ..changes }
    }
}

/// The changes of the keys below one prefix, such as `/registry/pods/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PrefixChanges {
    /// Bytes that are not UTF-8 are replaced.
    pub prefix: String,
    /// Of the keys below it.
    #[serde(flatten)]
    pub changes: Changes,
}

/// The changes of all but the keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rest {
    /// A lease that both states have is changed if its time to live differs.
    pub leases: Changes,
    /// A user is changed if its password or its roles differ.
    pub users: Changes,
    /// A role is changed if its permissions differ.
    pub roles: Changes,
    /// Authentication is on in the old state.
    pub authentication_before: bool,
    /// It is on in the new one.
    pub authentication_after: bool,
}

impl Rest {
    /// `auth` is that of the new state.
    pub(crate) fn between(old: &Checkpoint, new: &Checkpoint, auth: Option<&Auth>) -> Self {
        let none = Auth::default();
        let before = old.auth().unwrap_or(&none);
        let after = auth.unwrap_or(&none);
        Self {
            leases: Changes::between(old.leases().iter().copied(), new.leases().iter().copied()),
            users: Changes::between(before.users(), after.users()),
            roles: Changes::between(before.roles(), after.roles()),
            authentication_before: before.is_enabled(),
            authentication_after: after.is_enabled(),
        }
    }

    /// True if users, roles or authentication differ. Tokens do not count: a client whose token is
    /// gone just logs in again.
    #[must_use]
    pub const fn changes_access(&self) -> bool {
        self.users.sum() + self.roles.sum() > 0
            || self.authentication_before != self.authentication_after
    }
}

/// All that differs between two states: the numbers of keys, in all and by prefix, and those of
/// leases, users and roles. Its JSON is the field `changes` of commands and answers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Changes")]
pub struct Difference {
    /// Of all keys.
    #[serde(flatten)]
    pub total: Changes,
    /// Of the keys below each of the first thousand prefixes, in their order.
    pub prefixes: Vec<PrefixChanges>,
    /// `None` if the comparison was made by a release that compares only keys.
    #[serde(flatten)]
    pub rest: Option<Rest>,
}

impl Difference {
    /// Reads the values of both states, so it blocks for long.
    #[must_use]
    pub fn between(old: &Checkpoint, new: &Checkpoint) -> Self {
        Self::of(differing(old.view(), new.view(), |_| true), Rest::between(old, new, new.auth()))
    }

    pub(crate) fn of<'a>(keys: impl Iterator<Item = Pair<'a>>, rest: Rest) -> Self {
        let mut total = Changes::default();
        let mut by_prefix = BTreeMap::<&[u8], Changes>::new();
        for pair in keys {
            pair.count(&mut total);
            let prefix = prefix_of(pair.key);
            if by_prefix.len() < MAX_PREFIXES || by_prefix.contains_key(prefix) {
                pair.count(by_prefix.entry(prefix).or_default());
            }
        }

        let prefixes = by_prefix.into_iter().map(|(prefix, changes)| PrefixChanges {
            prefix: String::from_utf8_lossy(prefix).into_owned(),
            changes,
        });
        Self { total, prefixes: prefixes.collect(), rest: Some(rest) }
    }

    /// Sets the fields of a preview that hold a difference.
    pub fn add_to(&self, preview: &mut pb::Preview) {
        let encode = |prefix: &str, Changes { added, changed, removed }| pb::Changes {
            prefix: prefix.to_owned().into(),
            added,
            changed,
            removed,
        };
        preview.total = Some(encode("", self.total));
        preview.by_prefix = self.prefixes.iter().map(|it| encode(&it.prefix, it.changes)).collect();
        preview.rest = self.rest.map(|rest| pb::Rest {
            leases: Some(encode("", rest.leases)),
            users: Some(encode("", rest.users)),
            roles: Some(encode("", rest.roles)),
            authentication_before: rest.authentication_before,
            authentication_after: rest.authentication_after,
        });
    }

    /// The difference in a preview.
    #[must_use]
    pub fn of_preview(preview: &pb::Preview) -> Self {
        let decode = |it: Option<&pb::Changes>| {
            it.map(|it| Changes { added: it.added, changed: it.changed, removed: it.removed })
                .unwrap_or_default()
        };
        let prefixes = preview.by_prefix.iter().map(|it| PrefixChanges {
            prefix: String::from_utf8_lossy(&it.prefix).into_owned(),
            changes: decode(Some(it)),
        });
        let rest = preview.rest.as_ref().map(|rest| Rest {
            leases: decode(rest.leases.as_ref()),
            users: decode(rest.users.as_ref()),
            roles: decode(rest.roles.as_ref()),
            authentication_before: rest.authentication_before,
            authentication_after: rest.authentication_after,
        });
        Self { total: decode(preview.total.as_ref()), prefixes: prefixes.collect(), rest }
    }
}

/// One key in two states, of which at least one has it.
#[derive(Clone, Copy)]
pub(crate) struct Pair<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) old: Option<KvRef<'a>>,
    pub(crate) new: Option<KvRef<'a>>,
}

impl Pair<'_> {
    fn count(&self, changes: &mut Changes) {
        match (self.old, self.new) {
            (None, _) => changes.added += 1,
            (_, None) => changes.removed += 1,
            _ => changes.changed += 1,
        }
    }
}

/// The keys that `matters` selects and that differ, in their order.
pub(crate) fn differing<'a>(
    old: &'a View,
    new: &'a View,
    matters: impl Fn(&[u8]) -> bool,
) -> impl Iterator<Item = Pair<'a>> {
    // Both views are sorted by key, so one pass over them finds all differences.
    let mut old = keys(old).peekable();
    let mut new = keys(new).peekable();
    let pairs = std::iter::from_fn(move || {
        let order = match (old.peek(), new.peek()) {
            (Some(old), Some(new)) => old.key.cmp(new.key),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        let old = old.next_if(|_| order.is_le());
        let new = new.next_if(|_| order.is_ge());
        Some(Pair { key: old.or(new)?.key, old, new })
    });
    pairs.filter(move |pair| {
        matters(pair.key) && !pair.old.zip(pair.new).is_some_and(|(old, new)| is_same(&old, &new))
    })
}

/// The present version of each key, in their order.
pub(crate) fn keys(view: &View) -> impl Iterator<Item = KvRef<'_>> {
    (0..view.len()).filter_map(|nth| view.nth(nth))
}

/// A damaged value counts as different.
pub(crate) fn is_same(old: &KvRef<'_>, new: &KvRef<'_>) -> bool {
    old.lease == new.lease
        && old.value.len() == new.value.len()
        && matches!((old.read_value(), new.read_value()), (Ok(old), Ok(new)) if old == new)
}

/// Up to two folders of a key. A key in no folder is its own prefix.
fn prefix_of(key: &[u8]) -> &[u8] {
    let key = &key[..key.len().min(MAX_PREFIX_BYTES)];
    let slashes = (1..key.len()).filter(|at| key[*at] == b'/');
    slashes.take(2).last().map_or(key, |at| &key[..=at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_has_at_most_two_folders() {
        for (key, prefix) in [
            ("/registry/pods/default/web", "/registry/pods/"),
            ("/registry/health", "/registry/"),
            ("jobs/7", "jobs/"),
            ("compact_rev_key", "compact_rev_key"),
        ] {
            assert_eq!(prefix_of(key.as_bytes()), prefix.as_bytes());
        }
    }
}
