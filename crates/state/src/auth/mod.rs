//! Users, roles, tokens, and the authorization of commands, with etcd's rules and order of checks.
//!
//! Passwords arrive here as hashes and tokens as digests, so the state contains no secret that a
//! client knows.

mod access;
mod users_and_roles;
mod range_permissions;
mod store;
mod tokens;
mod user;

pub(crate) use users_and_roles::UsersAndRoles;
pub use store::Auth;
pub(crate) use tokens::Tokens;
pub use user::{ROOT, User};
