//! Estimates by how much a change makes the memory of users, roles and tokens grow.

use super::memory::{GRANT_BYTES, ITEM_BYTES, of_permission, of_role, of_token};
use super::range_permissions::memory_when_merged;
use super::store::Auth;
use crate::command::AuthChange;

/// Even a full store issues tokens up to this much, because its owner must log in to empty it.
const FREE_FOR_TOKENS: u64 = 256 << 10;

impl Auth {
    /// The most by which `change` makes [`Auth::memory`] grow, as far as it may be refused for
    /// that. It can be far more than the size of the change, because each user has its own copy of
    /// the permissions of its roles.
    #[must_use]
    pub fn growth_by(&self, change: &AuthChange) -> u64 {
        match change {
            AuthChange::UserAdd { name, password, .. } => {
                ITEM_BYTES + (name.len() + password.0.len()) as u64
            }
            AuthChange::UserChangePassword { name, password } => {
                let before = self.user(name).map_or(0, |user| user.password.0.len());
                password.0.len().saturating_sub(before) as u64
            }
            AuthChange::UserGrantRole { role, .. } => {
                let permissions = self.role(role).unwrap_or_default().iter();
                GRANT_BYTES + role.len() as u64 + permissions.map(memory_when_merged).sum::<u64>()
            }
            AuthChange::RoleAdd { name } => of_role(name, &[]),
            AuthChange::RoleGrantPermission { role, permission } => {
                let holders = self.users().filter(|(_, user)| user.has_role(role)).count() as u64;
                of_permission(permission) + holders * memory_when_merged(permission)
            }
            AuthChange::TokenIssue { user, .. } if self.token_memory() >= FREE_FOR_TOKENS => {
                of_token(user)
            }
            AuthChange::TokenIssue { .. }
            | AuthChange::TokenExpire { .. }
            | AuthChange::Enable
            | AuthChange::Disable
            | AuthChange::UserDelete { .. }
            | AuthChange::UserRevokeRole { .. }
            | AuthChange::RoleDelete { .. }
            | AuthChange::RoleRevokePermission { .. } => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Permission;
    use crate::{KeyRange, PasswordHash, PermissionType};

    #[test]
    fn each_change_grows_by_what_was_foreseen_and_deletions_give_all_back() {
        let range = KeyRange::point(vec![b'k'; 1000].into());
        let permission = Permission { kind: PermissionType::ReadWrite, range };
        let user = |name: &str| AuthChange::UserAdd {
            name: name.into(),
            password: PasswordHash("hash".into()),
            no_password: false,
        };
        let grant = |user: &str| AuthChange::UserGrantRole { user: user.into(), role: "r".into() };
        let changes = [
            AuthChange::RoleAdd { name: "r".into() },
            user("a"),
            user("b"),
            user("c"),
            grant("a"),
            grant("b"),
            AuthChange::RoleGrantPermission { role: "r".into(), permission },
            grant("c"),
        ];

        let mut auth = Auth::default();
        for change in changes {
            let expected = auth.memory() + auth.growth_by(&change);
            auth.change(&change).unwrap();
            assert_eq!(auth.memory(), expected, "{change:?}");
        }
        assert!(auth.memory() > 7000, "the role has the key once, and each user twice");

        auth.change(&AuthChange::RoleDelete { name: "r".into() }).unwrap();
        for name in ["a", "b", "c"] {
            auth.change(&AuthChange::UserDelete { name: name.into() }).unwrap();
        }
        assert_eq!(auth.memory(), 0);
    }
}
