//! The arguments of a call from the page, and its answer. Keys are bytes, so they travel
//! percent-encoded.

use bytes::Bytes;
use grpc::{Code, Status};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use serde::Serialize;
use serde_json::Value;
use state::Revision;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');

pub(super) const UNKNOWN_CALL: Status =
    Status::fixed(Code::NotFound, "the server does not know this call; reload the page");

/// The JSON body of a call. An absent argument is empty, zero or false.
#[derive(Clone)]
pub(super) struct Arguments(pub(super) Value);

impl Arguments {
    pub(super) fn parse(json: &[u8]) -> Result<Self, Status> {
        serde_json::from_slice(json).map(Self).map_err(invalid_request)
    }

    pub(super) fn text(&self, name: &str) -> &str {
        self.0[name].as_str().unwrap_or_default()
    }

    pub(super) fn key(&self, name: &str) -> Bytes {
        percent_decode_str(self.text(name)).collect()
    }

    pub(super) fn number(&self, name: &str) -> u64 {
        self.0[name].as_u64().unwrap_or_default()
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.0[name] == true
    }

    /// The revision to read at; 0 is the newest.
    pub(super) fn revision(&self) -> Revision {
        Revision(self.number("revision").try_into().unwrap_or(i64::MAX))
    }
}

/// The answer to a call. `dashboard/page/types.d.ts` declares the same types for the page.
pub(super) fn to_json(answer: &impl Serialize) -> Value {
    serde_json::to_value(answer).expect("answers have only strings as keys")
}

pub(super) fn invalid_request(cause: impl std::fmt::Display) -> Status {
    Status::new(Code::InvalidArgument, format!("invalid request: {cause}"))
}

/// The reverse of [`Arguments::key`].
pub(super) fn encode_key(key: &[u8]) -> String {
    percent_encode(key, ESCAPED).to_string()
}
