//! The places that take a state, and the one step at which each changes.
//!
//! | target | holds a store | the step |
//! |---|---|---|
//! | [`Directory`] | no | the file `RESTORING` is removed |
//! | [`Journal`] | no | a placeholder entry is trimmed away |
//! | [`Cluster`] | yes | an entry names the state |
//! | [`Member`] | yes | the same entry, through a running member |
//! | [`Salvaged`] | one that cannot be replayed | a checkpoint gets its name |

mod cluster;
mod empty;
mod member;

pub use self::cluster::Cluster;
pub use self::empty::{Directory, Journal, Salvaged};
pub use self::member::{Member, RolledBack};
