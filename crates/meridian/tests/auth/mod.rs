//! Authentication and authorization with the server in this process, at the lowest bcrypt cost.

mod audit;
mod certificates;
mod permissions;
mod pitfalls;
mod secrets;
pub(crate) mod support;
mod tokens;
mod users;
mod watches;
