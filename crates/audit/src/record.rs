//! An audit record and its JSON form.

use std::sync::Arc;
use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use observe::logs::timestamp;
use security::Peer;
use serde_json::{Value, json};
use state::KeyRange;
use wire::grpc::{Code, Status};

/// Keys listed for an invalid request, to which no limit on operations has been applied.
const MAX_INVALID_KEYS: usize = 128;

/// The groups of methods that a rule can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// Reads keys.
    Read,
    /// Changes or deletes keys.
    Write,
    /// Watches keys.
    Watch,
    /// Concerns a lease.
    Lease,
    /// Logs in, or concerns users and roles.
    Auth,
    /// Administers the cluster or the store.
    Admin,
    /// Asks for the state of a member or of the cluster.
    Status,
}

/// One key or range that a request reads or writes.
#[derive(Clone, Debug)]
pub struct KeyAccess {
    /// `range`, `put`, `delete`, `watch` or `compare`.
    pub op: &'static str,
    /// In a transaction each operation has its own kind.
    pub kind: RequestKind,
    /// The keys.
    pub range: KeyRange,
    /// The value that the client sent.
    pub value: Option<Bytes>,
    /// The operation is in a branch of a transaction that was not taken.
    pub skipped: bool,
}

/// The parts of a request that may be logged. It never holds a password or token.
#[derive(Clone, Debug)]
pub struct Request {
    /// The name of the gRPC method, without its service.
    pub method: &'static str,
    /// The group by which rules select the request.
    pub kind: RequestKind,
    /// The keys and ranges that the request touches.
    pub keys: Vec<KeyAccess>,
    /// The number of further keys, which `keys` does not list.
    pub keys_omitted: usize,
    /// The request revokes a lease whose keys are not known, so it may delete any key.
    pub may_delete_any_key: bool,
    /// Other arguments and results: a JSON object, or null.
    pub details: Value,
}

/// One request with its origin and result.
#[derive(Clone, Debug)]
pub struct Record {
    /// When the request arrived.
    pub received: SystemTime,
    /// The id of the member that served it.
    pub member: u64,
    /// The authenticated user, if there is one.
    pub user: Option<Arc<str>>,
    /// The client's address and certificate.
    pub peer: Peer,
    /// The request came through the JSON gateway.
    pub gateway: bool,
    /// What was asked.
    pub request: Request,
    /// The member's revision when the request arrived, until there is a result.
    pub revision: i64,
    /// How the request ended.
    pub status: Status,
}

impl Record {
    /// The name that rules match: the user, else the certificate's common name, else empty.
    pub(super) fn principal(&self) -> &str {
        let common_name = self.peer.certificate.as_ref().map(|it| &*it.common_name);
        self.user.as_deref().or(common_name).unwrap_or_default()
    }

    /// The name that a login gives. Nothing proves it unless the login succeeds.
    pub fn login_name(&self) -> Option<&str> {
        if self.request.method != "Authenticate" {
            return None;
        }
        self.request.details["user"].as_str()
    }

    /// Formats the record as one line. `shows_value` selects the keys whose values are included.
    pub(super) fn to_line(&self, shows_value: impl Fn(&KeyAccess) -> bool) -> Vec<u8> {
        let Request { method, keys, details, .. } = &self.request;
        let is_invalid = self.status.code == Code::InvalidArgument;
        let limit = if is_invalid { MAX_INVALID_KEYS } else { keys.len() };
        let listed: Vec<_> =
            keys.iter().take(limit).map(|key| key.to_json(shows_value(key))).collect();
        let omitted = self.request.keys_omitted + keys.len() - listed.len();
        let certificate = self.peer.certificate.as_ref();
        let certificate =
            certificate.map(|it| json!({ "subject": it.subject, "serial": it.serial }));
        json_line([
            ("time", timestamp(self.received).into()),
            ("member", format!("{:x}", self.member).into()),
            ("user", self.user.as_deref().into()),
            ("certificate", certificate.into()),
            ("address", self.peer.address.map(|address| address.to_string()).into()),
            ("gateway", self.gateway.then_some(true).into()),
            ("request", (*method).into()),
            ("keys", (!listed.is_empty()).then_some(listed).into()),
            ("keys_omitted", (omitted > 0).then_some(omitted).into()),
            ("details", details.clone()),
            ("revision", self.revision.into()),
            ("result", self.status.code.name().into()),
            ("error", (self.status.code != Code::Ok).then_some(&*self.status.message).into()),
        ])
    }
}

impl KeyAccess {
    /// The deletion of `range` by the revocation of a lease.
    pub const fn revoked(range: KeyRange) -> Self {
        Self { op: "delete", kind: RequestKind::Lease, range, value: None, skipped: false }
    }

    fn to_json(&self, shows_value: bool) -> Value {
        let mut object = json!({ "op": self.op });
        insert_bytes(&mut object, "key", &self.range.key);
        if !self.range.is_point() {
            insert_bytes(&mut object, "range_end", &self.range.range_end);
        }
        if shows_value && let Some(value) = &self.value {
            insert_bytes(&mut object, "value", value);
        }
        if self.skipped {
            object["skipped"] = true.into();
        }
        object
    }
}

/// Stores UTF-8 as the field `name`, and any other bytes as `name_base64`.
pub fn insert_bytes(object: &mut Value, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => object[name] = text.into(),
        Err(_) => object[format!("{name}_base64")] = BASE64.encode(bytes).into(),
    }
}

/// The requests whose records did not fit in the queue.
#[derive(Clone, Copy, Default)]
pub(super) struct Gap {
    /// Requests that the log let run.
    pub(super) dropped: u64,
    /// Requests that `when-full: refuse` rejected.
    pub(super) refused: u64,
}

impl Gap {
    pub(super) const fn records(self) -> u64 {
        self.dropped + self.refused
    }

    /// The line that marks the gap.
    pub(super) fn to_line(self) -> Vec<u8> {
        json_line([
            ("time", timestamp(SystemTime::now()).into()),
            ("dropped", (self.dropped > 0).then_some(self.dropped).into()),
            ("refused", (self.refused > 0).then_some(self.refused).into()),
        ])
    }
}

/// A JSON object with the non-null fields in the given order. The first field must not be null.
fn json_line<const N: usize>(fields: [(&str, Value); N]) -> Vec<u8> {
    let mut line = Vec::with_capacity(256);
    for (name, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        line.extend_from_slice(if line.is_empty() { b"{\"" } else { b",\"" });
        line.extend_from_slice(name.as_bytes());
        line.extend_from_slice(b"\":");
        serde_json::to_writer(&mut line, value).expect("writing to memory cannot fail");
    }
    line.extend_from_slice(b"}\n");
    line
}
