//! Takes connections to their members: those of clients in `route`, and those of other hosts in
//! `incoming`.

pub(crate) mod incoming;
pub(crate) mod route;
mod strangers;
