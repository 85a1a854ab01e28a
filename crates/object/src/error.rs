//! Classifies failed requests by what is known about their effect.

use std::io;
use std::time::Duration;

use journal::JournalError;
use journal::remote::Failure;

/// The pause after a 429. Short, because the request's own deadline bounds the retries.
const THROTTLE_PAUSE: Duration = Duration::from_millis(100);

/// The class of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    /// The store itself reported that the key does not exist.
    NoKey,
    /// The condition of a write did not hold.
    Condition,
    /// The credentials are wrong or expired, or lack a permission.
    Denied,
    /// The object is in a storage class from which it must be restored before it can be read.
    Cold,
    /// A retention period or a hold forbids to replace or delete the object.
    Locked,
    /// The store takes writes only with a checksum.
    NeedsChecksum,
    /// The store does not implement the request, or its condition.
    Unsupported,
    /// The store has no space, or a quota is exhausted.
    Full,
    /// The request was not processed because of a rate limit.
    Throttled,
    /// The bucket, the endpoint or another setting is wrong.
    Invalid,
    /// The request may have taken effect, or may still take effect.
    Unknown,
}

/// A failed request. The message contains no secret.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Error {
    pub(crate) kind: ErrorKind,
    pub(crate) message: String,
    /// If the response was a 404, its code and text in the store's own words.
    pub(crate) not_found: Option<String>,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), not_found: None }
    }

    /// The same failure, with the message that `word` makes of the present one.
    pub(crate) fn reworded(self, word: impl FnOnce(&str) -> String) -> Self {
        Self { message: word(&self.message), ..self }
    }

    /// Finds the classified response among the causes of a library's error. Without one the outcome
    /// is unknown.
    pub(crate) fn from_causes(error: &(dyn std::error::Error + 'static)) -> Self {
        let mut cause = error;
        loop {
            if let Some(classified) = cause.downcast_ref::<Self>() {
                return classified.clone();
            }
            let Some(next) = cause.source() else { break };
            cause = next;
        }

        // An `io::Error` hides the error of rustls from `source`, so that is known by its text.
        let message = cause.to_string();
        if message.contains("invalid peer certificate") {
            return Self::new(
                ErrorKind::Invalid,
                format!("{message}: name the CA with ?ca_file=FILE"),
            );
        }
        let kind = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        if kind == Some(io::ErrorKind::ConnectionRefused) {
            let why = format!("{message}: check the endpoint, and that the store runs");
            return Self::new(ErrorKind::Unknown, why);
        }
        // This is how rustls takes an answer that is no TLS.
        if message.contains("InvalidContentType") {
            let why = "the store does not speak TLS on this port: check the endpoint's scheme";
            return Self::new(ErrorKind::Invalid, why);
        }
        Self::new(ErrorKind::Unknown, message)
    }

    /// Adds the reason why the credentials were not replaced, unless the message already is that
    /// reason.
    pub(crate) fn because(self, reload: &str) -> Self {
        if self.message == reload {
            return self;
        }
        self.reworded(|message| format!("{message}; renewing the credentials failed: {reload}"))
    }

    pub(crate) const fn is_transient(&self) -> bool {
        matches!(self.kind, ErrorKind::Throttled | ErrorKind::Unknown)
    }

    /// The error of opening a bucket, where [`JournalError::Occupied`] tells that waiting does not
    /// help.
    pub(crate) fn at_open(self) -> JournalError {
        if self.is_transient() || self.kind == ErrorKind::Full {
            return self.into();
        }
        JournalError::Occupied(self.message)
    }
}

impl From<Error> for Failure {
    fn from(Error { kind, message, .. }: Error) -> Self {
        match kind {
            ErrorKind::Full => Self::NoRoom(message),
            ErrorKind::Throttled => Self::Busy(THROTTLE_PAUSE, message),
            // Credentials can be renewed and settings corrected while a member runs.
            _ => Self::Unknown(message),
        }
    }
}

impl From<Error> for JournalError {
    fn from(error: Error) -> Self {
        Failure::from(error).into_journal()
    }
}
