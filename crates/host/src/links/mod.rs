//! The connections between hosts: what they say in `link`, the copying between two in
//! `pass_through`, and how many each account may have in `shares`. `relay` copies the connection of
//! a client, and follows its HTTP/2 `frames`.

mod frames;
pub(crate) mod link;
pub(crate) mod pass_through;
pub(crate) mod relay;
pub(crate) mod shares;
mod watched;
