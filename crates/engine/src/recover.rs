//! Recovery: loads the newest checkpoint, applies the entries after it and claims an epoch.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use encryption::Encryption;
use journal::file::{Disk, RealDisk};
use journal::remote::Mark;
use journal::{Journal, JournalError, Objects, Record, Slot};
use state::{Command, Entry, Epoch, Level, MemberId, Revision, State, Superseded};
use tokio::sync::oneshot;

use crate::append::append_and_apply;
use crate::checkpoint::{self, Repair, Written, base, repaired, salvaged};
use crate::clock::{Clock, timestamp};
use crate::damage::{Copies, spare};
use crate::entries::{check_origin, decode, read, tail};
use crate::error::{OpenError, REPLACE, without_remedy};
use crate::level::check_stored;
use crate::options::Options;
use crate::progress::ProgressLog;
use crate::spawner::Spawner;
use crate::values::{DAMAGED, ValueFolder};

/// Bytes of entries read at a time.
const READ_BYTES: usize = 8 << 20;
/// Entries replayed between two steps of compaction.
const MAINTAIN_EVERY: u64 = 256;

/// The result of a recovery.
pub struct Recovered {
    pub state: State,
    pub(crate) values: ValueFolder,
    pub(crate) checkpoint: Written,
    /// Journal bytes after the checkpoint.
    pub(crate) tail_bytes: u64,
}

/// Recovers a member that is to serve. Damaged files are replaced from a shared journal or from
/// `copies`.
///
/// Without a copy, a member whose keys are all known starts with damaged values. If the replay
/// needs one of them, a standalone member gets the [undecided](state::undecided) state before that
/// command.
pub(crate) async fn recover_member(
    journal: &dyn Journal,
    folder: Option<&Path>,
    objects: Option<&dyn Objects>,
    copies: Option<&Copies>,
    spawner: &dyn Spawner,
    options: &Options,
) -> Result<Recovered, OpenError> {
    let values = ValueFolder::of_member(folder, options.values, &options.encryption)
        .with_reserve(&options.reserve);
    let attempt = || recover(journal, folder, objects, options.level, &options.encryption, &values);
    copies.inspect(|copies| copies.clear_scratch());
    let last_repair = match folder.zip(objects) {
        Some((folder, objects)) => repaired::obey(folder, objects).await?,
        None => None,
    };
    if let Some(marker) = folder.map(|folder| folder.join(DAMAGED))
        && let Ok(damage) = std::fs::read_to_string(&marker)
        && folder.is_some_and(has_room_for_copy)
    {
        discard(journal, folder, objects, damage.trim_end()).await?;
    }

    let mut result = attempt().await;
    if let (Ok(found), Some(folder)) = (&result, folder)
        && state::undecided(&found.state).is_some()
        && spare::repair(folder, &options.encryption, &found.state.view()) > 0
    {
        drop(result);
        result = attempt().await;
    }

    let has_copy = objects.is_some() || options.archive.is_some();
    let damage = damage_of(&result, || has_copy && folder.is_some_and(has_room_for_copy));
    if let (Some(damage), Some(copies)) = (damage, copies) {
        // The memory may not hold two states.
        let error = result.err();
        let is_replaced = match objects {
            Some(_) => discard(journal, folder, objects, &damage).await?,
            None => match replace_checkpoint(copies, spawner, &damage).await {
                Ok(()) => true,
                Err(why) if error.is_some() && options.archive.is_some() => {
                    return Err(OpenError::Checkpoint(format!(
                        "{}; fetching a copy has failed too: {why}. End that error and start \
                         again, or {REPLACE}",
                        without_remedy(&damage)
                    )));
                }
                Err(_) => false,
            },
        };
        result = match error {
            Some(error) if !is_replaced => Err(error),
            _ => attempt().await,
        };
    }

    prepare_to_serve(result?, folder, objects, last_repair, options).await
}

/// Removes what the recovered state no longer needs, and protects its checkpoint.
async fn prepare_to_serve(
    mut recovered: Recovered,
    folder: Option<&Path>,
    objects: Option<&dyn Objects>,
    last_repair: Option<Revision>,
    options: &Options,
) -> Result<Recovered, OpenError> {
    if let Some(objects) = objects {
        OpenError::check_decided(&recovered.state)?;
        if checkpoint::has_used_base(objects, recovered.state.revision()).await? {
            // A checkpoint is due at once, so that later members need not load the timeline before.
            recovered.tail_bytes = u64::MAX;
        }
    }

    // A replay that has stopped at a damaged value may still have the entry of a timeline before
    // it.
    if let Some(folder) = folder
        && state::undecided(&recovered.state).is_none()
    {
        base::clear(folder);
        last_repair.inspect(|first| repaired::enter(folder, *first));
    }
    recovered.values.remove_orphans()?;
    recovered.values.resume_checks();
    if let Some(path) = folder.and_then(|folder| checkpoint::newest(folder).ok().flatten()) {
        checkpoint::protect(&path, &options.reserve);
    }
    Ok(recovered)
}

