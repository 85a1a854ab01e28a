//! The store that is imported: what it is, and the questions that it is asked.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use state::{ImportedRecord, ImportedVersion, LeaseId, MAX_LEASE_TTL, ModRevision, Revision};
use wire::etcdserverpb::{self as pb, RangeRequest, RangeResponse};
use wire::mvccpb::KeyValue;

use super::driver::Link;
use super::halt::Halt;
use super::keys::{RANGE, Span};

pub(super) const STATUS: &str = "etcdserverpb.Maintenance/Status";
/// The name of any kine, which has no id.
pub(super) const KINE: &str = "kine";
const CONCURRENT_LEASE_CALLS: usize = 64;
/// Besides the keys of its clients, kine has two of its own for compaction.
const KINE_OWN_KEYS: i64 = 2;

/// What kind of store the source is, which decides how it is copied, fenced and compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SourceKind {
    /// A whole etcd, which has snapshots, hashes and alarms.
    Etcd,
    /// One prefix of an etcd that others go on using.
    Tenant,
    /// It has only lists and watches. It counts no versions, and a key's lease is its time to live.
    Kine,
}

/// A connection to the source.
pub(super) struct Source<'a> {
    pub(super) link: Link<'a>,
    pub(super) kind: SourceKind,
    pub(super) span: Span,
    pub(super) cluster_id: u64,
    /// What the store remembers it by.
    pub(super) name: String,
}

/// What can be learnt about users and roles without a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Users {
    /// Every change of them changes this.
    At { is_enabled: bool, revision: u64 },
    /// etcd 3.4 tells only whether there are any.
    Unnumbered { exist: bool },
}

impl<'a> Source<'a> {
    pub(super) fn identify(link: Link<'a>, prefix: Option<&str>) -> Result<Self, Halt> {
        let members: pb::MemberListResponse =
            link.call("etcdserverpb.Cluster/MemberList", &pb::MemberListRequest::default())?;
        let cluster_id = members.header.unwrap_or_default().cluster_id;

        // Kubernetes and k3s begin every key with a slash, and older kines list nothing else.
        let (kind, span, name) = match (cluster_id, prefix) {
            (0, None) => (SourceKind::Kine, Span::of_prefix("/"), KINE.to_owned()),
            (0, Some(_)) => {
                return Err(Halt::Refused("a kine is imported whole: remove --prefix".to_owned()));
            }
            (id, None) => (SourceKind::Etcd, Span::ALL, format!("etcd cluster {id:x}")),
            (id, Some(prefix)) => {
                let name = format!("prefix {prefix:?} of etcd cluster {id:x}");
                (SourceKind::Tenant, Span::of_prefix(prefix), name)
            }
        };
        Ok(Self { link, kind, span, cluster_id, name })
    }

    /// The newest revision, by a linearizable read.
    pub(super) fn revision(&self) -> Result<Revision, Halt> {
        self.read_at(Revision(0))
    }

    fn read_at(&self, revision: Revision) -> Result<Revision, Halt> {
        let key = self.span.key.clone();
        let request = RangeRequest { key, revision: revision.0, ..RangeRequest::default() };
        let response: RangeResponse = self.link.call(RANGE, &request)?;
        Ok(Revision(response.header.unwrap_or_default().revision))
    }

    /// The revision of the source's compaction, if that is after `known`; at most `limit`.
    ///
    /// A watch does not tell of compactions, and HashKV reads the whole store. So this searches for
    /// the oldest revision that can be read.
    pub(super) fn compaction_after(
        &self,
        known: Revision,
        limit: Revision,
    ) -> Result<Option<Revision>, Halt> {
        let is_compacted = |revision| match self.read_at(Revision(revision)) {
            Ok(_) => Ok(false),
            Err(Halt::Behind) => Ok(true),
            Err(other) => Err(other),
        };

        let mut compacted = known.0.max(1);
        let mut readable = limit.0;
        if compacted >= readable || !is_compacted(compacted)? {
            return Ok(None);
        }
        while readable - compacted > 1 {
            let middle = compacted.midpoint(readable);
            if is_compacted(middle)? {
                compacted = middle;
            } else {
                readable = middle;
            }
        }
        Ok(Some(Revision(readable)))
    }

