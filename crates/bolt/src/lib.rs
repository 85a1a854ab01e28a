//! Reads and writes bbolt files, the format of etcd's database. `docs/internals/format.md`
//! describes the buckets that etcd has in such a file.
//!
//! The [`Reader`] checks every page; damage is an [`Error`] that names the page. The [`Writer`]
//! writes a database sequentially, after a [`Planner`] has computed its pages from the sizes alone.

mod cursor;
mod error;
mod layout;
mod meta;
mod page;
mod pages;
mod reader;
mod shape;
mod writer;

pub use cursor::{Cursor, Entry};
pub use error::Error;
pub use reader::{Bucket, Reader};
pub use writer::{MAX_KEY, MAX_VALUE, PAGE_SIZE, Plan, Planner, Writer};
