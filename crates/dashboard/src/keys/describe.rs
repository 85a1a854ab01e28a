//! Describes one change for the page: which object, when, and by whom.
//!
//! What stands in the value, such as its field managers, is shown to whoever may read the key. The
//! names and addresses of clients are not in it, and etcd's API gives them to nobody, so they need
//! the root role, as the list of clients does.

use std::net::IpAddr;

use engine::provenance::{Provenance, Source};
use serde::Serialize;
use state::{Cluster, Identity, KvRef, Revision, Timestamp, View};

use super::MAX_VALUE_BYTES;
use super::kubernetes::{Content, Object, Unnamed, managers};
use crate::call::encode_key;

/// The bytes of values after which a call ends its page.
const READ_BUDGET: usize = 8 << 20;
/// A small value counts as this much, so that the budget limits their number too.
const MIN_READ: usize = 2 << 10;
/// The longest name in Kubernetes. A value or a certificate may hold anything.
const MAX_NAME_CHARS: usize = 253;
/// The managers that are named for one change.
const MAX_MANAGERS: usize = 4;

/// Who will read the descriptions.
pub(super) enum Audience {
    /// May learn who the clients are. The cluster has the names of the members.
    Root(Cluster),
    User,
}

/// One version of a key, or its deletion.
#[derive(Clone, Serialize)]
pub(super) struct Change {
    key: String,
    revision: i64,
    /// The revision that created the key.
    created: i64,
    version: i64,
    /// The size of the value.
    bytes: usize,
    deleted: bool,
    /// In hexadecimal.
    lease: Option<String>,
    /// In milliseconds since 1970; null if the member does not know.
    at: Option<u64>,
    object: Option<ObjectName>,
    pub(super) author: Author,
}

#[derive(Clone, Serialize)]
struct ObjectName {
    kind: String,
    namespace: String,
    name: String,
}

/// Who has made a change. What is not known, or not for this audience, is absent.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct Author {
    /// The field managers. It is empty if the value is not of Kubernetes.
    #[serde(skip_serializing_if = "Option::is_none")]
    managers: Option<Vec<String>>,
    /// In place of `managers`: why none can be named.
    #[serde(skip_serializing_if = "Option::is_none")]
    unnamed: Option<&'static str>,
    /// `expired`, `revoked` or `ended`, if the end of a lease has deleted the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<&'static str>,
    /// The etcd user.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    /// Known only to the member that has received the request.
    #[serde(flatten)]
    client: Option<Client>,
    /// In place of `client`: the member that has forwarded the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Serialize)]
struct Client {
    address: String,
    /// The common name; null without a certificate.
    certificate: Option<String>,
}

impl Change {
    /// The names of its author and its kind, which a filter searches.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        let Author { managers, lease, user, client, .. } = &self.author;
        let others = [
            user.as_deref(),
            client.as_ref().and_then(|client| client.certificate.as_deref()),
            client.as_ref().map(|client| client.address.as_str()),
            *lease,
            self.object.as_ref().map(|object| object.kind.as_str()),
        ];
        managers.iter().flatten().map(String::as_str).chain(others.into_iter().flatten())
    }
}

/// Describes the changes of one call, and counts the values that it reads for that.
pub(super) struct Describer<'a> {
    pub(super) view: &'a View,
    pub(super) provenance: &'a Provenance,
    audience: &'a Audience,
    read_bytes: usize,
}

impl<'a> Describer<'a> {
    pub(super) const fn new(
        view: &'a View,
        provenance: &'a Provenance,
        audience: &'a Audience,
    ) -> Self {
        Self { view, provenance, audience, read_bytes: 0 }
    }

    /// True once the call should leave further changes to the next one.
    pub(super) const fn is_spent(&self) -> bool {
        self.read_bytes >= READ_BUDGET
    }

    pub(super) fn describe(&mut self, change: &KvRef<'_>) -> Change {
        let at = self.provenance.time(change.mod_revision);
        let content = self.content(change).unwrap_or(Content::Other);
        let mut author = self.sender(change.mod_revision);
        match self.managers(change, &content, at) {
            Ok(names) => author.managers = Some(names),
            Err(why) => author.unnamed = Some(unnamed_text(why)),
        }

        Change {
            key: encode_key(change.key),
            revision: change.mod_revision.0,
            created: change.create_revision.0,
            version: change.version,
            bytes: change.value.len(),
            deleted: change.tombstone,
            lease: (change.lease.0 != 0).then(|| format!("{:x}", change.lease.0)),
            at: at.map(|at| at.0),
            object: object_name(change.key, &content),
            author,
        }
    }

