//! Decides which client certificates open an account.
//!
//! A [`Trust`] is the parsed form of what one account trusts. An [`Index`] has those of all
//! accounts, and finds the account of a certificate.

mod chain;
mod claims;
mod index;
mod rules;
#[cfg(test)]
mod tests;

pub use index::{Index, Lapse, Refusal, Search};
pub use rules::{ClientsError, Trust, check_clients, overlap};
