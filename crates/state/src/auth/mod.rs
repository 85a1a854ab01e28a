//! Users, roles, tokens, and the authorization of commands, with etcd's rules and order of checks.
//!
//! Passwords arrive here as hashes and tokens as digests, so the state contains no secret that a
//! client knows.

mod access;
mod growth;
mod memory;
mod range_permissions;
mod store;
mod tokens;
mod user;
mod users_and_roles;

pub use store::Auth;
pub(crate) use tokens::Tokens;
pub use user::{ROOT, User};
pub(crate) use users_and_roles::UsersAndRoles;
