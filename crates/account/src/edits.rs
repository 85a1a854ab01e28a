//! Which accounts have changed between two versions of the catalogue's contents.

use std::collections::BTreeSet;
use std::fmt;
use std::iter::successors;
use std::sync::Arc;

use crate::id::AccountId;

/// The most edits that are remembered. After so many, a reader has to look at all accounts once.
const MAX_EDITS: usize = 1000;

/// The accounts whose records were last written or removed. A clone shares the list, so an earlier
/// version is recognised by its address, and one of another history never is.
#[derive(Clone, Default)]
pub(crate) struct Edits {
    newest: Option<Arc<Edit>>,
    count: usize,
}

struct Edit {
    account: AccountId,
    previous: Option<Arc<Edit>>,
}

impl Edits {
    pub(crate) fn push(&mut self, account: AccountId) {
        if self.count == MAX_EDITS {
            *self = Self::default();
        }
        self.newest = Some(Arc::new(Edit { account, previous: self.newest.take() }));
        self.count += 1;
    }

    /// The accounts that have been edited since `earlier`; `None` if that is not known.
    pub(crate) fn since(&self, earlier: &Self) -> Option<BTreeSet<AccountId>> {
        let known = earlier.newest.as_ref()?;
        let mut edited = BTreeSet::new();
        for edit in successors(self.newest.as_ref(), |edit| edit.previous.as_ref()) {
            if Arc::ptr_eq(edit, known) {
                return Some(edited);
            }
            edited.insert(edit.account);
        }
        None
    }
}

impl fmt::Debug for Edits {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} edits", self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(earlier: &Edits, ids: impl IntoIterator<Item = u64>) -> Edits {
        let mut edits = earlier.clone();
        ids.into_iter().for_each(|id| edits.push(AccountId(id)));
        edits
    }

    #[test]
    fn only_a_recent_version_of_the_same_history_is_known() {
        let first = after(&Edits::default(), [1, 2]);
        let second = after(&first, [3, 2, 3]);
        assert_eq!(first.since(&first), Some(BTreeSet::new()));
        assert_eq!(second.since(&first), Some([2, 3].map(AccountId).into()));

        assert_eq!(first.since(&second), None);
        assert_eq!(second.since(&after(&first, [3])), None);
        assert_eq!(second.since(&Edits::default()), None);
        assert_eq!(after(&first, 0..MAX_EDITS as u64).since(&first), None);
    }
}
