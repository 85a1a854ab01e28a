//! Reads the states that a restore can begin with: from an archive, from a stopped member, or
//! from a local file or directory, which may be compressed.

pub mod archived;
mod checksum;
mod local;
pub mod member;
mod packed;

pub use self::local::{LocalSource, check_snapshot, load_snapshot};
pub use self::packed::{Unpacked, unpack};

/// The first bytes of a checkpoint file.
const CHECKPOINT: &[u8] = b"MRDNCKP";
