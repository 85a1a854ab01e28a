//! The level that each command requires.

use super::{AuthChange, Command, Op, Presence, Txn};
use crate::version::Level;

/// A new command, or a new field of one, gets its level here;
/// the match has no default, so that none is forgotten.
pub(super) fn level(command: &Command) -> Level {
    match command {
        Command::Put(_)
        | Command::DeleteRange(_)
        | Command::Compact { .. }
        | Command::LeaseGrant { .. }
        | Command::LeaseRevoke { .. }
        | Command::Alarm { .. }
        | Command::Claim { .. }
        | Command::MemberUpdate { .. }
        | Command::MemberAdd { .. }
        | Command::MemberRemove { .. }
        | Command::MemberPromote { .. }
        // Members of a lower level must be able to read the level that it names.
        | Command::MemberPublish { .. }
        | Command::LeaseRenew { .. }
        | Command::DigestDue
        | Command::DigestIs { .. }
        | Command::Downgrade { .. } => Level::FIRST,
        Command::LearnerAdd { .. } => Level(2),
        Command::Timeline(_) => Level::TIMELINES,
        Command::MembersClear | Command::Import(_) => Level(4),
        Command::Presence(_) => Presence::LEVEL,
        Command::Txn(txn) => txn_level(txn),
        Command::Auth(change) => auth_level(change),
        Command::Authenticated(by) => by.command.level(),
        Command::LevelRaise { level } => (*level).max(Level(2)),
    }
}

fn txn_level(txn: &Txn) -> Level {
    let level = |op: &Op| match op {
        Op::Range(_) | Op::Put(_) | Op::DeleteRange(_) => Level::FIRST,
        Op::Txn(txn) => txn_level(txn),
    };
    txn.success.iter().chain(&txn.failure).map(level).max().unwrap_or_default()
}

fn auth_level(change: &AuthChange) -> Level {
    match change {
        AuthChange::Enable
        | AuthChange::Disable
        | AuthChange::UserAdd { .. }
        | AuthChange::UserDelete { .. }
        | AuthChange::UserChangePassword { .. }
        | AuthChange::UserGrantRole { .. }
        | AuthChange::UserRevokeRole { .. }
        | AuthChange::RoleAdd { .. }
        | AuthChange::RoleDelete { .. }
        | AuthChange::RoleGrantPermission { .. }
        | AuthChange::RoleRevokePermission { .. }
        | AuthChange::TokenIssue { .. }
        | AuthChange::TokenExpire { .. } => Level::FIRST,
    }
}
