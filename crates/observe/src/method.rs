//! The name of a gRPC method in metrics and spans.

use wire::grpc::MethodKind;

/// The metric labels of a gRPC method.
#[derive(Clone, Copy, Debug)]
pub struct MethodName {
    /// `etcdserverpb.KV`
    pub service: &'static str,
    /// `Put`
    pub method: &'static str,
    /// Unary or streaming.
    pub kind: MethodKind,
    /// etcd's name for the request, if its duration is measured.
    pub timed: Option<&'static str>,
}

impl MethodName {
    pub(super) fn labels(&self) -> [(&'static str, &'static str); 3] {
        let kind = match self.kind {
            MethodKind::Unary => "unary",
            MethodKind::ServerStream => "server_stream",
            MethodKind::Bidirectional => "bidi_stream",
        };
        [("grpc_method", self.method), ("grpc_service", self.service), ("grpc_type", kind)]
    }
}
