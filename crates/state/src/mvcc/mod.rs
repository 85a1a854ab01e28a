//! All versions of all keys. [`Mvcc`] is the store, with one owner that writes; a [`View`] is a pinned
//! revision of it, which any number of readers hold and which never changes.
//!
//! Two structures hold the data, and a view is a clone of both: *history* has the records of all versions in
//! revision order (`record`, `segment`, `history`), and *index* maps each key to its newest revision. `versions` combines
//! them; `events`, `lookup`, `page`, `hash` and `retained` read from it.
//!
//! Keys are always in memory. `layout` moves the values of older segments to value files (`value`, `table`), and `image`
//! stores everything else.

mod append_only;
mod compaction;
mod events;
mod hash;
mod history;
mod image;
mod index;
mod layout;
mod load;
mod lookup;
mod mark;
mod newest;
mod page;
mod prefetch;
mod record;
mod retained;
mod segment;
mod store;
mod stored;
mod table;
mod value;
mod versions;
mod view;

pub use events::Events;
pub use hash::KeyValueHash;
pub(crate) use hash::RecordHasher;
pub(crate) use image::{Image, ImageLoader};
pub use layout::{Layout, Move, SegmentUsage};
pub use load::{LoadError, Loader};
pub(crate) use newest::IdentityHasher;
pub use newest::KeyHash;
pub use page::RangePage;
pub use record::KvRef;
pub(crate) use store::MAX_CHANGES;
pub use store::Mvcc;
pub use stored::StoredValues;
pub use table::KeyTable;
pub use value::{DamagedValue, Value, ValueFile};
pub use view::{Sizes, View};

#[cfg(test)]
mod hash_tests;
#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod tests;
