//! What a handler gets and gives: a request that has passed the guards, and its reply.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use account::AccountId;
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::api::Api;
use crate::error::ApiError;
use crate::rights::Rights;
use crate::transfer::{Download, OCTETS, Pieces, REVISION, Transfer};

/// One request, with its whole body. Its handler runs to the end even if the client leaves.
pub(crate) struct Call {
    pub(crate) api: Arc<Api>,
    pub(crate) caller: Caller,
    pub(crate) rights: Rights,
    /// What stands for `{name}` in the route's path.
    pub(crate) name: String,
    /// Only parameters that the route declares, each at most once.
    pub(crate) query: Vec<(String, String)>,
    /// Empty if the request has a file.
    pub(crate) body: Bytes,
    pub(crate) file: Mutex<Option<Transfer>>,
}

/// Who has asked. It is displayed for the log.
#[derive(Clone, Debug)]
pub(crate) enum Caller {
    /// A client of an admin listener.
    Client {
        /// `None` on a unix socket.
        address: Option<SocketAddr>,
        /// The subject of its verified certificate.
        subject: Option<String>,
    },
    /// A host of the service.
    Host,
}

impl Call {
    /// What stands for `{name}` in the route's path.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn query(&self, key: &str) -> Option<&str> {
        self.query.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }

    /// An empty value is refused, because `?dry_run=$UNSET` must not do the real thing.
    pub(crate) fn switch(&self, key: &str) -> Result<bool, ApiError> {
        match self.query(key) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(_) => Err(ApiError::invalid(format!("write {key}=true or {key}=false"))),
        }
    }

    /// The parameter `id`, by which a caller says which account of this name it means.
    pub(crate) fn expected_id(&self) -> Result<Option<AccountId>, ApiError> {
        let id = self.query("id").map(|text| AccountId::try_from(text.to_owned()));
        id.transpose().map_err(ApiError::invalid)
    }

    /// The body. An empty one counts as `{}`.
    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let body = if self.body.is_empty() { b"{}" } else { &self.body[..] };
        serde_json::from_slice(body).map_err(|why| {
            ApiError::invalid(format!(
                "the body is not the JSON that /openapi.json asks for: {why}"
            ))
        })
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Client { address, subject } = self else { return f.write_str("a host") };
        if let Some(subject) = subject {
            write!(f, "{subject} at ")?;
        }
        match address {
            Some(address) => write!(f, "{address}"),
            None => f.write_str("a unix socket"),
        }
    }
}

/// The answer of a handler.
pub(crate) struct Reply {
    pub(crate) response: Response<Bytes>,
    /// A file, which takes the place of the body.
    pub(crate) pieces: Option<Pieces>,
}

impl Reply {
    /// Status 200 with a JSON body.
    pub(crate) fn json(value: &impl Serialize) -> Self {
        let mut body = serde_json::to_vec(value).expect("answers have only strings as keys");
        body.push(b'\n');
        Self::text("application/json", body)
    }

    /// Status 200 with any body.
    pub(crate) fn text(content_type: &'static str, body: impl Into<Bytes>) -> Self {
        let mut response = Response::new(body.into());
        for (name, value) in [
            (header::CONTENT_TYPE, content_type),
            (header::CACHE_CONTROL, "no-store"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ] {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        Self { response, pieces: None }
    }

    /// Status 200 with a snapshot.
    pub(crate) fn snapshot(Download { revision, file }: Download) -> Self {
        let Self { mut response, .. } = Self::text(OCTETS, "");
        response.headers_mut().insert(header::CONTENT_LENGTH, file.bytes.into());
        response.headers_mut().insert(REVISION, revision.into());
        Self { response, pieces: Some(file.pieces) }
    }

    pub(crate) fn with_status(mut self, status: StatusCode) -> Self {
        *self.response.status_mut() = status;
        self
    }
}

impl From<ApiError> for Reply {
    fn from(error: ApiError) -> Self {
        Self::json(&error).with_status(error.code.status())
    }
}
