//! Begins timelines: the one mechanism behind rollback, repair and a restore over a running
//! cluster.
//!
//! Each stores the content to go on with as a *base*, and then appends one
//! [`Timeline`](state::Timeline) entry that names it. Every member obeys that entry when it reaches
//! it, so safety does not depend on any member being stopped. `rollback` appends through a running
//! member, `offline::timeline` to the journal itself.

mod difference;
mod rollback;

use state::Revision;

pub use self::difference::{Changes, Difference};
pub use self::rollback::{RollbackError, RolledBack, check_rollback, roll_back, scratch};
pub use crate::checkpoint::base::Bases;
use crate::engine::Engine;

/// Tells an engine that its archive has a history up to `revision` which its journal does not
/// continue. If the store is below that, it has gone back, and its leader begins a timeline before
/// it orders anything.
///
/// Call it before the commit loop runs.
pub fn stay_above(engine: &Engine, revision: Revision) {
    engine.shared.continuity.lock().archived = revision;
}
