//! The byte-exact schema of etcd 3.7's database. Each file encodes a group of buckets for
//! [`Export`] and decodes it for a restore, which is in the crate `offline`. The crate `bolt`
//! handles the file format.
//!
//! The bytes have to be etcd's own, not merely equivalent ones: etcd computes HashKV over the
//! stored records, so a snapshot restored into etcd would otherwise hash differently from its
//! source.

pub mod alarm;
pub mod auth;
mod export;
pub mod key;
pub mod lease;
pub mod member;
pub mod meta;
pub mod protobuf;
mod surroundings;

pub use export::Export;
pub use member::Member;
use state::ClusterVersion;
pub use surroundings::Surroundings;

/// The schema version, and the cluster version unless a downgrade is in progress.
pub const STORAGE_VERSION: ClusterVersion = ClusterVersion { major: 3, minor: 7 };

/// The names of the buckets, in their order in the file.
pub mod bucket {
    /// The active alarms.
    pub const ALARM: &[u8] = b"alarm";
    /// Whether authentication is on, and its revision.
    pub const AUTH: &[u8] = b"auth";
    /// The roles, by name.
    pub const AUTH_ROLES: &[u8] = b"authRoles";
    /// The users, by name.
    pub const AUTH_USERS: &[u8] = b"authUsers";
    /// The version of the cluster.
    pub const CLUSTER: &[u8] = b"cluster";
    /// All versions of all keys, by revision.
    pub const KEY: &[u8] = b"key";
    /// The leases, by id.
    pub const LEASE: &[u8] = b"lease";
    /// The members, by id.
    pub const MEMBERS: &[u8] = b"members";
    /// The ids of removed members.
    pub const MEMBERS_REMOVED: &[u8] = b"members_removed";
    /// The Raft index, the compacted revision and the version of the schema.
    pub const META: &[u8] = b"meta";
}

/// The reason why a bucket entry does not follow etcd's schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

impl From<protobuf::Malformed> for Malformed {
    fn from(_: protobuf::Malformed) -> Self {
        Self("not a protobuf message")
    }
}

/// Decodes a big-endian `u64`, or fails with the given message.
fn number(bytes: &[u8], error: &'static str) -> Result<u64, Malformed> {
    bytes.try_into().map(u64::from_be_bytes).map_err(|_| Malformed(error))
}

/// A key and a value of a small bucket.
pub type Pair = (Vec<u8>, Vec<u8>);

#[cfg(test)]
mod tests;
