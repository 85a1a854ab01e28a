//! etcd's gRPC services, one file each: what a request means, whether it came by gRPC or through
//! the JSON gateway.
//!
//! Begin with `dispatch.rs`, where [`Services`] hands a call to its handler. A handler such as
//! those in `kv.rs` checks the request, translates it into the state machine's types
//! ([`translate`]), establishes who asks (`authorize.rs`) and calls the engine through
//! [`ServerState`]. `admission.rs` refuses a command that could not fit into memory, and
//! `response/` encodes a result as fast as the client reads it. `methods.rs` lists all methods.
//! On a host, `pacing/` makes an account wait for its share.

mod admission;
mod audience;
mod audit;
mod auth;
mod authorize;
mod claim;
mod cluster;
mod compaction_key;
mod dashboard;
mod dispatch;
mod doctor;
mod downgrade;
mod election;
mod fields;
mod health;
mod import;
mod keep_alive;
mod kv;
mod leader;
mod lease;
mod lock;
mod maintenance;
mod methods;
mod moves;
mod pacing;
mod range;
mod response;
mod rollback;
mod rollback_log;
mod scans;
mod server;
mod shutdown;
mod size;
mod slow;
mod snapshot;
mod throttle;
pub mod translate;
mod usage;
mod version;
mod watch;

pub use audience::Audience;
pub use authorize::identity;
use bytes::Bytes;
pub use dashboard::DashboardSource;
pub use dispatch::Services;
use grpc::{Code, Disclosure, Payload, Status, frame};
pub use methods::Method;
pub use moves::{MoveSteps, Mover};
pub use pacing::{Admission, Lane, Pacer};
pub use rollback::RollbackSteps;
pub use rollback_log::{Destination, PastRollback, RollbackLog};
pub use server::{Authentication, Endpoints, HostSlot, Identity, Limits, ServerState};
pub use version::{ETCD_VERSION, VERSION};

fn decode<M: prost::Message + Default>(message: Bytes) -> Result<M, Status> {
    M::decode(message).map_err(|error| {
        Status::new(Code::Internal, format!("grpc: error unmarshalling request: {error}"))
            .disclosing(Disclosure::Message)
    })
}

#[allow(clippy::unnecessary_wraps)]
fn reply(message: &impl prost::Message) -> Result<Payload, Status> {
    Ok(Payload::Whole(frame(message)))
}

/// The state machine's reply does not match the command. This bug fails only the one request.
fn unexpected_reply() -> Status {
    Status::fixed(Code::Internal, "meridian: internal error: unexpected response type")
}
