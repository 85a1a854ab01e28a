//! Stores and reads the members' reports: objects named `keys.MEMBER.VERSION` beside the journal.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use journal::stored::KEY_REPORT;
use journal::{JournalError, Objects};

use super::report::{Peer, Report};
use super::store::{Membership, StorageError};

const MAX_REPORT_BYTES: usize = 1 << 20;

/// One member's access to the reports. Objects cannot be replaced, so a member writes a new version
/// and then deletes its older ones. Without objects, the member is alone.
pub(super) struct Exchange {
    objects: Option<Arc<dyn Objects>>,
    /// The newest known version and report of each member.
    known: BTreeMap<u64, Known>,
    /// The highest version that this member has listed or tried to write.
    version: u64,
}

struct Known {
    version: u64,
    report: Report,
}

/// The parsed name of a report. Names are ordered by member, then by version.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ReportName {
    member: u64,
    version: u64,
}

impl Exchange {
    pub(super) const fn new(objects: Option<Arc<dyn Objects>>) -> Self {
        Self { objects, known: BTreeMap::new(), version: 0 }
    }

    /// The other members with their reports. Takes one request if none has changed.
    pub(super) async fn read(
        &mut self,
        membership: &Membership,
    ) -> Result<Vec<Peer>, StorageError> {
        let refreshed = self.refresh(membership).await;
        refreshed.map_err(|error| {
            StorageError::new(format!("cannot read the members' key reports: {error}"))
        })?;

        let others = membership.started.iter().filter(|(id, _)| **id != membership.local);
        let report = |id| self.known.get(id).map(|known| known.report.clone());
        Ok(others.map(|(id, name)| Peer { name: name.clone(), report: report(id) }).collect())
    }

    /// Fetches the reports that have changed, and deletes those that nobody needs.
    async fn refresh(&mut self, membership: &Membership) -> Result<(), JournalError> {
        let Some(objects) = journal::if_shared(self.objects.as_ref()) else { return Ok(()) };
        let listed = objects.list().await?;
        let mut listed: Vec<_> = listed.iter().filter_map(|o| parse_name(&o.name)).collect();
        listed.sort_unstable();
        let newest: BTreeMap<u64, u64> =
            listed.iter().map(|name| (name.member, name.version)).collect();

        self.known.retain(|member, known| newest.get(member) == Some(&known.version));
        // After a restart, the next report must still be this member's newest.
        self.version = self.version.max(newest.get(&membership.local).copied().unwrap_or(0));

        for ReportName { member, version } in listed {
            let name = name(member, version);
            let outdated = version < newest[&member];

            // A retired member is not among the removed ones, so the leader deletes the report of
            // any member that it does not know. If that one has only just joined, it reports again.
            let is_listed = member == membership.local || membership.started.contains_key(&member);
            let is_gone =
                membership.removed.contains(&member) || (membership.is_leader && !is_listed);
            if is_gone || (outdated && member == membership.local) {
                objects.delete(&name).await?;
            } else if !outdated && !self.known.contains_key(&member) {
                let report = fetch(&*objects, &name).await?;
                self.known.extend(report.map(|report| (member, Known { version, report })));
            }
        }
        Ok(())
    }

    /// Stores this member's report, if it has changed.
    pub(super) async fn publish(
        &mut self,
        member: u64,
        report: &Report,
    ) -> Result<(), StorageError> {
        let Some(objects) = journal::if_shared(self.objects.as_ref()) else { return Ok(()) };
        if self.known.get(&member).is_some_and(|known| known.report == *report) {
            return Ok(());
        }

        // The version is used up even if the write fails, because the object may exist all the
        // same.
        self.version += 1;
        let body = stream::iter([Ok(Bytes::from(report.encode()))]).boxed();
        let stored = objects.put(&name(member, self.version), body).await;
        stored.map_err(|error| {
            StorageError::new(format!("cannot store this member's key report: {error}"))
        })?;
        self.known.insert(member, Known { version: self.version, report: report.clone() });
        Ok(())
    }
}

/// Returns `None` if the object is gone or is not a report.
async fn fetch(objects: &dyn Objects, name: &str) -> Result<Option<Report>, JournalError> {
    let Some(mut pieces) = objects.get(name).await? else { return Ok(None) };
    let mut bytes = Vec::new();
    while bytes.len() < MAX_REPORT_BYTES
        && let Some(piece) = pieces.try_next().await?
    {
        bytes.extend_from_slice(&piece);
    }
    Ok(Report::decode(&bytes))
}

fn name(member: u64, version: u64) -> String {
    format!("{KEY_REPORT}{member:016x}.{version}")
}

fn parse_name(name: &str) -> Option<ReportName> {
    let (member, version) = name.strip_prefix(KEY_REPORT)?.split_once('.')?;
    Some(ReportName {
        member: u64::from_str_radix(member, 16).ok()?,
        version: version.parse().ok()?,
    })
}
