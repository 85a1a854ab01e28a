//! The addresses that `--journal` and `--archive` take. Parsing one makes no request, and the
//! result holds no secret, so it may be logged.
//!
//! They stand apart from the backends, so that what only reads settings depends on none of those.

pub mod bucket;
pub mod cosmos;
mod error;
mod percent;
pub mod postgres;

pub use error::AddressError;
