//! The errors of the API.

use host::CatalogueError;
use host::life::LifeError;
use http::StatusCode;
use serde::{Deserialize, Serialize};

/// A refusal or a failure. Its JSON is the body of every answer that is no success.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Error"))]
pub struct ApiError {
    /// For programs.
    pub code: Code,
    /// For people: what failed, the cause and the remedy.
    #[serde(rename = "error")]
    pub message: String,
    /// The account whose document is refused, if the request had documents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub account: Option<String>,
}

/// The kinds of [`ApiError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum Code {
    /// The request is wrong in itself.
    Invalid,
    /// The caller lacks the right, or the request may have come from a web page.
    Forbidden,
    /// There is no such route, account or host.
    NotFound,
    /// The path has no such method.
    WrongMethod,
    /// The request does not fit the present state of the service.
    Conflict,
    /// The body is above the limit.
    TooLarge,
    /// The body is not declared as JSON.
    WrongContentType,
    /// The catalogue or a host does not answer. A change may have been made all the same.
    Unavailable,
    /// A fault of the host, or a code of a later release.
    #[serde(other)]
    Internal,
}

impl Code {
    pub(crate) const fn status(self) -> StatusCode {
        match self {
            Self::Invalid => StatusCode::BAD_REQUEST,
            Self::Forbidden => StatusCode::FORBIDDEN,
            Self::NotFound => StatusCode::NOT_FOUND,
            Self::WrongMethod => StatusCode::METHOD_NOT_ALLOWED,
            Self::Conflict => StatusCode::CONFLICT,
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::WrongContentType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

impl ApiError {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), account: None }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(Code::Invalid, message)
    }

    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Self::new(Code::Forbidden, message)
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(Code::NotFound, message)
    }

    pub(crate) fn conflict(message: impl Into<String>) -> Self {
        Self::new(Code::Conflict, message)
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(Code::Unavailable, message)
    }

    pub(crate) fn internal(message: impl Into<String>) -> Self {
        Self::new(Code::Internal, message)
    }
}

impl From<CatalogueError> for ApiError {
    fn from(error: CatalogueError) -> Self {
        LifeError::from(error).into()
    }
}

impl From<LifeError> for ApiError {
    fn from(error: LifeError) -> Self {
        match error {
            LifeError::Invalid(message) => Self::invalid(message),
            LifeError::NotFound(message) => Self::not_found(message),
            LifeError::Conflict(message) => Self::conflict(message),
            LifeError::Unavailable(message) => Self::unavailable(message),
            LifeError::Internal(message) => Self::internal(message),
            LifeError::NameClaimed { name, message } => {
                Self { account: Some(name.to_string()), ..Self::conflict(message) }
            }
        }
    }
}
