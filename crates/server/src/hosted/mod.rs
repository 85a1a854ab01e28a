//! The members of a host: many stores in one process, started by the same code as a single server.
//!
//! A [`Site`] is what they share: the data directory, the settings, the database's connections and
//! the threads of the commit loops. A [`Tenant`] describes one store, and [`Site::start`] makes a
//! member of it. Such a member has no listeners; the host gives it connections through its
//! [`Door`].

mod audit;
mod backups;
mod directory;
mod erase;
mod history;
mod keys;
mod missing;
mod restore;
mod site;
mod tenant;
mod threads;

pub use self::history::{HistoryError, Progress, StoppedStore};
pub use self::keys::Keys;
pub use self::restore::{Origin, Recovered, Restoration, RestoreOptions, UseOfJournal};
pub use self::site::Site;
pub use self::tenant::{Founding, StoreName, Tenant};
pub use crate::serve::Door;
