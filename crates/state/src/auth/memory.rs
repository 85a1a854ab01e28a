//! Estimates the memory of users, roles and tokens, which counts against a memory limit as that of
//! keys does.

use super::user::User;
use crate::command::Permission;

/// The memory of a user or a role besides its texts, and that of a name in a user's list of roles.
pub(super) const ITEM_BYTES: u64 = 256;
pub(super) const GRANT_BYTES: u64 = 48;
const TOKEN_BYTES: u64 = 128;

pub(super) const fn of_token(user: &str) -> u64 {
    TOKEN_BYTES + user.len() as u64
}

pub(super) fn of_user(name: &str, user: &User) -> u64 {
    let grants: u64 = user.roles.iter().map(|role| GRANT_BYTES + role.len() as u64).sum();
    ITEM_BYTES + (name.len() + user.password.0.len()) as u64 + grants + user.permissions.memory
}

pub(super) fn of_role(name: &str, permissions: &[Permission]) -> u64 {
    ITEM_BYTES + name.len() as u64 + permissions.iter().map(of_permission).sum::<u64>()
}

pub(super) fn of_permission(permission: &Permission) -> u64 {
    let range = &permission.range;
    (size_of::<Permission>() + range.key.len() + range.range_end.len()) as u64
}
