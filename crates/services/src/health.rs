//! `grpc.health.v1.Health`. As in etcd, only the service with the empty name has a status.

use futures::{StreamExt, stream};
use grpc::{Code, Messages, Status, frame};
use wire::health::health_check_response::ServingStatus;
use wire::health::{HealthCheckRequest, HealthCheckResponse, HealthListResponse};

/// Always reports SERVING: a running server has no other status.
pub(super) fn check(request: &HealthCheckRequest) -> Result<HealthCheckResponse, Status> {
    if !request.service.is_empty() {
        return Err(Status::fixed(Code::NotFound, "unknown service"));
    }
    Ok(HealthCheckResponse { status: ServingStatus::Serving as i32 })
}

pub(super) fn list() -> HealthListResponse {
    let serving = HealthCheckResponse { status: ServingStatus::Serving as i32 };
    HealthListResponse { statuses: [(String::new(), serving)].into() }
}

/// Sends the status once. The stream then stays open until shutdown.
pub(super) fn watch(request: &HealthCheckRequest) -> Messages {
    let known = request.service.is_empty();
    let status = if known { ServingStatus::Serving } else { ServingStatus::ServiceUnknown };
    let message = frame(&HealthCheckResponse { status: status as i32 });
    Box::pin(stream::iter([Ok(message)]).chain(stream::pending()))
}
