//! Users and roles, and the commands that change them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::memory;
use super::range_permissions::RangePermissions;
use super::user::{ROOT, Role, User};
use crate::command::{AuthChange, PasswordHash, Permission};
use crate::outcome::Refusal;
use crate::range::KeyRange;

/// All users and roles by name. Cheap to clone; a change copies only the maps that it touches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct UsersAndRoles {
    users: Arc<BTreeMap<Arc<str>, Arc<User>>>,
    roles: Arc<BTreeMap<Arc<str>, Arc<Role>>>,
    /// The memory of both.
    pub(super) memory: u64,
}

impl UsersAndRoles {
    /// UsersAndRoles with these roles and no users. The permissions of each role must be sorted by
    /// key.
    pub(crate) fn with_roles(roles: impl Iterator<Item = (Arc<str>, Role)>) -> Self {
        let mut all = Self::default();
        roles.for_each(|(name, role)| all.put_role(&name, role));
        all
    }

    /// Adds a user as it was stored. Its roles must be sorted.
    pub(crate) fn restore_user(
        &mut self,
        name: Arc<str>,
        password: PasswordHash,
        no_password: bool,
        roles: Vec<Arc<str>>,
    ) {
        let permissions = self.permissions_of(&roles);
        self.put_user(&name, User { password, no_password, roles, permissions });
    }

