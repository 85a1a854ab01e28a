//! The handlers that roll an account back, branch it, restore it, and take it in or out as a
//! snapshot.
//!
//! Each of the first three is one request that answers when the work is done, and runs to its end
//! even if the client leaves. The host that gets it passes it on to the account's first host, which
//! has its member and its folder. The work itself is in `host::life::history`.

pub(crate) mod backups;
mod branch;
mod common;
pub mod model;
mod progress;
mod restore;
mod rollback;
mod snapshot;

pub use self::backups::Backups;
pub(crate) use self::branch::branch;
pub(crate) use self::progress::progress;
pub(crate) use self::restore::restore;
pub(crate) use self::rollback::rollback;
pub(crate) use self::snapshot::{export, import};
