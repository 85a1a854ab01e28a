//! The state of authentication: whether it is enabled, users and roles, tokens.

use std::sync::Arc;

use super::access::Access;
use super::tokens::Tokens;
use super::user::{ROOT, User};
use super::users_and_roles::UsersAndRoles;
use crate::command::{AuthChange, Command, Identity, Permission, TokenDigest, Txn};
use crate::ids::AuthRevision;
use crate::lease::Leases;
use crate::outcome::Refusal;
use crate::range::KeyRange;

/// The greatest number of tokens.
const MAX_TOKENS: usize = 1 << 20;

/// Users, roles and tokens, and the authorization of commands by them. Cheap to clone, also before
/// a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Auth {
    enabled: bool,
    revision: AuthRevision,
    users_and_roles: UsersAndRoles,
    tokens: Tokens,
}

impl Default for Auth {
    fn default() -> Self {
        Self::new(false, AuthRevision(1), UsersAndRoles::default(), Tokens::default())
    }
}

impl Auth {
    pub(crate) const fn new(
        enabled: bool,
        revision: AuthRevision,
        users_and_roles: UsersAndRoles,
        tokens: Tokens,
    ) -> Self {
        Self { enabled, revision, users_and_roles, tokens }
    }

    /// True if authentication is enabled.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// etcd's auth revision: counts the changes of users and roles from 1. Tokens do not count.
    #[must_use]
    pub fn revision(&self) -> AuthRevision {
        self.revision
    }

