//! The objects of a simulated bucket, and S3's answers to requests for them.

use std::collections::BTreeMap;

use journal::Object;
use object_journal::service::ErrorResponse;
use object_journal::{Blob, Condition};

pub(crate) const NO_SUCH_KEY: ErrorResponse = ErrorResponse { status: 404, code: "NoSuchKey" };
pub(crate) const UNAVAILABLE: ErrorResponse = ErrorResponse { status: 503, code: "SlowDown" };
const CONDITION_FAILED: ErrorResponse = ErrorResponse { status: 412, code: "PreconditionFailed" };

/// The objects by their keys.
#[derive(Clone, Default)]
pub(crate) struct Objects(pub(crate) BTreeMap<String, Blob>);

impl Objects {
    /// Checks the condition of a write.
    pub(crate) fn check(&self, key: &str, condition: Condition) -> Result<(), ErrorResponse> {
        match (condition, self.0.get(key)) {
            (Condition::Absent, Some(_)) => Err(CONDITION_FAILED),
            (Condition::Version(_), None) => Err(NO_SUCH_KEY),
            (Condition::Version(version), Some(found)) if found.version != version => {
                Err(CONDITION_FAILED)
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn get(&self, key: &str) -> Result<Blob, ErrorResponse> {
        self.0.get(key).cloned().ok_or(NO_SUCH_KEY)
    }

    /// Those directly below `prefix`.
    pub(crate) fn list(&self, prefix: &str) -> Vec<Object> {
        let mut objects = self.list_deep(prefix);
        objects.retain(|object| !object.name[prefix.len()..].contains('/'));
        objects
    }

    /// Those of all levels below `prefix`.
    pub(crate) fn list_deep(&self, prefix: &str) -> Vec<Object> {
        let below =
            self.0.range(prefix.to_owned()..).take_while(|(key, _)| key.starts_with(prefix));
        below
            .map(|(key, blob)| Object { name: key.clone(), size: blob.bytes.len() as u64 })
            .collect()
    }
}
