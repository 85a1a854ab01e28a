//! The HTTP client below `object_store`. It classifies error responses itself, because the library's errors expose
//! neither the status nor the store's error code.

use std::sync::Arc;

use async_trait::async_trait;
use futures::StreamExt;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::{Certificate, ClientOptions};
use parking_lot::Mutex;

use crate::error::{Error, Kind};

/// Bytes of an error response after which the rest is ignored.
const MAX_ERROR_BODY: usize = 16 << 10;

/// Creates the HTTP clients of one store, and remembers which server answered last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transport {
    authorities: Vec<Certificate>,
    server: Arc<Mutex<String>>,
}

impl Transport {
    /// A transport that trusts `authorities` in addition to those of the system.
    pub(crate) fn new(authorities: Vec<Certificate>) -> Self {
        Self { authorities, server: Arc::default() }
    }

    /// The host and the `Server` header of the last response.
    pub(crate) fn server(&self) -> String {
        self.server.lock().clone()
    }
}

impl HttpConnector for Transport {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let authorities = self.authorities.iter().cloned();
        let options = authorities.fold(options.clone(), ClientOptions::with_root_certificate);
        let inner = ReqwestConnector::default().connect(&options)?;
        Ok(HttpClient::new(ClassifyingClient { inner, server: Arc::clone(&self.server) }))
    }
}

#[derive(Debug)]
struct ClassifyingClient {
    inner: HttpClient,
    server: Arc<Mutex<String>>,
}

#[async_trait]
impl HttpService for ClassifyingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request.uri().authority().map(ToString::to_string).unwrap_or_default();
        let failed = |Error { kind, message }| {
            HttpError::new(HttpErrorKind::Unknown, Error::new(kind, format!("{host}: {message}")))
        };
        let response = self.inner.execute(request).await;
        let response = response.map_err(|error| failed(Error::from_causes(&error)))?;
        let product = response.headers().get(http::header::SERVER);
        *self.server.lock() = match product.and_then(|name| name.to_str().ok()) {
            Some(product) => format!("{host} ({product})"),
            None => host.clone(),
        };
        if response.status().is_success() {
            return Ok(response);
        }
        Err(failed(read_error(response).await))
    }
}

async fn read_error(response: HttpResponse) -> Error {
    let status = response.status().as_u16();
    let (mut pieces, mut body) = (response.into_body().bytes_stream(), Vec::new());
    while body.len() < MAX_ERROR_BODY
        && let Some(piece) = pieces.next().await
    {
        let Ok(piece) = piece else {
            return Error::new(Kind::Unknown, "the connection closed during the response");
        };
        body.extend_from_slice(&piece);
    }
    Error::from_response(status, &String::from_utf8_lossy(&body))
}
