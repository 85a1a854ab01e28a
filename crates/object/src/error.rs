//! Classifies failed requests by what is known about their effect.

use std::fmt;
use std::time::Duration;

use journal::JournalError;
use journal::remote::Failure;

/// The pause after a 429. Short, because the request's own deadline bounds the retries.
const THROTTLE_PAUSE: Duration = Duration::from_millis(100);

/// The class of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The store itself reported that the key does not exist.
    NoKey,
    /// The condition of a write did not hold.
    Condition,
    /// The credentials are wrong or expired, or lack a permission.
    Denied,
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
#[derive(Clone, Debug)]
pub(crate) struct Error {
    pub(crate) kind: Kind,
    pub(crate) message: String,
}

impl Error {
    pub(crate) fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    /// Classifies an error response by its status and the error code in its body.
    ///
    /// A 404 means [`Kind::NoKey`] only with the store's code for it: a 404 of a gateway or a token service must not
    /// make a slot appear free.
    pub(crate) fn from_response(status: u16, body: &str) -> Self {
        let (code, detail) = code_and_detail(body);
        let (kind, remedy) = classify(status, &code);
        let detail: String = detail.lines().next().unwrap_or_default().chars().take(300).collect();
        let response = format!("{status} {code} {detail}");
        let response = response.split_whitespace().collect::<Vec<_>>().join(" ");
        Self::new(kind, format!("{remedy} (HTTP {response})"))
    }

    /// Finds the classified response among the causes of a library's error. Without one the outcome is unknown.
    pub(crate) fn from_causes(error: &(dyn std::error::Error + 'static)) -> Self {
        let mut cause = error;
        loop {
            if let Some(classified) = cause.downcast_ref::<Self>() {
                return classified.clone();
            }
            let Some(next) = cause.source() else { break };
            cause = next;
        }
        let message = cause.to_string();
        if message.contains("invalid peer certificate") {
            return Self::new(Kind::Invalid, format!("{message}: name the CA with ?ca_file=FILE"));
        }
        Self::new(Kind::Unknown, message)
    }

    pub(crate) const fn is_transient(&self) -> bool {
        matches!(self.kind, Kind::Throttled | Kind::Unknown)
    }

    /// The error of opening a bucket, where [`JournalError::Occupied`] tells that waiting does not help.
    pub(crate) fn at_open(self) -> JournalError {
        if self.is_transient() || self.kind == Kind::Full {
            return self.into();
        }
        JournalError::Occupied(self.message)
    }
}

fn classify(status: u16, code: &str) -> (Kind, &'static str) {
    let no_space = ["quotaexceeded", "storagefull", "insufficientstorage"];
    let no_space = no_space.iter().any(|word| code.to_ascii_lowercase().contains(word));
    match (status, code) {
        (404, "NoSuchKey" | "BlobNotFound") => (Kind::NoKey, "the object does not exist"),
        (404, _) => {
            (Kind::Invalid, "the bucket does not exist: create it, or correct the URL or endpoint")
        }
        (304 | 412, _) | (409, "BlobAlreadyExists") => (Kind::Condition, "the condition failed"),
        (429, _) | (403, "rateLimitExceeded") => (Kind::Throttled, "the store limits the rate"),
        _ if status == 507 || no_space => {
            (Kind::Full, "the bucket is full: free space or raise its quota")
        }
        (401 | 403, _) | (400, "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired") => (
            Kind::Denied,
            "access denied: the credentials must be valid and have permission to read, write, \
             list and delete objects",
        ),
        (301, _) | (400, "AuthorizationHeaderMalformed") => {
            (Kind::Invalid, "the bucket is in another region: set ?region= or AWS_REGION")
        }
        (501, _) => (Kind::Invalid, "the store must support conditional writes"),
        // S3 answers 409 while another conditional write to the key is in progress. That write may still fail.
        (408 | 409 | 499.., _) | (400, "RequestTimeout" | "IncompleteBody") => {
            (Kind::Unknown, "the store failed")
        }
        _ => (Kind::Invalid, "the request was rejected: check the endpoint and the credentials"),
    }
}

/// Extracts the code and the text of an error body: XML from S3 and Azure, JSON from Google and token services.
fn code_and_detail(body: &str) -> (String, String) {
    if let Ok(json) = serde_json::from_str::<serde_json::Value>(body) {
        let field = |paths: [&str; 2]| {
            paths.iter().find_map(|path| json.pointer(path)?.as_str()).unwrap_or_default().into()
        };
        let code = field(["/error/errors/0/reason", "/error"]);
        return (code, field(["/error/message", "/error_description"]));
    }
    let element = |tag: &str| Some(body.split_once(tag)?.1.split_once('<')?.0.to_owned());
    let plain = || (!body.contains('<')).then(|| body.to_owned());
    (element("<Code>").unwrap_or_default(), element("<Message>").or_else(plain).unwrap_or_default())
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl From<Error> for Failure {
    fn from(Error { kind, message }: Error) -> Self {
        match kind {
            Kind::Full => Self::NoRoom(message),
            Kind::Throttled => Self::Busy(THROTTLE_PAUSE, message),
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
