//! All versions of all keys. [`Mvcc`] is the store, with one owner that writes; a [`View`] is a
//! pinned revision of it, which any number of readers hold and which never changes.
//!
//! Two structures hold the data, and a view is a clone of both: *history* has the records of all
//! versions in revision order (`record`, `segment`, `history`), and *index* maps each key to its
//! newest revision. `versions` combines them; `events`, `lookup`, `hash` and `retained` read from
//! it.
//!
//! `records` reads the records of a response in short turns (`turn`), whatever their number. It
//! finds them with `finder`, in the order of their keys (`candidates`) or of another field
//! (`sorter`, `rank`).
//!
//! Keys are always in memory. `layout` moves the values of older segments to value files (`value`,
//! `table`), and `image` stores everything else.
//!
//! `docs/internals/mvcc.md` explains all of this with an example, and
//! `docs/internals/value-files.md` the values on disk.

mod append_only;
mod awaited;
mod candidates;
mod compaction;
mod count;
mod events;
mod finder;
mod hash;
mod history;
mod image;
mod index;
mod layout;
mod load;
mod locator;
mod lookahead;
mod lookup;
mod newest;
mod page;
mod prefetch;
mod rank;
mod record;
mod records;
mod retained;
mod segment;
mod sorter;
mod store;
mod stored;
mod table;
mod turn;
mod value;
mod versions;
mod view;
mod window;

pub(crate) use awaited::AwaitedFile;
pub use awaited::ValuePlace;
pub use events::Events;
pub use hash::KeyValueHash;
pub(crate) use hash::RecordHasher;
pub(crate) use image::{Image, ImageLoader};
pub(crate) use layout::MAX_INLINE;
pub use layout::{Layout, Move, SegmentUsage};
pub use load::{LoadError, Loader};
pub(crate) use newest::IdentityHasher;
pub use newest::KeyHash;
pub use page::RangePage;
pub use record::KvRef;
pub use records::{Records, Totals, Values};
pub(crate) use store::MAX_CHANGES;
pub use store::Mvcc;
pub use stored::StoredValues;
pub use table::KeyTable;
pub use turn::{Pause, Turn};
pub use value::{DamagedValue, Value, ValueFile, ValueReadError};
pub use view::{Retained, Sizes, View};

#[cfg(test)]
mod hash_tests;
#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod records_tests;
#[cfg(test)]
mod tests;
