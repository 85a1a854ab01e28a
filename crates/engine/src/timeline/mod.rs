//! Begins timelines: the one mechanism behind rollback, repair and a restore over a running
//! cluster.
//!
//! Each stores the content to go on with as a *base*, and then appends one
//! [`Timeline`](state::Timeline) entry that names it. Every member obeys that entry when it reaches
//! it, so safety does not depend on any member being stopped. `rollback` appends through a running
//! member, `offline::timeline` to the journal itself.

mod difference;
mod rollback;

pub use self::difference::{Changes, Difference};
pub use self::rollback::{RollbackError, RolledBack};
pub use crate::checkpoint::base::Bases;
