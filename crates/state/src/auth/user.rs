//! A user and its roles.

use std::sync::Arc;

use super::range_permissions::RangePermissions;
use crate::command::{PasswordHash, Permission};

/// The name of the user and of the role that may do everything.
pub const ROOT: &str = "root";

/// The permissions of a role, sorted by key.
pub(crate) type Role = Vec<Permission>;

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    pub(super) password: PasswordHash,
    pub(super) no_password: bool,
    /// Sorted.
    pub(super) roles: Vec<Arc<str>>,
    /// The permissions of all roles together.
    pub(super) permissions: Arc<RangePermissions>,
}

impl User {
    /// The hash of the password; empty if there is none.
    #[must_use]
    pub fn password(&self) -> &PasswordHash {
        &self.password
    }

    /// True if the user was created without a password, so that only a certificate can authenticate
    /// it.
    #[must_use]
    pub fn has_no_password(&self) -> bool {
        self.no_password
    }

    /// The names of its roles, sorted.
    #[must_use]
    pub fn roles(&self) -> &[Arc<str>] {
        &self.roles
    }

    /// True if the user has a role.
    #[must_use]
    pub fn has_role(&self, role: &str) -> bool {
        self.roles.binary_search_by(|have| (**have).cmp(role)).is_ok()
    }

    /// True if the user has the role `root`.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.has_role(ROOT)
    }
}
