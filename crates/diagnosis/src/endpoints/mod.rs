//! What a command learns about members from outside, through their endpoints.
//!
//! Each endpoint is asked for its diagnosis (`attempt.rs`), or, where that is refused, for the
//! pages that need no credentials (`pages.rs`).

mod attempt;
mod pages;
mod scope;
mod series;

pub use self::attempt::Attempt;
pub use self::pages::{Pages, Product};
pub use self::scope::Scope;