    /// The value that a change wrote or deleted. `None` if that is compacted.
    pub(super) fn content(&mut self, change: &KvRef<'_>) -> Option<Content> {
        self.read_bytes += MIN_READ;
        let version = if change.tombstone { self.view.previous_of(change)? } else { *change };
        if version.value.len() > MAX_VALUE_BYTES {
            return Some(Content::Other);
        }
        self.read_bytes += version.value.len().saturating_sub(MIN_READ);

        // A damaged value must not hide the other changes. Opening it shows the error.
        Some(version.value.try_read().map_or(Content::Other, |value| Content::of(&value)))
    }

    /// Empty if the value is not of Kubernetes.
    fn managers(
        &mut self,
        change: &KvRef<'_>,
        content: &Content,
        at: Option<Timestamp>,
    ) -> Result<Vec<String>, Unnamed> {
        let after = match content {
            Content::Other => return Ok(Vec::new()),
            _ if change.tombstone => return Err(Unnamed::Deletion),
            Content::Encrypted => return Err(Unnamed::Encrypted),
            Content::Object(object) => object,
        };
        let before = if change.is_create() { None } else { Some(self.object_before(change)?) };
        let names = managers(before.as_ref(), after, at)?;
        Ok(names.into_iter().take(MAX_MANAGERS).map(shorten).collect())
    }

    fn object_before(&mut self, change: &KvRef<'_>) -> Result<Object, Unnamed> {
        let view = self.view;
        match view.previous_of(change).and_then(|previous| self.content(&previous)) {
            Some(Content::Object(object)) => Ok(object),
            Some(Content::Encrypted) => Err(Unnamed::Encrypted),
            Some(Content::Other) => Err(Unnamed::Unrecorded),
            None => Err(Unnamed::Compacted),
        }
    }

    /// The part of an `Author` that the store itself has seen.
    fn sender(&self, revision: Revision) -> Author {
        let sender = self.provenance.sender(revision).unwrap_or_default();
        let source = self.provenance.source(revision);
        let mut author = Author::default();

        if sender.ended_lease.is_some() {
            author.lease = Some(match (&sender.identity, &source) {
                (Some(Identity::Server), _) | (_, Some(Source::Expiry)) => "expired",
                (Some(_), _) | (_, Some(_)) => "revoked",
                (None, None) if sender.forwarded_by.is_some() => "revoked",
                (None, None) => "ended",
            });
        }

        let Audience::Root(cluster) = self.audience else { return author };
        if let Some(user) = sender.identity.as_ref().and_then(Identity::name) {
            author.user = Some(shorten(user));
        }
        if let Some(Source::Client { address, certificate }) = source {
            let text = |address: IpAddr| address.to_canonical().to_string();
            author.client = Some(Client {
                address: address.map_or_else(|| "unix socket".to_owned(), text),
                certificate: certificate.as_deref().map(shorten),
            });
        } else if let Some(id) = sender.forwarded_by {
            let name = cluster.members().get(&id).map(|member| member.name.clone());
            author.member = Some(name.unwrap_or_else(|| format!("{:x}", id.0)));
        }
        author
    }
}

const fn unnamed_text(why: Unnamed) -> &'static str {
    match why {
        Unnamed::Deletion => "deletion",
        Unnamed::Encrypted => "encrypted",
        Unnamed::Compacted => "compacted",
        Unnamed::ScaledToZero => "scaled",
        Unnamed::Unrecorded => "unrecorded",
    }
}

/// Kind, namespace and name; `None` if the value is no object of the Kubernetes API.
fn object_name(key: &[u8], content: &Content) -> Option<ObjectName> {
    let name = |kind: &str, namespace: &str, name: &str| {
        let [kind, namespace, name] = [kind, namespace, name].map(shorten);
        Some(ObjectName { kind, namespace, name })
    };
    match content {
        Content::Object(object) if !object.name.is_empty() => {
            name(&object.kind, &object.namespace, &object.name)
        }
        // The keys of the kinds that are usually encrypted say as much.
        Content::Encrypted => match String::from_utf8_lossy(key).split('/').collect::<Vec<_>>()[..]
        {
            ["", _, "secrets", namespace, secret] => name("Secret", namespace, secret),
            ["", _, "configmaps", namespace, map] => name("ConfigMap", namespace, map),
            _ => None,
        },
        _ => None,
    }
}

fn shorten(name: &str) -> String {
    name.chars().take(MAX_NAME_CHARS).collect()
}
