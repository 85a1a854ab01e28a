//! What goes over the network: the protobuf messages of etcd's API and of Meridian's own services,
//! and the parts of gRPC that clients and servers share.
//!
//! The messages are generated from `proto/` at build time. [`grpc`] has status codes, the framing
//! of messages and the client, and [`status`] turns the store's errors into etcd's, whose texts
//! clients match on. The journal and checkpoints never store these types, so the API can change
//! without a change of the stored format.

mod enum_names;
pub mod grpc;
mod nested;
mod secret;
pub mod status;

pub use nested::MAX_MESSAGE_DEPTH;

/// The descriptors of etcd's messages, as an encoded `FileDescriptorSet`. The JSON gateway
/// translates by them.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Traces, for an OpenTelemetry collector.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod otlp {
    include!(concat!(env!("OUT_DIR"), "/otlp.rs"));
}

/// Profiles, for pprof.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod profile {
    include!(concat!(env!("OUT_DIR"), "/profile.rs"));
}

/// The peer protocol between members.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod peer {
    include!(concat!(env!("OUT_DIR"), "/meridian.peer.v1.rs"));
}

/// The service behind `meridian doctor`.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod doctor {
    include!(concat!(env!("OUT_DIR"), "/meridian.doctor.v1.rs"));
}

/// The service behind `meridian dashboard`.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod dashboard {
    /// The size up to which a member sends the response of a call.
    pub const MAX_RESPONSE_BYTES: usize = 16 << 20;

    include!(concat!(env!("OUT_DIR"), "/meridian.dashboard.v1.rs"));
}

/// The service behind `meridian rollback`.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod timeline {
    include!(concat!(env!("OUT_DIR"), "/meridian.timeline.v1.rs"));
}

/// The service behind `meridian import`.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod import {
    /// The metadata with which an importer reads the store that clients may not see yet.
    pub const IMPORTER: &str = "meridian-importer";

    include!(concat!(env!("OUT_DIR"), "/meridian.import.v1.rs"));
}

/// The service behind `meridian move`.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod moves {
    /// The beginning of the refusal of a member that does not lead.
    pub const NOT_LEADER: &str = "meridian: only the leader moves the journal";

    include!(concat!(env!("OUT_DIR"), "/meridian.moves.v1.rs"));
}

/// User options and permissions.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod authpb {
    include!(concat!(env!("OUT_DIR"), "/authpb.rs"));
}

/// Keys and events.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod mvccpb {
    include!(concat!(env!("OUT_DIR"), "/mvccpb.rs"));
}

/// etcd's requests and responses.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod etcdserverpb {
    pub use super::nested::{TxnRequest, TxnResponse};

    include!(concat!(env!("OUT_DIR"), "/etcdserverpb.rs"));
}

/// The standard health service.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod health {
    include!(concat!(env!("OUT_DIR"), "/grpc.health.v1.rs"));
}

/// The records of etcd's write-ahead log.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod raftpb {
    include!(concat!(env!("OUT_DIR"), "/raftpb.rs"));
}

/// The Lock service.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod v3lockpb {
    include!(concat!(env!("OUT_DIR"), "/v3lockpb.rs"));
}

/// The Election service.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod v3electionpb {
    include!(concat!(env!("OUT_DIR"), "/v3electionpb.rs"));
}
