//! The prices of work, in units of one small request. They need only be roughly in proportion to
//! the time that the work takes, because a host finds out by itself how many units it can do.

use crate::Method;
use crate::fields::{count_operations, field};

pub(crate) const REQUEST: f64 = 1.0;
/// One message of a stream, without its bytes.
pub(crate) const MESSAGE: f64 = 0.25;
/// Creating a watcher, and cancelling it later.
const WATCHER: f64 = 2.0;
/// A turn of a few milliseconds on a blocking thread.
pub(crate) const LONG_TURN: f64 = 64.0;
/// A short turn that waits for the disk.
pub(crate) const DISK_TURN: f64 = 4.0;

/// A request for a range of keys may search for a whole short turn and return next to nothing.
const LIST: f64 = 4.0;
/// An operation or a condition of a transaction, beyond those of Kubernetes' updates.
const OPERATION: f64 = 0.25;
const FREE_OPERATIONS: u64 = 3;
/// Hashing a password, examining the member, writing its metrics and starting a thread each take
/// milliseconds.
pub(super) const HEAVY_REQUEST: f64 = 100.0;

/// Bytes that are written cost most: they are encrypted, journaled, checkpointed and archived.
const RECEIVED_BYTES_PER_UNIT: f64 = 1024.0;
const SENT_BYTES_PER_UNIT: f64 = 4096.0;
const HASHED_BYTES_PER_UNIT: f64 = 16384.0;
const SCANNED_KEYS_PER_UNIT: f64 = 64.0;
const SEARCHED_REVISIONS_PER_UNIT: f64 = 256.0;

/// The price of a request, without that of a large response.
pub(super) fn of_request(method: Method, message: &[u8]) -> f64 {
    const RANGE_END: u32 = 2;

    let handling = match method {
        Method::Range | Method::RangeStream | Method::DeleteRange
            if field(message, RANGE_END).is_some() =>
        {
            LIST
        }
        Method::Txn => {
            let operations = count_operations(message, u64::MAX).saturating_sub(FREE_OPERATIONS);
            REQUEST + OPERATION * operations as f64
        }
        Method::Authenticate
        | Method::UserAdd
        | Method::UserChangePassword
        | Method::Snapshot
        | Method::Rollback
        | Method::RollbackKeys
        | Method::Diagnose => HEAVY_REQUEST,
        _ => REQUEST,
    };
    handling.max(message.len() as f64 / RECEIVED_BYTES_PER_UNIT)
}

/// The bytes that a request may add to the journal. `None` if it cannot be a large write.
pub(super) const fn written(method: Method, message: &[u8]) -> Option<usize> {
    match method {
        Method::Put
        | Method::Txn
        | Method::DeleteRange
        | Method::Campaign
        | Method::Proclaim
        | Method::Lock
        | Method::UserAdd
        | Method::UserChangePassword
        | Method::RoleAdd
        | Method::RoleGrantPermission => Some(message.len()),
        _ => None,
    }
}

pub(crate) fn of_sending(bytes: usize) -> f64 {
    bytes as f64 / SENT_BYTES_PER_UNIT
}

pub(crate) fn of_hashing(bytes: u64) -> f64 {
    bytes as f64 / HASHED_BYTES_PER_UNIT
}

/// The price of one message that a client sends on a stream.
pub(crate) fn of_receiving(bytes: usize) -> f64 {
    MESSAGE.max(bytes as f64 / RECEIVED_BYTES_PER_UNIT)
}

/// The price of comparing or deleting so many keys in apply.
pub(crate) fn of_scanning(keys: i64) -> f64 {
    keys as f64 / SCANNED_KEYS_PER_UNIT
}

/// The price of a watcher that begins so many revisions in the past.
pub(crate) fn of_watcher(revisions: i64) -> f64 {
    WATCHER + revisions as f64 / SEARCHED_REVISIONS_PER_UNIT
}
