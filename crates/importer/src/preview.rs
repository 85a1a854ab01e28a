//! What an import would bring, found without a write to either store.

use state::Revision;
use wire::etcdserverpb::{LeaseLeasesResponse, RangeRequest, RangeResponse};

use super::halt::Halt;
use super::keys::RANGE;
use super::source::{Source, SourceKind, Users};

/// The source of an import that could begin or go on.
#[derive(Debug)]
pub struct Preview {
    /// What the store would remember it by.
    pub source: String,
    /// Its present revision.
    pub revision: Revision,
    /// The number of its keys that are imported.
    pub keys: i64,
    /// The number of its leases; `None` for a kine or a prefix, which bring those of their keys.
    pub leases: Option<usize>,
    /// Whether it has authentication on; `None` if it does not tell, or its users stay behind.
    pub authentication: Option<bool>,
}

impl Preview {
    pub(super) fn of(source: Source<'_>) -> Result<Self, Halt> {
        let revision = source.revision()?;
        source.check_prefix(revision)?;
        source.check_span(revision)?;
        let request = RangeRequest { count_only: true, ..source.span.request(revision) };
        let keys = source.link.patient().call::<RangeResponse>(RANGE, &request)?.count;

        let mut leases = None;
        let mut authentication = None;
        if source.kind == SourceKind::Etcd {
            let listed: LeaseLeasesResponse =
                source.link.call("etcdserverpb.Lease/LeaseLeases", &())?;
            leases = Some(listed.leases.len());
            if let Users::At { is_enabled, .. } = source.users()? {
                authentication = Some(is_enabled);
            }
        }
        Ok(Self { source: source.name, revision, keys, leases, authentication })
    }
}