    pub(super) fn users(&self) -> Result<Users, Halt> {
        let status: Option<pb::AuthStatusResponse> =
            self.link.call_if_known("etcdserverpb.Auth/AuthStatus", &())?;
        if let Some(status) = status {
            return Ok(Users::At {
                is_enabled: status.enabled,
                revision: status.auth_revision.max(1),
            });
        }

        let users: pb::AuthUserListResponse = self.link.call("etcdserverpb.Auth/UserList", &())?;
        let roles: pb::AuthRoleListResponse = self.link.call("etcdserverpb.Auth/RoleList", &())?;
        Ok(Users::Unnumbered { exist: !users.users.is_empty() || !roles.roles.is_empty() })
    }

    /// All leases of an etcd. The time to live is asked for only if `known` lacks it.
    pub(super) fn all_leases(
        &self,
        known: &BTreeMap<LeaseId, i64>,
    ) -> Result<BTreeMap<LeaseId, i64>, Halt> {
        let listed: pb::LeaseLeasesResponse =
            self.link.call("etcdserverpb.Lease/LeaseLeases", &())?;
        let ids = || listed.leases.iter().map(|lease| LeaseId(lease.id));

        let mut leases = self.granted_times(ids().filter(|id| !known.contains_key(id)))?;
        leases.extend(ids().filter_map(|id| Some((id, *known.get(&id)?))));
        Ok(leases)
    }

    /// The time to live of each lease. One that has just ended gets a second.
    pub(super) fn granted_times(
        &self,
        ids: impl Iterator<Item = LeaseId>,
    ) -> Result<BTreeMap<LeaseId, i64>, Halt> {
        if self.kind == SourceKind::Kine {
            return Ok(ids.map(|id| (id, id.0.clamp(1, MAX_LEASE_TTL))).collect());
        }

        let ask = |id: LeaseId| async move {
            let request = pb::LeaseTimeToLiveRequest { id: id.0, keys: false };
            let method = "etcdserverpb.Lease/LeaseTimeToLive";
            let lease: pb::LeaseTimeToLiveResponse = self.link.try_call(method, &request).await?;
            Ok((id, lease.granted_ttl.max(1)))
        };
        let asked = stream::iter(ids).map(ask).buffer_unordered(CONCURRENT_LEASE_CALLS);
        self.link.driver.wait(asked.try_collect())?.map_err(|failure| self.link.failed(&failure))
    }

    /// Refuses a prefix without keys, which is mistyped. Its tenant would get an empty store.
    pub(super) fn check_prefix(&self, revision: Revision) -> Result<(), Halt> {
        if self.kind != SourceKind::Tenant {
            return Ok(());
        }
        let request = RangeRequest { count_only: true, ..self.span.request(revision) };
        if self.link.patient().call::<RangeResponse>(RANGE, &request)?.count > 0 {
            return Ok(());
        }
        Err(Halt::Refused(
            "no key of the source begins with --prefix: compare it with the tenant's \
             --etcd-prefix. A tenant without keys needs no import"
                .to_owned(),
        ))
    }

    /// Refuses a kine with keys that the import would leave out.
    pub(super) fn check_span(&self, revision: Revision) -> Result<(), Halt> {
        if self.kind != SourceKind::Kine {
            return Ok(());
        }
        let count = |span: &Span| {
            let request = RangeRequest { count_only: true, ..span.request(revision) };
            self.link.patient().call::<RangeResponse>(RANGE, &request).map(|it| it.count)
        };

        // An older kine cannot count all keys.
        let others = count(&Span::ALL).unwrap_or(0) - count(&self.span)? - KINE_OWN_KEYS;
        if others > 0 {
            return Err(Halt::Refused(format!(
                "the kine has keys that do not begin with \"/\", at least {others}, which neither \
                 Kubernetes nor k3s writes, and which cannot be imported: delete them first"
            )));
        }
        Ok(())
    }
}

/// The record of a put, which is change `sub` of its revision.
pub(super) fn record_of_put(kv: KeyValue, sub: u32) -> ImportedRecord {
    // In an event of kine, a key may have no create revision.
    let create_revision = if kv.create_revision > 0 { kv.create_revision } else { kv.mod_revision };
    ImportedRecord {
        at: ModRevision { main: Revision(kv.mod_revision), sub },
        key: kv.key,
        version: Some(ImportedVersion {
            value: kv.value,
            create_revision: Revision(create_revision),
            number: kv.version,
            lease: LeaseId(kv.lease),
        }),
    }
}
