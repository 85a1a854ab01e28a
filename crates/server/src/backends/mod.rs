//! What an operator is told about each backend. The crates that show it know only the traits that
//! are implemented here, so a change in a backend does not compile them again.

mod certificates;
mod inspection;
mod status;
pub mod trial;

pub use certificates::examine_certificates;
use diagnosis::Inspect;
pub(crate) use status::Status;

/// How the real backends are examined.
pub const INSPECT: Inspect =
    Inspect { database: inspection::inspect, certificates: certificates::of_member };
