//! The note of the last rollback of some keys. That is made of ordinary writes, so nothing else
//! tells other members, and its own after a restart, how to finish or undo it.

use state::Revision;

use crate::catalog::Catalog;
use crate::envelope;
use crate::error::Error;
use crate::note::{Note, PartialRollback};
use crate::store::{Store, get, put};

/// Keeps the two parts apart. No argument of a command can have it.
const SEPARATOR: char = '\0';

/// The flags of the commands that concern a [`PartialRollback`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartialFlags {
    /// Those that name the keys.
    pub keys: String,
    /// All with which the rollback goes on where it was.
    pub finish: String,
}

impl PartialRollback {
    /// The last one on the way to a store that has `revision` now, while the archive has the state
    /// before it.
    #[must_use]
    pub fn last(catalog: &Catalog, revision: Revision) -> Option<Self> {
        let last = catalog.partial_rollbacks().filter(|it| it.from <= revision).max()?;
        catalog.timelines().any(|it| it.start().revision <= last.from).then_some(last)
    }

    /// Stores the note in place of the earlier ones. A finished one only replaces the note of its
    /// beginning, so that a run which finds nothing to write hides no other rollback.
    ///
    /// # Errors
    /// The archive cannot be written.
    pub async fn write(self, store: &Store, flags: &PartialFlags) -> Result<(), Error> {
        let earlier = Vec::from_iter(store.catalog().await?.partial_rollbacks());
        if self.is_finished && !earlier.iter().any(|it| !it.is_finished && it.from == self.from) {
            return Ok(());
        }

        let name = Note::Partial(self).to_string();
        let payload = format!("{}{SEPARATOR}{}", flags.keys, flags.finish);
        let stored = envelope::wrap(
            envelope::Version::First,
            &*store.write_key()?,
            &name,
            payload.as_bytes(),
        );
        put(store.objects(), &name, stored).await?;

        // An archive may refuse deletes.
        let replaced = earlier.into_iter().filter(|it| *it != self).map(Note::Partial);
        drop(store.delete_all(replaced.collect()).await);
        Ok(())
    }

    /// Reads the note's content; `None` if it is gone, damaged, or under a key that is.
    pub async fn flags(self, store: &Store) -> Option<PartialFlags> {
        let name = Note::Partial(self).to_string();
        let stored = get(store.objects(), &name).await.ok()??;
        let payload = envelope::unwrap(store.encryption(), &name, &stored).ok()?;
        let payload = payload.expand(&name).ok()?;
        let (keys, finish) = str::from_utf8(&payload).ok()?.split_once(SEPARATOR)?;
        Some(PartialFlags { keys: keys.to_owned(), finish: finish.to_owned() })
    }
}
