//! The members that a command examines.

use remote::Remote;

/// The members to examine.
#[derive(Debug)]
pub struct Scope {
    /// The way to them.
    pub remote: Remote,
    /// Also examine the members that the endpoints know of.
    pub whole_cluster: bool,
    /// The path, such as `/etcd`, below which a proxy serves the endpoint's pages.
    pub proxy_path: Option<String>,
}
