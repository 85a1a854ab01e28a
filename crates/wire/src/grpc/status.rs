//! gRPC status codes and messages, and their encoding in trailers.

use std::borrow::Cow;

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode;

use super::notes::{Disclosure, Limit};

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");

macro_rules! codes {
    ($($number:literal $name:ident $label:literal),* $(,)?) => {
        /// A gRPC status code.
        #[allow(missing_docs)]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub enum Code { $($name = $number),* }

        impl Code {
            /// All codes, indexed by number.
            pub const ALL: [Self; 17] = [$(Self::$name),*];

            /// grpc-go's name for the code, also used as a metric label.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $label),* }
            }

            const fn digits(self) -> &'static str {
                match self { $(Self::$name => stringify!($number)),* }
            }
        }
    };
}

codes! {
    0 Ok "OK",
    1 Canceled "Canceled",
    2 Unknown "Unknown",
    3 InvalidArgument "InvalidArgument",
    4 DeadlineExceeded "DeadlineExceeded",
    5 NotFound "NotFound",
    6 AlreadyExists "AlreadyExists",
    7 PermissionDenied "PermissionDenied",
    8 ResourceExhausted "ResourceExhausted",
    9 FailedPrecondition "FailedPrecondition",
    10 Aborted "Aborted",
    11 OutOfRange "OutOfRange",
    12 Unimplemented "Unimplemented",
    13 Internal "Internal",
    14 Unavailable "Unavailable",
    15 DataLoss "DataLoss",
    16 Unauthenticated "Unauthenticated",
}

/// The result of a gRPC call. Two are equal if a client cannot tell them apart.
#[derive(Clone, Debug, Eq, thiserror::Error)]
#[error("rpc error: code = {} desc = {message}", .code.name())]
pub struct Status {
    /// Sent as `grpc-status`.
    pub code: Code,
    /// Sent as `grpc-message`.
    pub message: Cow<'static, str>,
    /// What the clients of an account may learn of the message.
    pub disclosure: Disclosure,
    /// The limit of the member that has ended the call, if one has.
    pub limit: Option<Limit>,
}

impl PartialEq for Status {
    fn eq(&self, other: &Self) -> bool {
        self.code == other.code && self.message == other.message
    }
}

impl Status {
    /// Success.
    pub const OK: Self = Self::fixed(Code::Ok, "");

    /// A status with a static message. That quotes nothing, so every client may see it.
    #[must_use]
    pub const fn fixed(code: Code, message: &'static str) -> Self {
        Self::with(code, Cow::Borrowed(message), Disclosure::Message)
    }

    /// A status with a formatted message. If the code blames the server, the message is concealed
    /// from the clients of an account, unless [`Self::disclosing`] says otherwise.
    #[must_use]
    pub const fn new(code: Code, message: String) -> Self {
        let disclosure = match code {
            Code::DataLoss => Disclosure::UnreadableValue,
            Code::Internal | Code::Unavailable => Disclosure::HostFailure,
            _ => Disclosure::Message,
        };
        Self::with(code, Cow::Owned(message), disclosure)
    }

    const fn with(code: Code, message: Cow<'static, str>, disclosure: Disclosure) -> Self {
        let limit = if matches!(code, Code::ResourceExhausted) { Some(Limit::Other) } else { None };
        Self { code, message, disclosure, limit }
    }

    /// Sets what the clients of an account may learn.
    #[must_use]
    pub const fn disclosing(mut self, disclosure: Disclosure) -> Self {
        self.disclosure = disclosure;
        self
    }

    /// Names the limit that has ended the call.
    #[must_use]
    pub const fn at_limit(mut self, limit: Limit) -> Self {
        self.limit = Some(limit);
        self
    }

    /// The status for a message that is too large. That is the client's own mistake, and no limit
    /// that an operator should look at.
    #[must_use]
    pub const fn too_large(message: String) -> Self {
        let mut status = Self::new(Code::ResourceExhausted, message);
        status.limit = None;
        status
    }

    /// Adds the status to trailers, or to the headers of a trailers-only response.
    pub fn write_to(&self, headers: &mut HeaderMap) {
        headers.insert(GRPC_STATUS, HeaderValue::from_static(self.code.digits()));
        let message = match percent_encode(&self.message) {
            Cow::Borrowed(_) if self.message.is_empty() => HeaderValue::from_static(""),
            encoded => HeaderValue::from_str(&encoded)
                .unwrap_or_else(|_| HeaderValue::from_static("unprintable message")),
        };
        headers.insert(GRPC_MESSAGE, message);
    }

    /// Reads what [`Self::write_to`] writes. Returns `None` if there is no status. A code that gRPC
    /// does not define is read as `Unknown`, so that the call still counts as failed.
    pub fn read_from(headers: &HeaderMap) -> Option<Self> {
        let digits = headers.get(GRPC_STATUS)?.as_bytes();
        let known = Code::ALL.into_iter().find(|code| code.digits().as_bytes() == digits);
        let code = known.unwrap_or(Code::Unknown);

        let text = headers.get(GRPC_MESSAGE).map_or(&[][..], HeaderValue::as_bytes);
        Some(Self::new(code, percent_decode(text).decode_utf8_lossy().into_owned()))
    }

    /// The trailers that end a response with this status.
    pub fn trailers(&self) -> HeaderMap {
        let mut trailers = HeaderMap::with_capacity(2);
        self.write_to(&mut trailers);
        trailers
    }
}

/// gRPC's escape: every byte outside printable ASCII, and `%`, as `%XX`.
fn percent_encode(message: &str) -> Cow<'_, str> {
    let plain = |byte: u8| (0x20..=0x7e).contains(&byte) && byte != b'%';
    if message.bytes().all(plain) {
        return Cow::Borrowed(message);
    }
    let mut encoded = String::with_capacity(message.len() + 16);
    for byte in message.bytes() {
        if plain(byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    Cow::Owned(encoded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_escaped() {
        assert_eq!(percent_encode("a b~"), "a b~");
        assert_eq!(percent_encode("50%\né"), "50%25%0A%C3%A9");
    }

    #[test]
    fn trailers_carry_code_and_message() {
        let trailers = Status::fixed(Code::OutOfRange, "too far").trailers();
        assert_eq!(trailers["grpc-status"], "11");
        assert_eq!(trailers["grpc-message"], "too far");
        assert_eq!(Status::OK.trailers()["grpc-message"], "");
    }

    #[test]
    fn a_status_is_read_back_from_its_trailers() {
        let status = Status::fixed(Code::DataLoss, "50%\né");
        assert_eq!(Status::read_from(&status.trailers()), Some(status));
        assert_eq!(Status::read_from(&HeaderMap::new()), None);
    }

    #[test]
    fn a_code_that_grpc_lacks_is_still_a_failure() {
        let mut trailers = Status::fixed(Code::DataLoss, "why").trailers();
        trailers.insert(GRPC_STATUS, HeaderValue::from_static("17"));
        assert_eq!(Status::read_from(&trailers), Some(Status::fixed(Code::Unknown, "why")));
    }

    #[test]
    fn codes_are_indexed_by_number() {
        for (number, code) in Code::ALL.iter().enumerate() {
            assert_eq!(*code as usize, number);
            assert_eq!(code.digits(), number.to_string());
        }
    }
}
