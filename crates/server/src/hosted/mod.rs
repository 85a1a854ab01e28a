//! The members of a host: many stores in one process, started by the same code as a single server.
//!
//! A [`Site`] is what they share: the data directory, the settings, the connections to the
//! [`Backends`] and the threads of the commit loops. A [`Tenant`] describes one store, and
//! [`Site::start`] makes a member of it. Such a member has no listeners; the host gives it
//! connections through its [`Door`].
//!
//! What is done to a store without its member, such as a restore, is in `host::life`.

mod audit;
mod backends;
mod directory;
mod diverged;
mod journals;
mod keys;
mod moves;
mod site;
mod tenant;
mod threads;

pub use dashboard::Continuity;

pub use self::backends::{Backends, Database, Locator, NEXT_BACKEND, Relocating};
pub use self::directory::{is_foreign, remove as remove_store_folder};
pub use self::journals::cannot_erase;
pub use self::keys::Keys;
pub(crate) use self::site::examine_catalogue;
pub use self::site::{DiskError, Site};
pub use self::tenant::{Founding, StoreName, Tenant};
pub use crate::serve::Door;
pub use crate::start::journal::Opened;
