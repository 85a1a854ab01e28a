//! The commands that change users, roles and tokens.

use std::sync::Arc;

use super::permission::Permission;
use super::secret::{PasswordHash, TokenDigest};
use crate::ids::AuthRevision;
use crate::range::KeyRange;

/// A change of users, roles or tokens, or of whether authentication is enabled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthChange {
    /// Enable authentication: commands are authorized by their sender's roles.
    Enable,
    /// Disable authentication and revoke all tokens.
    Disable,
    /// Add a user.
    UserAdd {
        /// The user's name.
        name: Arc<str>,
        /// The hash of the password; empty with `no_password`.
        password: PasswordHash,
        /// True if the user cannot authenticate with a password.
        no_password: bool,
    },
    /// Remove a user and revoke its tokens.
    UserDelete {
        /// The user.
        name: Arc<str>,
    },
    /// Change the password of a user and revoke its tokens.
    UserChangePassword {
        /// The user.
        name: Arc<str>,
        /// The hash of the new password.
        password: PasswordHash,
    },
    /// Grant a role to a user.
    UserGrantRole {
        /// The user.
        user: Arc<str>,
        /// The role.
        role: Arc<str>,
    },
    /// Revoke a role from a user.
    UserRevokeRole {
        /// The user.
        user: Arc<str>,
        /// The role.
        role: Arc<str>,
    },
    /// Add a role.
    RoleAdd {
        /// The role's name.
        name: Arc<str>,
    },
    /// Remove a role, and revoke it from the users that have it.
    RoleDelete {
        /// The role.
        name: Arc<str>,
    },
    /// Grant a permission to a role.
    RoleGrantPermission {
        /// The role.
        role: Arc<str>,
        /// The permission.
        permission: Permission,
    },
    /// Revoke a role's permission on exactly this range.
    RoleRevokePermission {
        /// The role.
        role: Arc<str>,
        /// The range.
        range: KeyRange,
    },
    /// Accept a token for a user. The server sends it after it has checked the password.
    TokenIssue {
        /// The user.
        user: Arc<str>,
        /// The token's digest.
        digest: TokenDigest,
        /// The auth revision at which the password was checked. It may have been changed since.
        auth_revision: AuthRevision,
    },
    /// Revoke tokens that were not used for a long time. Sent by the server.
    TokenExpire {
        /// The tokens.
        digests: Vec<TokenDigest>,
    },
}

impl AuthChange {
    /// True if this changes only tokens. The server itself sends such a command, so it needs no
    /// permission.
    #[must_use]
    pub fn is_of_tokens(&self) -> bool {
        matches!(self, Self::TokenIssue { .. } | Self::TokenExpire { .. })
    }
}
