//! Reads every object of an archive, and checks that the entries after each checkpoint lead to the
//! next one.

use std::collections::{BTreeMap, BTreeSet};

use boxed::boxed;
use futures::{StreamExt, stream};
use storage::values::ValueFolder;

use super::replay::{Goal, OnRead, Progress, Replay};
use crate::catalog::{Catalog, Checkpoint, Timeline};
use crate::contents::Contents;
use crate::error::Error;
use crate::name::{Content, Name};
use crate::owner::Owner;
use crate::store::{Store, Wanted};

/// The result of [`verify`].
#[derive(Debug)]
pub struct Report {
    /// The objects that were examined.
    pub catalog: Catalog,
    /// The objects that are there but damaged. The operator should move them away.
    pub damaged: BTreeSet<String>,
    /// Why the latest state cannot be restored, if so. A leader mends that with a checkpoint.
    pub lacking: Option<String>,
    /// The past that cannot be restored because objects are missing. Nothing brings it back, and it
    /// expires in time. So does damage that no restore meets, which is listed here too.
    pub holes: BTreeSet<String>,
    /// The revisions at the end of a timeline that the store had, and no entries lead to. An upload
    /// that is under way looks the same as one that is lost.
    pub outstanding: BTreeSet<String>,
}

/// The objects that were found to be unusable.
#[derive(Default)]
struct Damage(Vec<Unusable>);

/// An object that cannot be used, because it or one that follows it is damaged or missing.
struct Unusable {
    name: Name,
    error: Error,
}

impl Damage {
    /// Records damage, and passes on the errors that end the verification.
    fn check<T>(&mut self, name: Name, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Err(error @ (Error::Damaged(_) | Error::Missing(_))) => {
                self.0.push(Unusable { name, error })
            }
            result => return result.map(Some),
        }
        Ok(None)
    }
}

/// Verifies an archive, which may be in use. One state is in memory at a time.
///
/// # Errors
/// The archive is empty or unavailable, or a key is missing. Damage is not an error but part of the
/// report.
#[boxed(local)]
pub async fn verify(store: &Store, progress: Progress<'_>) -> Result<Report, Error> {
    let catalog = store.catalog().await?;
    catalog.require_backup()?;
    Owner::of(store).await?;

    let mut unread: BTreeSet<Name> = catalog.names().collect();
    let mut damage = Damage::default();
    let total = catalog.bytes();
    let mut done = 0;
    let mut on_read = |name| {
        done += if unread.remove(&name) { catalog.size(&name) } else { 0 };
        progress(done, total);
    };
    for timeline in catalog.timelines() {
        replay_timeline(store, timeline, &mut damage, &mut on_read).await?;
    }

    // A segment at which a replay has stopped is reported already, with the last good revision.
    for Unusable { name, .. } in &damage.0 {
        if matches!(name.content, Content::Segment { .. }) {
            unread.remove(name);
        }
    }

    // What no replay has touched, such as overlapping segments, is still checked on its own.
    let unread = Vec::from_iter(unread);
    let wanted = unread.iter().map(|&name| Wanted { name, bytes: catalog.size(&name) }).collect();
    let mut rest = stream::iter(unread).zip(store.read_all(wanted));
    let mut harmless = Vec::new();
    while let Some((name, payload)) = rest.next().await {
        // An operator who moved this empty object away would lose a sound checkpoint.
        if let (Content::Checkpoint { .. }, Err(Error::Damaged(why))) = (name.content, &payload) {
            harmless.push(format!("{why}; leave it in place, because only its name counts"));
            continue;
        }
        done += damage.check(name, payload)?.map_or(0, |_| catalog.size(&name));
        progress(done, total);
    }

    // Objects that have expired or were merged meanwhile are not damage.
    let later = store.catalog().await?;
    damage.0.retain(|object| later.has(&object.name));

    // A listing is not atomic, so only what both of them lack is really missing.
    let lacking = lacking(&catalog).and(lacking(&later));
    let lacking = lacking.or_else(|| cut_off(&catalog, &damage).and(cut_off(&later, &damage)));

    // A pack that a checkpoint shares with earlier ones is missing like any other part.
    let lacks_pack = |object: &Unusable| {
        matches!(
            (object.name.content, &object.error),
            (Content::Checkpoint { .. }, Error::Missing(_))
        )
    };
    let (incomplete, damaged): (Vec<_>, Vec<_>) = damage.0.into_iter().partition(lacks_pack);
    let damaged = damaged.iter().map(|object| object.error.to_string()).collect();
    let mut holes = &holes(&catalog) & &holes(&later);
    holes.extend(incomplete.iter().map(|object| lacks_a_part(object.name)));
    holes.extend(harmless);
    holes.retain(|hole| Some(hole) != lacking.as_ref());
    let outstanding = &outstanding(&catalog) & &outstanding(&later);
    Ok(Report { catalog, damaged, lacking, holes, outstanding })
}

