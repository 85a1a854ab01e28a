//! Keeps a new state from granting access without a word.

use std::collections::BTreeMap;

use state::{Auth, Checkpoint};

use crate::kubernetes::names;

/// Compares the users and roles of a new state with those of the states that are `taken_back`.
/// Returns what has to take their place, because authentication would otherwise be turned off.
pub(crate) fn keep(
    new: &Auth,
    taken_back: &[&Checkpoint],
    warnings: &mut Vec<String>,
) -> Option<Auth> {
    let is_closed = |state: &&&Checkpoint| state.auth().is_some_and(Auth::is_enabled);
    let last = taken_back.iter().filter(is_closed).max_by_key(|state| state.clock())?.auth()?;
    if !new.is_enabled() {
        warnings.push(
            "the new state has no authentication, so the latest users and roles stay, and \
             authentication stays on. `etcdctl auth disable` turns it off"
                .to_owned(),
        );
        return Some(last.clone());
    }

    let users = Comparison::of(last.users(), new.users());
    let roles = Comparison::of(last.roles(), new.roles());
    let lists = [
        (users.returning, "these users come back, so delete those that must not get in"),
        (users.changed, "these users get an earlier password or other roles"),
        (roles.changed, "these roles get other permissions"),
    ];
    for (list, what) in lists.into_iter().filter(|(list, _)| !list.is_empty()) {
        warnings.push(format!("{what}: {}", names(list.into_iter(), usize::MAX)));
    }
    None
}

/// The names of the users or roles that a new state has otherwise than the last one.
struct Comparison<'a> {
    returning: Vec<&'a [u8]>,
    changed: Vec<&'a [u8]>,
}

impl<'a> Comparison<'a> {
    fn of<Name: AsRef<str> + 'a, T: PartialEq>(
        last: impl Iterator<Item = (&'a Name, T)>,
        new: impl Iterator<Item = (&'a Name, T)>,
    ) -> Self {
        let last = BTreeMap::from_iter(last.map(|(name, it)| (name.as_ref(), it)));
        let mut comparison = Self { returning: Vec::new(), changed: Vec::new() };
        for (name, new) in new {
            match last.get(name.as_ref()) {
                None => comparison.returning.push(name.as_ref().as_bytes()),
                Some(last) if *last != new => comparison.changed.push(name.as_ref().as_bytes()),
                Some(_) => {}
            }
        }
        comparison
    }
}
