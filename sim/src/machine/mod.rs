//! What a member finds around it: the network, the shared journal's database, and disks.

pub(crate) mod addresses;
pub(crate) mod checkpoint_dir;
pub(crate) mod database;
pub(crate) mod databases;
pub(crate) mod disk;
pub(crate) mod geography;
pub(crate) mod journal;
pub(crate) mod journal_message;
pub(crate) mod journal_thread;
pub(crate) mod net;
pub(crate) mod objects;
pub(crate) mod stream;
pub(crate) mod volume;