/// Replays from each checkpoint to the next, and compares the result with that one.
async fn replay_timeline(
    store: &Store,
    timeline: &Timeline,
    damage: &mut Damage,
    on_read: OnRead<'_>,
) -> Result<(), Error> {
    let checkpoints = timeline.checkpoints();
    let head = timeline.head().link;
    // The digest that the replay from the previous checkpoint has arrived at.
    let mut replayed = None;

    for (index, checkpoint) in checkpoints.iter().enumerate() {
        let name = checkpoint.name();
        let expected = replayed.take();
        let loading = async {
            let contents = Contents::read(store, checkpoint).await?;
            let values = ValueFolder::temporary();
            Replay::load(store, checkpoint, contents, Goal::Last, values, on_read).await
        };
        let Some(mut replay) = damage.check(name, loading.await)? else { continue };
        if expected.is_some_and(|digest| digest != replay.state.digest()) {
            let error = Error::damaged(name, "the entries before it lead to another state");
            damage.0.push(Unusable { name, error });
        }

        let next =
            checkpoints.get(index + 1).map(|next| next.end.link).filter(|next| *next <= head);
        let last = next.unwrap_or(head);
        // The listing shows a gap, which is reported from there. The segments around it are still
        // checked one by one.
        if !timeline.has_chain(checkpoint.end.link.slot, last) {
            continue;
        }
        let advanced = replay.advance(store, timeline, last, on_read).await;
        let unusable = replay.damaged_segment.unwrap_or(name);
        replayed = damage.check(unusable, advanced)?.and(next).map(|_| replay.state.digest());
    }
    Ok(())
}

/// The reason, visible in the listing, for which the end of the newest timeline cannot be restored.
fn lacking(catalog: &Catalog) -> Option<String> {
    let id = catalog.last_id();
    let Some(timeline) = catalog.timeline(id) else {
        return Some(format!("timeline {id} has no complete checkpoint"));
    };
    let chain = timeline.chain(timeline.newest_checkpoint().end.link.slot, timeline.head().link);
    chain.and(catalog.check_end(timeline)).err().map(|gap| gap.to_string())
}

/// Says so if `damage` is on every way from a checkpoint to the end of the newest timeline.
fn cut_off(catalog: &Catalog, damage: &Damage) -> Option<String> {
    let timeline = catalog.timeline(catalog.last_id())?;
    let unusable: BTreeSet<Name> = damage.0.iter().map(|object| object.name).collect();
    let is_usable = |name| !unusable.contains(&name);
    let leads_to_end = |checkpoint: &Checkpoint| {
        let steps = timeline.chain(checkpoint.end.link.slot, timeline.end().link);
        steps.is_ok_and(|steps| steps.iter().all(|step| is_usable(step.segment.name())))
    };

    // An older checkpoint needs all the segments that a newer one needs.
    let newest = timeline.checkpoints().iter().rfind(|checkpoint| is_usable(checkpoint.name()));
    let is_cut_off = !newest.is_some_and(leads_to_end);
    is_cut_off
        .then(|| format!("no intact checkpoint leads to the end of timeline {}", timeline.id()))
}

/// Describes each timeline that has a checkpoint, finished or not, beyond its last entry, and one
/// that has only been begun.
fn outstanding(catalog: &Catalog) -> BTreeSet<String> {
    let mut highest = BTreeMap::new();
    for Name { end, .. } in catalog.names() {
        let revision = highest.entry(end.timeline).or_insert(end.revision);
        *revision = end.revision.max(*revision);
    }

    let describe = |timeline: &Timeline| {
        let id = timeline.id();
        let head = timeline.head().revision;
        let reached = highest.get(&id).copied().filter(|reached| *reached > head)?;
        let end = timeline.end().revision;
        Some(if reached > end {
            format!(
                "a restore of timeline {id} would end at revision {end}, but an unfinished \
                 checkpoint shows that the store had reached {reached}"
            )
        } else {
            format!(
                "timeline {id} has a checkpoint of its latest state, at revision {end}, but the \
                 entries before that end at revision {head}"
            )
        })
    };
    let mut found: BTreeSet<String> = catalog.timelines().filter_map(describe).collect();

    if let Some(last) = catalog.timelines().next_back()
        && let Some(begun) = catalog.unfinished_successor(last)
    {
        found.insert(format!(
            "a restore would give the state before timeline {begun}, which the store had begun, as \
             after a rollback, and whose first checkpoint is not in the archive"
        ));
    }
    found
}

fn lacks_a_part(checkpoint: Name) -> String {
    format!("checkpoint {checkpoint} lacks a part")
}

/// All that the listing shows to be missing.
fn holes(catalog: &Catalog) -> BTreeSet<String> {
    let mut gaps = Vec::new();
    for timeline in catalog.timelines() {
        let head = timeline.head().link;
        let starts: Vec<_> = timeline.checkpoints().iter().map(|it| it.end.link).collect();
        let ends = starts.iter().skip(1).chain([&head]).map(|end| head.min(*end));
        let chains = starts.iter().zip(ends).map(|(start, end)| timeline.chain(start.slot, end));
        gaps.extend(chains.filter_map(Result::err).map(|gap| gap.to_string()));
    }

    let incomplete = catalog.incomplete_checkpoints().map(lacks_a_part);
    let segments = catalog.names().filter(|name| matches!(name.content, Content::Segment { .. }));
    let orphans =
        segments.map(|name| name.end.timeline).filter(|id| catalog.timeline(*id).is_none());
    incomplete
        .chain(orphans.map(|id| format!("timeline {id} has no complete checkpoint")))
        .chain(gaps)
        .collect()
}