/// The damage for which a member should replace its files before it serves.
fn damage_of(
    result: &Result<Recovered, OpenError>,
    can_fetch: impl FnOnce() -> bool,
) -> Option<String> {
    let found = match result {
        Ok(found) => found,
        Err(OpenError::Checkpoint(damage)) => return Some(damage.clone()),
        Err(_) => return None,
    };
    if let Some(undecided) = state::undecided(&found.state) {
        return Some(undecided.to_string());
    }

    // A whole file of values is better replaced now than healed while clients ask for them.
    let broken = found.values.failed_reads().broken().into_values().next()?;
    can_fetch().then_some(broken)
}

/// True unless the disk is known to be too small for a second copy of the files in `folder`. A
/// member that can start with damaged values must not give up its files for a download that then
/// does not fit.
fn has_room_for_copy(folder: &Path) -> bool {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let bytes: u64 = entries.flat_map(|entry| entry.metadata()).map(|file| file.len()).sum();
    RealDisk.available(folder).is_none_or(|available| available >= bytes)
}

/// Replaces a standalone member's damaged files by a copy. After an error they are as they were.
async fn replace_checkpoint(
    copies: &Copies,
    spawner: &dyn Spawner,
    damage: &str,
) -> Result<(), OpenError> {
    let damage = without_remedy(damage);
    tracing::warn!(damage, "looking for a copy of the state because a local file is damaged");

    let (done, result) = oneshot::channel();
    let copies = copies.clone();
    // A failed spawn drops `done`.
    drop(spawner.run("heal", Box::new(move || drop(done.send(copies.replace_checkpoint())))));
    let result =
        result.await.unwrap_or_else(|_| Err(OpenError::Io("its thread has failed".into())));
    match &result {
        Ok(()) => tracing::info!("replaced the damaged files by a copy"),
        Err(error) => tracing::warn!(%error, "cannot fetch a copy of the state"),
    }
    result
}

/// Removes the member's damaged files if the cluster has everything that they hold. Returns true if
/// so.
async fn discard(
    journal: &dyn Journal,
    folder: Option<&Path>,
    objects: Option<&dyn Objects>,
    damage: &str,
) -> Result<bool, OpenError> {
    let (Some(folder), Some(objects)) = (folder, objects) else { return Ok(false) };
    compare(journal, Some(folder), newest_position(Some(folder))).await?;
    let discarded = checkpoint::discard_local(folder, journal, objects).await?;
    if discarded {
        tracing::warn!(
            damage = without_remedy(damage),
            "fetching the state again because a local file is damaged"
        );
    }
    Ok(discarded)
}

/// Rebuilds the state up to the end of the journal. `no_values` says where its value files go.
pub async fn recover(
    journal: &dyn Journal,
    folder: Option<&Path>,
    objects: Option<&dyn Objects>,
    own: Level,
    encryption: &Encryption,
    no_values: &ValueFolder,
) -> Result<Recovered, OpenError> {
    loop {
        let mut values = no_values.clone();
        let (state, checkpoint) = from_checkpoint(folder, encryption, &mut values, &mut |_, _| {})?;
        let begun = state.slot();
        check_stored(state.cluster().level(), own, format!("the checkpoint at slot {begun}"))?;
        if objects.is_some() {
            compare(journal, folder, begun).await?;
        }
        match replay_timeline(journal, state, values, checkpoint, own, &mut |_, _, _| {}).await {
            Ok(found)
                if let (Some(_), Some(folder)) = (state::superseded(&found.state), folder) =>
            {
                let superseded = Superseded::of(found.state).expect("the guard has checked it");
                base::install(superseded, folder, objects, encryption, no_values).await?;
            }
            // A newer checkpoint was written meanwhile, and the journal trimmed behind that.
            Err(OpenError::Journal(JournalError::Trimmed { .. }))
                if newest_position(folder) > begun => {}
            Err(OpenError::Journal(JournalError::Trimmed { .. }))
                if let (Some(objects), Some(folder)) = (objects, folder)
                    && checkpoint::fetch(objects, folder, begun, no_values.reserve()).await? => {}
            Err(OpenError::Journal(JournalError::Trimmed { first })) if objects.is_some() => {
                return Err(checkpoint::unreachable(first, begun));
            }
            Err(OpenError::Journal(JournalError::Trimmed { first })) => {
                return Err(OpenError::Checkpoint(format!(
                    "the journal begins at slot {first}, and the checkpoint that reaches it is \
                     missing from {}; {REPLACE}",
                    folder.unwrap_or(Path::new("the data directory")).display()
                )));
            }
            // Without a folder there is no room for a base.
            Ok(found) if state::superseded(&found.state).is_some() => {
                return Err(OpenError::Superseded(found.state.slot()));
            }
            done => return done,
        }
    }
}

/// Compares what this member has applied before with a journal that may have lost it.
async fn compare(
    journal: &dyn Journal,
    folder: Option<&Path>,
    checkpoint: Slot,
) -> Result<(), OpenError> {
    let applied = folder.and_then(checkpoint::read_applied);
    let checkpoint = Mark { slot: checkpoint, nonce: None };
    let mut marks: Vec<_> = applied.into_iter().chain([checkpoint]).collect();
    marks.sort_by_key(|mark| mark.slot);
    for Mark { slot, nonce } in marks.into_iter().filter(|mark| mark.slot > Slot(0)) {
        journal.remember(slot, nonce);
        tail(journal).await?;
    }
    Ok(())
}