    /// A user.
    #[must_use]
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users_and_roles.user(name)
    }

    /// All users, sorted by name.
    pub fn users(&self) -> impl Iterator<Item = (&Arc<str>, &User)> {
        self.users_and_roles.users()
    }

    /// The permissions of a role, sorted by key.
    #[must_use]
    pub fn role(&self, name: &str) -> Option<&[Permission]> {
        self.users_and_roles.role(name)
    }

    /// All roles and their permissions, sorted by name.
    pub fn roles(&self) -> impl Iterator<Item = (&Arc<str>, &[Permission])> {
        self.users_and_roles.roles()
    }

    /// The user of a token.
    #[must_use]
    pub fn token_user(&self, digest: &TokenDigest) -> Option<&Arc<str>> {
        self.tokens.user(digest)
    }

    /// All tokens and their users, sorted by digest.
    pub fn tokens(&self) -> impl Iterator<Item = (&TokenDigest, &Arc<str>)> {
        self.tokens.iter()
    }

    /// The number of tokens.
    #[must_use]
    pub fn token_count(&self) -> usize {
        self.tokens.len()
    }

    /// The memory of all users, roles and tokens, as an estimate.
    #[must_use]
    pub fn memory(&self) -> u64 {
        self.users_and_roles.memory + self.token_memory()
    }

    /// The part of [`Auth::memory`] that tokens take.
    #[must_use]
    pub const fn token_memory(&self) -> u64 {
        self.tokens.memory
    }

    /// Checks that the sender has the root role. As in etcd, the auth revision of its identity does
    /// not matter here.
    ///
    /// # Errors
    /// [`Refusal::UserEmpty`], [`Refusal::UserNotFound`] or [`Refusal::PermissionDenied`].
    pub fn may_administer(&self, identity: Option<&Identity>) -> Result<(), Refusal> {
        if !self.enabled {
            return Ok(());
        }
        let name = match identity {
            Some(Identity::Server) => return Ok(()),
            Some(Identity::User { name, .. }) if !name.is_empty() => name,
            _ => return Err(Refusal::UserEmpty),
        };
        let user = self.user(name).ok_or(Refusal::UserNotFound)?;
        if user.is_root() { Ok(()) } else { Err(Refusal::PermissionDenied) }
    }

    /// Checks that the sender has authenticated, if that is required.
    ///
    /// # Errors
    /// [`Refusal::UserEmpty`].
    pub fn is_authenticated(&self, identity: Option<&Identity>) -> Result<(), Refusal> {
        if self.enabled && identity.is_none() { Err(Refusal::UserEmpty) } else { Ok(()) }
    }

    /// Checks that the sender may read a range.
    ///
    /// # Errors
    /// [`Refusal::UserEmpty`], [`Refusal::AuthOldRevision`] or [`Refusal::PermissionDenied`].
    pub fn may_read(&self, identity: Option<&Identity>, range: &KeyRange) -> Result<(), Refusal> {
        self.access(identity).read(range)
    }

    /// Checks that the sender may run a read-only transaction.
    ///
    /// # Errors
    /// As [`Auth::may_read`].
    pub fn may_read_txn(&self, identity: Option<&Identity>, txn: &Txn) -> Result<(), Refusal> {
        self.access(identity).txn(txn, &Leases::default())
    }

    /// Checks that the sender may read all of these keys. The root role may, whatever the auth
    /// revision of the identity.
    ///
    /// # Errors
    /// As [`Auth::may_read`].
    pub fn may_read_keys<'a>(
        &self,
        identity: Option<&Identity>,
        mut keys: impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), Refusal> {
        self.is_authenticated(identity)?;
        if self.may_administer(identity).is_ok() {
            return Ok(());
        }
        let access = self.access(identity);
        keys.try_for_each(|key| access.read_key(key))
    }

    /// Checks that the sender may write all of these keys. The root role may, whatever the auth
    /// revision of the identity.
    pub(crate) fn may_write_keys<'a>(
        &self,
        identity: Option<&Identity>,
        mut keys: impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), Refusal> {
        self.is_authenticated(identity)?;
        if self.may_administer(identity).is_ok() {
            return Ok(());
        }
        let access = self.access(identity);
        keys.try_for_each(|key| access.write_key(key))
    }

    /// Checks that the sender may run a command.
    pub(crate) fn authorize(
        &self,
        identity: Option<&Identity>,
        command: &Command,
        leases: &Leases,
    ) -> Result<(), Refusal> {
        if !self.enabled {
            return Ok(());
        }
        match command {
            Command::Put(put) => self.access(identity).put(put, leases),
            Command::DeleteRange(delete) => self.access(identity).delete_range(delete),
            Command::Txn(txn) => self.access(identity).txn(txn, leases),
            Command::LeaseGrant { .. } => self.is_authenticated(identity),
            Command::LeaseRevoke { id } => self.may_write_keys(identity, leases.keys(*id)),
            Command::Compact { .. }
            | Command::Alarm { .. }
            | Command::MemberAdd { .. }
            | Command::LearnerAdd { .. }
            | Command::MemberRemove { .. }
            | Command::MemberPromote { .. }
            | Command::MemberUpdate { .. }
            | Command::Timeline(_)
            | Command::Import(_)
            | Command::Downgrade { .. } => self.may_administer(identity),
            Command::Auth(change) if change.is_of_tokens() => Ok(()),
            Command::Auth(_) => self.may_administer(identity),
            // Only members send these, never clients.
            Command::Claim { .. }
            | Command::MemberPublish { .. }
            | Command::LevelRaise { .. }
            | Command::Presence(_)
            | Command::MembersClear
            | Command::LeaseRenew { .. }
            | Command::DigestDue
            | Command::DigestIs { .. } => Ok(()),
            Command::Authenticated(_) => Err(Refusal::PermissionDenied),
        }
    }

    fn access(&self, identity: Option<&Identity>) -> Access<'_> {
        if !self.enabled {
            return Access::All;
        }
        let (name, auth_revision) = match identity {
            None => return Access::None(Refusal::UserEmpty),
            Some(Identity::Server) => return Access::All,
            Some(Identity::User { name, auth_revision }) => (name, *auth_revision),
        };
        if auth_revision.0 == 0 {
            return Access::None(Refusal::UserEmpty);
        }
        if auth_revision < self.revision {
            return Access::None(Refusal::AuthOldRevision);
        }
        match self.user(name) {
            None => Access::None(Refusal::PermissionDenied),
            Some(user) if user.is_root() => Access::All,
            Some(user) => Access::Ranges(&user.permissions),
        }
    }

    /// Applies a command about users, roles or tokens. A rejected one changes nothing.
    pub(crate) fn change(&mut self, change: &AuthChange) -> Result<(), Refusal> {
        if self.enabled && removes_root(change) {
            return Err(Refusal::InvalidAuthManagement);
        }

        let counts = match change {
            // As in etcd, this does not change the auth revision.
            AuthChange::Enable => return self.enable(),
            AuthChange::Disable if !self.enabled => return Ok(()),
            AuthChange::Disable => {
                self.enabled = false;
                self.tokens = Tokens::default();
                true
            }
            AuthChange::TokenIssue { user, digest, auth_revision } => {
                return self.issue_token(user, *digest, *auth_revision);
            }
            AuthChange::TokenExpire { digests } => {
                digests.iter().for_each(|digest| self.tokens.remove(digest));
                return Ok(());
            }
            change => self.users_and_roles.change(change)?,
        };

        if let AuthChange::UserDelete { name } | AuthChange::UserChangePassword { name, .. } =
            change
        {
            self.tokens.remove_user(name);
        }
        self.revision.0 += u64::from(counts);
        Ok(())
    }

    fn enable(&mut self) -> Result<(), Refusal> {
        if self.enabled {
            return Ok(());
        }
        let root = self.user(ROOT).ok_or(Refusal::RootUserNotExist)?;
        if !root.is_root() {
            return Err(Refusal::RootRoleNotExist);
        }
        self.enabled = true;
        Ok(())
    }

    /// `checked` is the auth revision at which the password was checked.
    fn issue_token(
        &mut self,
        user: &Arc<str>,
        digest: TokenDigest,
        checked: AuthRevision,
    ) -> Result<(), Refusal> {
        if !self.enabled {
            return Err(Refusal::AuthNotEnabled);
        }
        if self.user(user).is_none_or(|user| user.no_password) {
            return Err(Refusal::AuthFailed);
        }

        // The password was checked outside the state machine. If it has been changed since, this
        // token would outlive the change that revoked all others.
        if checked != self.revision {
            return Err(Refusal::AuthOldRevision);
        }
        if self.tokens.len() >= MAX_TOKENS {
            return Err(Refusal::TooManyTokens);
        }
        self.tokens.insert(digest, user.clone());
        Ok(())
    }
}

/// True if a change would leave no user with the root role. As in etcd, that is rejected while
/// authentication is enabled.
fn removes_root(change: &AuthChange) -> bool {
    match change {
        AuthChange::UserDelete { name } | AuthChange::RoleDelete { name } => **name == *ROOT,
        AuthChange::UserRevokeRole { user, role } => **user == *ROOT && **role == *ROOT,
        _ => false,
    }
}
