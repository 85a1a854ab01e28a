//! The few fields of Kubernetes' objects that a rollback reads. The numbers are those of
//! `generated.proto` in `k8s.io/api` and `k8s.io/apimachinery`.

use prost::Message;

const MAGIC: &[u8] = b"k8s\0";

/// `runtime.Unknown`, in which an API server stores a built-in object.
#[derive(Message)]
struct Envelope {
    #[prost(bytes = "vec", tag = 1)]
    type_meta: Vec<u8>,
    #[prost(message, required, tag = 2)]
    parts: Parts,
}

#[derive(Message)]
struct Parts {
    #[prost(bytes = "vec", tag = 1)]
    metadata: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    spec: Vec<u8>,
}

/// A built-in object without its status.
pub(super) struct Object(Envelope);

impl Object {
    /// `None` for an encrypted value, a custom resource, and anything that is no object.
    pub(super) fn read(value: &[u8]) -> Option<Self> {
        Envelope::decode(value.strip_prefix(MAGIC)?).ok().map(Self)
    }

    pub(super) fn metadata(&self) -> Option<Metadata> {
        Metadata::decode(&self.0.parts.metadata[..]).ok()
    }

    pub(super) fn spec<Spec: Message + Default>(&self) -> Option<Spec> {
        Spec::decode(&self.0.parts.spec[..]).ok()
    }

    /// The stored value of this object with another `spec`. For a kind that has no status.
    pub(super) fn with_spec(mut self, spec: &impl Message) -> Vec<u8> {
        self.0.parts.spec = spec.encode_to_vec();
        [MAGIC, &self.0.encode_to_vec()].concat()
    }
}

#[derive(Message)]
pub(super) struct Metadata {
    #[prost(string, tag = 5)]
    pub(super) uid: String,
    #[prost(message, optional, tag = 9)]
    pub(super) deletion_timestamp: Option<Time>,
}

#[derive(Clone, Copy, Message)]
pub(super) struct Time {
    #[prost(int64, tag = 1)]
    pub(super) seconds: i64,
    #[prost(int32, tag = 2)]
    pub(super) nanos: i32,
}

#[derive(Message)]
pub(super) struct LeaseSpec {
    #[prost(string, optional, tag = 1)]
    pub(super) holder_identity: Option<String>,
    #[prost(int32, optional, tag = 2)]
    pub(super) lease_duration_seconds: Option<i32>,
    #[prost(message, optional, tag = 3)]
    pub(super) acquire_time: Option<Time>,
    #[prost(message, optional, tag = 4)]
    pub(super) renew_time: Option<Time>,
    #[prost(int32, optional, tag = 5)]
    lease_transitions: Option<i32>,
    #[prost(string, optional, tag = 6)]
    strategy: Option<String>,
    #[prost(string, optional, tag = 7)]
    preferred_holder: Option<String>,
}

#[derive(Message)]
pub(super) struct ServiceSpec {
    #[prost(message, repeated, tag = 1)]
    pub(super) ports: Vec<ServicePort>,
    #[prost(string, repeated, tag = 18)]
    pub(super) cluster_ips: Vec<String>,
}

#[derive(Message)]
pub(super) struct ServicePort {
    #[prost(int32, tag = 5)]
    pub(super) node_port: i32,
}

#[derive(Message)]
pub(super) struct ClaimSpec {
    #[prost(string, tag = 3)]
    pub(super) volume_name: String,
}

#[derive(Message)]
pub(super) struct VolumeSpec {
    #[prost(message, optional, tag = 4)]
    pub(super) claim_ref: Option<Reference>,
    #[prost(string, tag = 5)]
    pub(super) reclaim_policy: String,
}

#[derive(Message)]
pub(super) struct Reference {
    #[prost(string, tag = 4)]
    pub(super) uid: String,
}
