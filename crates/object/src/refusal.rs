//! Reads an error response: what it says about the request's effect, its cause and the remedy.
//!
//! The status alone does not tell the cause. S3 answers 403 for wrong keys, a wrong clock, a locked
//! object and an object in Glacier, so the code and the text of the body decide first.

use crate::error::{Error, ErrorKind};

const WRONG_CLOCK: &str =
    "the clock of this machine is wrong: set it, and keep it synchronized with NTP";

/// The parts of an error response.
pub(crate) struct Refusal {
    status: u16,
    code: String,
    /// The explanation, in one line.
    detail: String,
}

impl Refusal {
    /// Parses an error body: XML from S3 and Azure, JSON from Google and token services, or plain
    /// text.
    pub(crate) fn parse(status: u16, body: &str) -> Self {
        let (code, detail) = code_and_detail(body);
        let detail = detail.lines().next().unwrap_or_default().chars().take(300).collect();
        Self { status, code, detail }
    }

    /// The error if an object store has answered.
    pub(crate) fn of_store(&self) -> Error {
        let (kind, remedy) = self.by_setting().unwrap_or_else(|| self.by_status());
        self.error(kind, remedy)
    }

    /// The error if a token service has answered. Its 404 or 412 says nothing about an object.
    pub(crate) fn of_token_service(&self) -> Error {
        match self.status {
            _ if self.blames_clock() => self.error(ErrorKind::Invalid, WRONG_CLOCK),
            408 | 429 | 499.. => self.error(ErrorKind::Unknown, "the token service failed"),
            _ => self.error(
                ErrorKind::Denied,
                "the token service gives no credentials: check the identity and its role",
            ),
        }
    }

    /// An error that quotes the response.
    pub(crate) fn error(&self, kind: ErrorKind, remedy: &str) -> Error {
        let words = format!("{} {}", self.code, self.detail);
        let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
        let response = format!("{} {words}", self.status);
        let message = format!("{remedy} (HTTP {})", response.trim_end());
        Error { kind, message, not_found: (self.status == 404).then_some(words) }
    }

    /// True if the code or the text contains one of these lower-case phrases.
    fn mentions(&self, phrases: &[&str]) -> bool {
        let text = format!("{} {}", self.code, self.detail).to_ascii_lowercase();
        phrases.iter().any(|phrase| text.contains(phrase))
    }

    fn blames_clock(&self) -> bool {
        // S3, Azure, and Google's token service.
        self.mentions(&["requesttimetooskewed", "request date header too", "short-lived token"])
    }

    /// Recognises the refusals that a setting of the bucket or the machine causes.
    fn by_setting(&self) -> Option<(ErrorKind, &'static str)> {
        // The text of a 404 may repeat the key, which can contain any phrase.
        if !matches!(self.status, 400 | 403 | 409) {
            return None;
        }

        let cold = ["InvalidObjectState", "BlobArchived", "BlobBeingRehydrated"];
        let locked = [
            "protected by object lock",
            "worm protected",
            "blobimmutable",
            "blob is immutable",
            "retentionpolicynotmet",
            "objectunderactivehold",
        ];
        let names_condition = self.mentions(&["if-none-match", "if-match", "notimplemented"]);

        Some(if self.blames_clock() {
            (ErrorKind::Invalid, WRONG_CLOCK)
        } else if cold.contains(&self.code.as_str()) {
            let remedy = "the object is in a storage class that cannot be read directly: restore \
                          it (`aws s3api restore-object`, `az storage blob set-tier`), wait until \
                          that has finished and try again";
            (ErrorKind::Cold, remedy)
        } else if self.status == 400 && self.mentions(&["content-md5", "contentmd5"]) {
            let cause = "the store demands a checksum, as it does for Object Lock, and does not \
                         accept x-amz-checksum-sha256: upgrade it, or use a bucket without a lock";
            (ErrorKind::NeedsChecksum, cause)
        } else if self.mentions(&locked) {
            let remedy = "the object is locked by a retention period or a hold, and can be \
                          neither replaced nor deleted until that ends";
            (ErrorKind::Locked, remedy)
        } else if self.status == 400 && names_condition {
            (ErrorKind::Unsupported, NO_CONDITIONS)
        } else if self.code.starts_with("KMS.") && self.code != "KMS.ThrottlingException" {
            (ErrorKind::Invalid, "the store cannot use the KMS key that encrypts the bucket")
        } else {
            return None;
        })
    }

    /// A 404 means [`ErrorKind::NoKey`] only with the store's code for it: a 404 of a gateway must
    /// not make a slot appear free.
    fn by_status(&self) -> (ErrorKind, &'static str) {
        let no_space = ["quotaexceeded", "storagefull", "insufficientstorage"];
        let no_space = no_space.iter().any(|word| self.code.to_ascii_lowercase().contains(word));

        match (self.status, self.code.as_str()) {
            (404, "NoSuchKey" | "BlobNotFound") => (ErrorKind::NoKey, "the object does not exist"),
            (404, _) => (
                ErrorKind::Invalid,
                "the bucket does not exist: create it, or correct the URL or endpoint",
            ),
            (412, "orgPolicyConstraintFailed") => {
                (ErrorKind::Invalid, "a policy of the organization forbids the request")
            }
            (304 | 412, _) | (409, "BlobAlreadyExists") => {
                (ErrorKind::Condition, "the condition failed")
            }
            (429, _) | (403, "rateLimitExceeded") | (400, "KMS.ThrottlingException") => {
                (ErrorKind::Throttled, "the store limits the rate")
            }
            _ if self.status == 507 || no_space => {
                (ErrorKind::Full, "the bucket is full: free space or raise its quota")
            }
            (401 | 403, _) | (400, "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired") => (
                ErrorKind::Denied,
                "access denied: the credentials must be valid and have permission to read, \
                 write, list and delete objects",
            ),
            (301, _) | (400, "AuthorizationHeaderMalformed") => {
                (ErrorKind::Invalid, "the bucket is in another region: set ?region= or AWS_REGION")
            }
            (302..=308, _) => (
                ErrorKind::Invalid,
                "the request was redirected: check the endpoint and the region",
            ),
            (501, _) => (ErrorKind::Unsupported, NO_CONDITIONS),
            // S3 answers 409 while another conditional write to the key is in progress. That write
            // may still fail.
            (408 | 409 | 499.., _) | (400, "RequestTimeout" | "IncompleteBody" | "BadDigest") => {
                (ErrorKind::Unknown, "the store failed")
            }
            _ => (ErrorKind::Invalid, "the store rejected the request"),
        }
    }
}

const NO_CONDITIONS: &str =
    "the store does not implement the request; for a journal it must support conditional writes";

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
    // Azure has one message for every failed authentication. The detail of a wrong signature
    // repeats the signature, so only details about time are shown.
    let about_time = element("<AuthenticationErrorDetail>")
        .filter(|detail| detail.starts_with("Request date") || detail.contains("time frame"));
    let detail = about_time.or_else(|| element("<Message>")).or_else(plain);
    (element("<Code>").unwrap_or_default(), detail.unwrap_or_default())
}
