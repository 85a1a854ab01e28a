//! An account's document as people write it: YAML or JSON, with units.
//!
//! Files, the flags of `account create` and the bodies of requests all go through [`read_all`] or
//! [`read()`], so they have the same rules and the same errors. [`Written`] is the way back.

mod certificates;
mod changes;
mod fields;
mod read;
#[cfg(test)]
mod schema;
#[cfg(test)]
mod tests;
mod units;
mod written;

pub use self::changes::{FieldChange, changes, summary};
pub use self::fields::DocumentError;
pub use self::read::{Files, Located, certificates_in, read, read_all};
pub(crate) use self::units::seconds;
pub use self::written::{NoNames, Written, WrittenRetention};
