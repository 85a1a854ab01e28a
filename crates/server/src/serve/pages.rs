//! Selects the HTTP endpoints that a listener serves.

use bytes::Bytes;
use grpc::{Code, HttpHandler, ReplyBody, RequestBody, Status};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};

use super::Traffic;
use crate::http::Pages;

/// Handles the non-gRPC requests of one listener.
#[derive(Clone)]
pub(super) enum ListenerHttp {
    All(Pages),
    Metrics(Pages),
    Peers(Pages),
    None,
}

impl ListenerHttp {
    pub(super) fn new(traffic: Traffic, pages: Pages) -> Self {
        match traffic {
            Traffic::All | Traffic::Http => Self::All(pages),
            Traffic::Metrics => Self::Metrics(pages),
            Traffic::Peers => Self::Peers(pages),
            Traffic::Grpc | Traffic::Dashboard => Self::None,
        }
    }
}

impl HttpHandler for ListenerHttp {
    async fn handle(&self, request: Request<RequestBody>) -> Response<ReplyBody> {
        match self {
            Self::All(pages) => pages.handle(request).await,
            Self::Metrics(pages) => pages.handle_metrics(request).await,
            Self::Peers(pages) => pages.handle_peers(request).await,
            Self::None => not_grpc(&request).map(ReplyBody::plain),
        }
    }

    fn cancels_on_half_close(&self, request: &Request<RequestBody>) -> bool {
        match self {
            Self::All(pages) => pages.cancels_on_half_close(request),
            Self::Metrics(_) | Self::Peers(_) | Self::None => false,
        }
    }
}

/// The response of grpc-go to a request that is not gRPC.
fn not_grpc(request: &Request<RequestBody>) -> Response<Bytes> {
    let kind = request.headers().get(header::CONTENT_TYPE);
    let kind = kind.map(|kind| String::from_utf8_lossy(kind.as_bytes())).unwrap_or_default();
    let (code, status) = if kind.starts_with("application/grpc") && request.method() != Method::POST
    {
        let method = request.method();
        let message =
            format!("Received a HEADERS frame with :method \"{method}\" which should be POST");
        (StatusCode::METHOD_NOT_ALLOWED, Status::new(Code::Internal, message))
    } else {
        let message = format!("invalid gRPC request content-type {kind:?}");
        (StatusCode::UNSUPPORTED_MEDIA_TYPE, Status::new(Code::InvalidArgument, message))
    };
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = code;
    let grpc = HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(header::CONTENT_TYPE, grpc);
    status.write_to(response.headers_mut());
    response
}