    pub(super) fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).map(|user| &**user)
    }

    pub(super) fn users(&self) -> impl Iterator<Item = (&Arc<str>, &User)> {
        self.users.iter().map(|(name, user)| (name, &**user))
    }

    pub(super) fn role(&self, name: &str) -> Option<&[Permission]> {
        self.roles.get(name).map(|role| &***role)
    }

    pub(super) fn roles(&self) -> impl Iterator<Item = (&Arc<str>, &[Permission])> {
        self.roles.iter().map(|(name, role)| (name, &***role))
    }

    /// Applies a command about users or roles. Returns whether it counts as a change for the auth
    /// revision. A rejected command changes nothing.
    pub(super) fn change(&mut self, change: &AuthChange) -> Result<bool, Refusal> {
        match change {
            AuthChange::UserAdd { name, password, no_password } => {
                self.user_add(name, password, *no_password)?;
            }
            AuthChange::UserDelete { name } => self.user_delete(name)?,
            AuthChange::UserChangePassword { name, password } => {
                self.user_change_password(name, password)?;
            }
            AuthChange::UserGrantRole { user, role } => return self.user_grant_role(user, role),
            AuthChange::UserRevokeRole { user, role } => self.user_revoke_role(user, role)?,
            AuthChange::RoleAdd { name } => self.role_add(name)?,
            AuthChange::RoleDelete { name } => self.role_delete(name)?,
            AuthChange::RoleGrantPermission { role, permission } => {
                self.role_grant_permission(role, permission)?;
            }
            AuthChange::RoleRevokePermission { role, range } => {
                self.role_revoke_permission(role, range)?;
            }
            AuthChange::Enable
            | AuthChange::Disable
            | AuthChange::TokenIssue { .. }
            | AuthChange::TokenExpire { .. } => unreachable!("not about users or roles"),
        }
        Ok(true)
    }

    fn user_add(
        &mut self,
        name: &Arc<str>,
        password: &PasswordHash,
        no_password: bool,
    ) -> Result<(), Refusal> {
        if name.is_empty() {
            return Err(Refusal::UserEmpty);
        }
        if self.users.contains_key(name) {
            return Err(Refusal::UserAlreadyExists);
        }
        let password = if no_password { PasswordHash::default() } else { password.detached() };
        self.put_user(name, User { password, no_password, ..User::default() });
        Ok(())
    }

    fn user_delete(&mut self, name: &str) -> Result<(), Refusal> {
        self.memory -= memory::of_user(name, self.user(name).ok_or(Refusal::UserNotFound)?);
        Arc::make_mut(&mut self.users).remove(name);
        Ok(())
    }

    fn user_change_password(
        &mut self,
        name: &Arc<str>,
        password: &PasswordHash,
    ) -> Result<(), Refusal> {
        let mut user = self.user(name).ok_or(Refusal::UserNotFound)?.clone();
        // As in etcd, a user without a password does not get one, but the request counts as a
        // change.
        if !user.no_password {
            user.password = password.detached();
        }
        self.put_user(name, user);
        Ok(())
    }

    fn user_grant_role(&mut self, name: &Arc<str>, role: &Arc<str>) -> Result<bool, Refusal> {
        let mut user = self.user(name).ok_or(Refusal::UserNotFound)?.clone();
        if **role != *ROOT && !self.roles.contains_key(role) {
            return Err(Refusal::RoleNotFound);
        }
        let Err(at) = user.roles.binary_search(role) else { return Ok(false) };
        user.roles.insert(at, role.clone());
        user.permissions = self.permissions_of(&user.roles);
        self.put_user(name, user);
        Ok(true)
    }

    fn user_revoke_role(&mut self, name: &Arc<str>, role: &Arc<str>) -> Result<(), Refusal> {
        let mut user = self.user(name).ok_or(Refusal::UserNotFound)?.clone();
        let at = user.roles.binary_search(role).map_err(|_| Refusal::RoleNotGranted)?;
        user.roles.remove(at);
        user.permissions = self.permissions_of(&user.roles);
        self.put_user(name, user);
        Ok(())
    }

    fn role_add(&mut self, name: &Arc<str>) -> Result<(), Refusal> {
        if name.is_empty() {
            return Err(Refusal::RoleEmpty);
        }
        if self.roles.contains_key(name) {
            return Err(Refusal::RoleAlreadyExists);
        }
        self.put_role(name, Role::new());
        Ok(())
    }

    fn role_delete(&mut self, name: &str) -> Result<(), Refusal> {
        self.memory -= memory::of_role(name, self.role(name).ok_or(Refusal::RoleNotFound)?);
        Arc::make_mut(&mut self.roles).remove(name);
        self.update_users_with(name, |user| user.roles.retain(|role| **role != *name));
        Ok(())
    }

    fn role_grant_permission(
        &mut self,
        name: &Arc<str>,
        permission: &Permission,
    ) -> Result<(), Refusal> {
        if !permission.is_valid() {
            return Err(Refusal::InvalidAuthManagement);
        }
        let mut role = self.roles.get(name).ok_or(Refusal::RoleNotFound)?.to_vec();
        let key = &permission.range.key;
        let first = role.partition_point(|have| have.range.key < *key);
        // As in etcd, only the first of several permissions with the same key is ever changed.
        match role.get_mut(first).filter(|have| have.range == permission.range) {
            Some(have) => have.kind = permission.kind,
            None => {
                let after = role.partition_point(|have| have.range.key <= *key);
                role.insert(after, permission.detached());
            }
        }
        self.replace_role(name, role);
        Ok(())
    }

    fn role_revoke_permission(&mut self, name: &Arc<str>, range: &KeyRange) -> Result<(), Refusal> {
        let mut role = self.roles.get(name).ok_or(Refusal::RoleNotFound)?.to_vec();
        let before = role.len();
        role.retain(|have| have.range != *range);
        if role.len() == before {
            return Err(Refusal::PermissionNotGranted);
        }
        self.replace_role(name, role);
        Ok(())
    }

    fn replace_role(&mut self, name: &Arc<str>, role: Role) {
        self.put_role(name, role);
        self.update_users_with(name, |_| {});
    }

    /// Changes the users that have a role, and computes their permissions again.
    fn update_users_with(&mut self, role: &str, change: impl Fn(&mut User)) {
        let affected = self.users.iter().filter(|(_, user)| user.has_role(role));
        let affected: Vec<_> =
            affected.map(|(name, user)| (name.clone(), User::clone(user))).collect();
        for (name, mut user) in affected {
            change(&mut user);
            user.permissions = self.permissions_of(&user.roles);
            self.put_user(&name, user);
        }
    }

    fn put_user(&mut self, name: &Arc<str>, user: User) {
        self.memory += memory::of_user(name, &user);
        let replaced = Arc::make_mut(&mut self.users).insert(name.clone(), Arc::new(user));
        self.memory -= replaced.map_or(0, |user| memory::of_user(name, &user));
    }

    fn put_role(&mut self, name: &Arc<str>, role: Role) {
        self.memory += memory::of_role(name, &role);
        let replaced = Arc::make_mut(&mut self.roles).insert(name.clone(), Arc::new(role));
        self.memory -= replaced.map_or(0, |role| memory::of_role(name, &role));
    }

    fn permissions_of(&self, roles: &[Arc<str>]) -> Arc<RangePermissions> {
        let roles = roles.iter().filter_map(|role| self.roles.get(role));
        Arc::new(RangePermissions::merge(roles.flat_map(|role| role.iter())))
    }
}
