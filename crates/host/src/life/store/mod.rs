//! Reads, fills and erases the journal, the archive and the folders of a store, without its member.
//!
//! Nothing here knows the catalogue. Whoever writes to a store must first have made sure that no
//! host runs a member of it.

pub(super) mod backups;
pub(super) mod erase;
pub(super) mod missing;
pub(super) mod restore;
pub(super) mod stopped;
