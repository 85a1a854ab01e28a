//! Reads every object of an archive, and checks that the entries after each checkpoint lead to the next one.

use engine::ValueFolder;
use std::collections::BTreeSet;

use futures::{StreamExt, stream};

use super::replay::{OnRead, Progress, Replay};
use super::target::Target;
use crate::catalog::{Catalog, Timeline};
use crate::error::Error;
use crate::name::{Kind, Name};
use crate::owner::Owner;
use crate::store::Store;

/// The result of [`verify`].
#[derive(Debug)]
pub struct Report {
    /// The objects that were examined.
    pub catalog: Catalog,
    /// The damage that was found; empty if every point of every timeline can be restored.
    pub problems: BTreeSet<String>,
}

/// Damage, each with the object that it makes unusable.
#[derive(Default)]
struct Findings(Vec<(Name, Error)>);

impl Findings {
    /// Records damage, and passes on the errors that end the verification.
    fn check<T>(&mut self, name: Name, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Err(error @ (Error::Damaged(_) | Error::Missing(_))) => self.0.push((name, error)),
            result => return result.map(Some),
        }
        Ok(None)
    }
}

/// Verifies an archive, which may be in use. One state is in memory at a time.
///
/// # Errors
/// The archive is empty or unavailable, or a key is missing. Damage is not an error but part of the report.
pub async fn verify(store: &Store, progress: Progress<'_>) -> Result<Report, Error> {
    let catalog = store.catalog().await?;
    catalog.require_backup()?;
    Owner::of(store).await?;
    let mut unread: BTreeSet<Name> = catalog.names().collect();
    let (mut findings, mut done, total) = (Findings::default(), 0, catalog.bytes());
    let mut on_read = |name, bytes| {
        done += if unread.remove(&name) { bytes } else { 0 };
        progress(done, total);
    };
    for timeline in catalog.timelines() {
        replay_timeline(store, timeline, &mut findings, &mut on_read).await?;
    }
    let unread = Vec::from_iter(unread);
    let mut rest = stream::iter(unread.clone()).zip(store.read_all(unread));
    while let Some((name, payload)) = rest.next().await {
        done += findings.check(name, payload)?.map_or(0, |payload| payload.len() as u64);
        progress(done, total);
    }
    // Objects that have expired or were merged meanwhile are not damage.
    let later = store.catalog().await?;
    let remaining: BTreeSet<Name> = later.names().collect();
    findings.0.retain(|(name, _)| remaining.contains(name));
    let mut problems = &unusable(&catalog) & &unusable(&later);
    problems.extend(findings.0.iter().map(|(_, error)| error.to_string()));
    Ok(Report { catalog, problems })
}

async fn replay_timeline(
    store: &Store,
    timeline: &Timeline,
    findings: &mut Findings,
    on_read: OnRead<'_>,
) -> Result<(), Error> {
    let (checkpoints, head) = (timeline.checkpoints(), timeline.head().link);
    let mut replayed = None;
    for (index, checkpoint) in checkpoints.iter().enumerate() {
        let (name, expected) = (checkpoint.name(), replayed.take());
        let loaded =
            Replay::load(store, checkpoint, Target::Latest, ValueFolder::temporary(), on_read)
                .await;
        let Some(mut replay) = findings.check(name, loaded)? else { continue };
        if expected.is_some_and(|digest| digest != replay.state.digest()) {
            findings
                .0
                .push((name, Error::damaged(name, "the entries before it lead to another state")));
        }
        let next =
            checkpoints.get(index + 1).map(|next| next.end.link).filter(|next| *next <= head);
        let advanced = replay.advance(store, timeline, next.unwrap_or(head), on_read).await;
        replayed = findings.check(name, advanced)?.and(next).map(|_| replay.state.digest());
    }
    Ok(())
}

/// The damage that a listing alone shows.
fn unusable(catalog: &Catalog) -> BTreeSet<String> {
    let incomplete =
        catalog.incomplete_checkpoints().map(|name| format!("checkpoint {name} lacks a part"));
    let segments = catalog.names().filter(|name| matches!(name.kind, Kind::Segment { .. }));
    let orphans =
        segments.map(|name| name.end.timeline).filter(|id| catalog.timeline(*id).is_none());
    incomplete
        .chain(orphans.map(|id| format!("timeline {id} has no complete checkpoint")))
        .collect()
}
