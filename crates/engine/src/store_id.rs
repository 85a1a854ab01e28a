//! The random identity of a store.
//!
//! `--journal` and the token only select a journal. The identity, which is kept beside that journal
//! and in the data directory of each member, confirms that it is the right one. A store that begins
//! on a file has the random id of that file's log. A copy of a store has the same identity.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use journal::stored;
use journal::{Journal, JournalError, Objects, Slot};
use storage::OpenError;
use storage::entries::tail;

/// The object that holds the identity.
const OBJECT: &str = stored::STORE_ID;
/// The attempts to read or write the object while the backend is unavailable, and the pause between
/// them.
const ATTEMPTS: u32 = 12;
const PAUSE: Duration = Duration::from_millis(500);

/// The identity of a store. It stays the same through repairs and rollbacks; a restore into an
/// empty journal makes a store with a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoreId(pub u128);

/// What a shared journal holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JournalContents {
    /// No entry was ever appended.
    Empty,
    /// A store that has no identity yet: it was created a moment ago, or by a version that had
    /// none.
    Unidentified,
    /// The store with this identity.
    Store(StoreId),
}

impl JournalContents {
    /// Reads what the journal holds, and changes nothing.
    ///
    /// # Errors
    /// If the journal stays unavailable, or the identity is damaged.
    pub async fn of(journal: &dyn Journal, objects: &dyn Objects) -> Result<Self, OpenError> {
        // Both are asked at once. An identity that is assigned in between is missed, as is one that
        // is assigned a moment later.
        let identity = patiently(|| read(objects)).map(Ok);
        let (tail, identity) = try_join(tail(journal), identity).await?;
        if tail <= Slot(1) {
            return Ok(Self::Empty);
        }
        Ok(identity?.map_or(Self::Unidentified, Self::Store))
    }
}

impl StoreId {
    /// The name of the object beside the journal that holds the identity as a line of text.
    pub const OBJECT: &str = OBJECT;

    /// A new identity.
    #[must_use]
    pub fn random() -> Self {
        Self(rand::random())
    }

    /// Reads the text that [`Display`](fmt::Display) writes.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() != 32 {
            return None;
        }
        u128::from_str_radix(text, 16).ok().map(Self)
    }

    /// Gives this identity to a store that has none. Returns the identity that the store has
    /// afterwards, which is another if a second member was faster.
    ///
    /// # Errors
    /// If the objects cannot be written or read.
    pub async fn assign(self, objects: &dyn Objects) -> Result<Self, JournalError> {
        patiently(|| async {
            let text = Bytes::from(format!("{self}\n"));
            // An object is written once, so of several members that found a store together, one
            // wins and the others read its identity.
            match objects.put(OBJECT, stream::iter([Ok(text)]).boxed()).await {
                Ok(()) => Ok(self),
                Err(JournalError::Occupied(why)) => {
                    read(objects).await?.ok_or(JournalError::Unavailable(why))
                }
                Err(error) => Err(error),
            }
        })
        .await
    }

    /// The identity among `objects`.
    ///
    /// # Errors
    /// If they cannot be read, or it is damaged.
    pub async fn of(objects: &dyn Objects) -> Result<Option<Self>, JournalError> {
        read(objects).await
    }

    /// Gives a new identity to the store that a restore creates, in place of that of an interrupted
    /// attempt.
    pub async fn renew(objects: &dyn Objects) -> Result<Self, JournalError> {
        objects.delete(OBJECT).await?;
        Self::random().assign(objects).await
    }
}

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

async fn read(objects: &dyn Objects) -> Result<Option<StoreId>, JournalError> {
    let Some(pieces) = objects.get(OBJECT).await? else { return Ok(None) };
    let pieces: Vec<Bytes> = pieces.try_collect().await?;

    match StoreId::parse(String::from_utf8_lossy(&pieces.concat()).trim_end()) {
        Some(id) => Ok(Some(id)),
        None => Err(JournalError::Damaged(format!(
            "the object {OBJECT:?} beside the journal holds no identity: delete it, and start a \
             member that has its data directory first"
        ))),
    }
}

/// Repeats `request` while the backend is unavailable.
async fn patiently<T, F>(request: impl Fn() -> F) -> Result<T, JournalError>
where
    F: Future<Output = Result<T, JournalError>>,
{
    for _ in 1..ATTEMPTS {
        match request().await {
            Err(JournalError::Unavailable(_)) => tokio::time::sleep(PAUSE).await,
            answer => return answer,
        }
    }
    request().await
}
