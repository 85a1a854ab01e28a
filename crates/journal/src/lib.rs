//! A journal: write-once slots of opaque bytes.
//!
//! The one primitive is "create slot n if it is absent"; all of Meridian's safety rests on it.
//! A backend knows nothing of what the bytes mean. [`Journal`] is the contract, and the suite in
//! `tests/contract` is what "implements" means.

mod continuation;
mod contract;
mod failure;
pub mod faulty;
pub mod file;
mod folder;
mod memory;
mod objects;
mod on_demand;
mod pointers;
pub mod remote;
pub mod stored;
mod thread_pool;

pub use continuation::{Continuation, Evidence};
pub use contract::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor, Writers};
pub use failure::{FailureSignal, StoreFailure};
pub use faulty::Faulty;
pub use file::{FileJournal, FileOptions, Flush, Opening};
pub use folder::FolderObjects;
pub use memory::MemoryJournal;
pub use objects::{MemoryObjects, Object, Objects, Pieces, Visitor, cut_to, if_shared};
pub use on_demand::OnDemand;
pub use pointers::FollowingPointers;
pub use thread_pool::ThreadPool;