fn newest_position(folder: Option<&Path>) -> Slot {
    let newest = folder.and_then(|folder| checkpoint::newest(folder).ok().flatten());
    newest.and_then(|path| checkpoint::position_of(&path)).unwrap_or_default()
}

/// Applies all entries after a checkpoint. `applied` is called with each and the state after it.
/// Ends early at a command that is [undecided](state::undecided). Fails at the entry of a timeline
/// with a base.
pub async fn replay(
    journal: &dyn Journal,
    state: State,
    values: ValueFolder,
    checkpoint: Written,
    own: Level,
    applied: &mut impl FnMut(&Record, &Entry, &State),
) -> Result<Recovered, OpenError> {
    let found = replay_timeline(journal, state, values, checkpoint, own, applied).await?;
    match state::superseded(&found.state) {
        Some(_) => Err(OpenError::Superseded(found.state.slot())),
        None => Ok(found),
    }
}

/// As [`replay`], but the result may be [superseded](state::superseded).
async fn replay_timeline(
    journal: &dyn Journal,
    mut state: State,
    mut values: ValueFolder,
    checkpoint: Written,
    own: Level,
    applied: &mut impl FnMut(&Record, &Entry, &State),
) -> Result<Recovered, OpenError> {
    let started = Instant::now();
    let tail = tail(journal).await?;
    let mut tail_bytes = 0;
    let mut next = state.slot().next();
    if tail < next {
        return Err(OpenError::Entry(format!(
            "the checkpoint stands at slot {}, but the journal ends before slot {tail}: the journal's \
             files are not those that belong to this checkpoint",
            state.slot()
        )));
    }
    let mut progress = ProgressLog::new("replaying the journal", tail.0 - next.0);
    while next < tail {
        for record in read(journal, next, READ_BYTES).await? {
            let entry = decode(record.slot, &record.body, own)?;
            check_origin(&state, &entry)?;
            tail_bytes += record.body.len() as u64;
            state.apply(record.slot, &entry);
            if state::undecided(&state).is_some() || state::superseded(&state).is_some() {
                return Ok(Recovered { state, values, checkpoint, tail_bytes });
            }
            applied(&record, &entry, &state);
            values.make_room((&mut state).into())?;
            next = record.slot.next();
            if next.0.is_multiple_of(MAINTAIN_EVERY) {
                state.maintain(usize::MAX);
            }
        }
        progress.update(tail.0.saturating_sub(next.0));
    }
    while state.maintain(usize::MAX) {}
    tracing::info!(
        checkpoint = %checkpoint.slot,
        position = %state.slot(),
        revision = %state.revision(),
        took = ?started.elapsed(),
        "recovered"
    );
    Ok(Recovered { state, values, checkpoint, tail_bytes })
}

/// The state of the newest checkpoint, and what is known of its file. `loaded` receives the bytes
/// done and the total.
pub fn from_checkpoint(
    folder: Option<&Path>,
    encryption: &Encryption,
    values: &mut ValueFolder,
    loaded: &mut dyn FnMut(u64, u64),
) -> Result<(State, Written), OpenError> {
    let Some(folder) = folder else { return Ok((State::new(), Written::default())) };
    salvaged::check_none_waits(folder)?;
    let failed = |error| OpenError::Io(format!("cannot list {}: {error}", folder.display()));
    let Some(path) = checkpoint::newest(folder).map_err(failed)? else {
        return Ok((State::new(), Written::default()));
    };
    let file = path.metadata().map_err(failed)?;
    let at = file.modified().ok().map(timestamp);
    let mut progress = ProgressLog::new("loading the checkpoint", file.len());
    let loaded = checkpoint::load(&path, encryption, values, &mut |done| {
        progress.update(file.len().saturating_sub(done));
        loaded(done, file.len());
    })?;
    if let Some(Repair { damage, pages }) = loaded.repair {
        tracing::warn!(damage, "mended the checkpoint from its parity");
        if let Err(error) = pages.write_to(&path) {
            tracing::warn!(%error, "cannot write the mended pages of the checkpoint back");
        }
    }

    let state = loaded.state;
    let full_due_in = loaded.manifest.map(|manifest| manifest.full_due_in);
    let written =
        Written { slot: state.slot(), bytes: file.len(), full_due_in, at, ..Written::default() };
    Ok((state, written))
}

/// Appends claims for the next epoch until one is granted.
pub(crate) async fn claim(
    state: &mut State,
    journal: &Arc<dyn Journal>,
    clock: &dyn Clock,
    member: MemberId,
    own: Level,
) -> Result<(), OpenError> {
    // A learner's claim is never granted: it follows the voter that claims instead.
    while state.cluster().may_lead(member) {
        let claim = Command::Claim { epoch: Epoch(state.epoch().0 + 1), member };
        if append_and_apply(state, journal, clock, vec![claim], own).await?.is_some() {
            break;
        }
    }
    Ok(())
}
