//! Attributes requests, leases and watches to their clients.

use grpc::Context;
use observe::usage::{ClientId, WatchCount};
use state::LeaseId;

use super::{Method, ServerState, authorize};

/// Counts a call whose request has `bytes` bytes.
pub(super) fn count(server: &ServerState, method: Method, context: &Context, bytes: usize) {
    let clients = &server.metrics.usage.clients;
    let write = matches!(method, Method::Put | Method::DeleteRange | Method::Txn);
    if matches!(method, Method::Authenticate) {
        // The connection has no user yet, so its client must not be cached.
        return clients.get(identify(server, context)).count(write, bytes);
    }
    clients.count(context.peer.address, write, bytes, || identify(server, context));
}

pub(super) fn lease_granted(server: &ServerState, context: &Context, lease: LeaseId) {
    server.metrics.usage.clients.lease_granted(lease, identify(server, context));
}

pub(super) fn watch_count(server: &ServerState, context: &Context) -> WatchCount {
    WatchCount::new(server.metrics.usage.clients.get(identify(server, context)))
}

fn identify(server: &ServerState, context: &Context) -> ClientId {
    let user = authorize::user_name(server, &authorize::credentials(server, context));
    let user = user.as_ref().or(context.peer.common_name()).map_or("", |name| name);
    let header = if context.gateway { "grpcgateway-user-agent" } else { "user-agent" };
    let agent = context.metadata.get(header).and_then(|agent| agent.to_str().ok());
    ClientId::new(context.peer.address, user, agent.unwrap_or_default())
}
