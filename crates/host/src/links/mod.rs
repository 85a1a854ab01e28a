//! The connections between hosts: what they say in `link`, the copying of a forwarded one in
//! `pass_through`, and how many each account may have in `shares`.

pub(crate) mod link;
pub(crate) mod pass_through;
pub(crate) mod shares;
mod watched;
