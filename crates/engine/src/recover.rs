//! Recovery: loads the newest checkpoint, applies the entries after it and claims an epoch.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use encryption::Encryption;
use journal::remote::Mark;
use journal::{Journal, JournalError, Objects, Record, Slot};
use state::{Command, Entry, Epoch, Level, MemberId, Position, State};
use tokio::sync::oneshot;

use crate::append::append_and_apply;
use crate::checkpoint::{self, Written};
use crate::clock::{Clock, timestamp};
use crate::damage::{Copies, spare};
use crate::entries::{decode, read, tail};
use crate::error::OpenError;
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
pub(crate) struct Recovered {
    pub(crate) state: State,
    pub(crate) values: ValueFolder,
    pub(crate) checkpoint: Written,
    /// Journal bytes after the checkpoint.
    pub(crate) tail_bytes: u64,
}

/// Recovers a member that is to serve. Damaged files are replaced from a shared journal or from `copies`.
///
/// If the replay needs a damaged value of which there is no copy, a standalone member gets the
/// [undecided](state::undecided) state before that command.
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
    if let Some(marker) = folder.map(|folder| folder.join(DAMAGED))
        && let Ok(damage) = std::fs::read_to_string(&marker)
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

    let damage = match &result {
        Ok(found) => state::undecided(&found.state).map(ToString::to_string),
        Err(OpenError::Checkpoint(damage)) => Some(damage.clone()),
        Err(_) => None,
    };
    if let Some(damage) = damage {
        if objects.is_some() {
            drop(result);
            if !discard(journal, folder, objects, &damage).await? {
                return Err(OpenError::Checkpoint(damage));
            }
            result = attempt().await;
        } else if let Some(copies) = copies
            && (result.is_ok() || options.archive.is_some())
        {
            // The memory may not hold two states.
            drop(result);
            replace_checkpoint(copies, spawner, &damage).await;
            result = attempt().await;
        }
    }

    let mut recovered = result?;
    if objects.is_some() {
        OpenError::check_decided(&recovered.state)?;
    }
    recovered.values.remove_orphans()?;
    recovered.values.resume_checks();
    Ok(recovered)
}

/// Replaces a standalone member's damaged files by a copy. If there is none, they stay as they are.
async fn replace_checkpoint(copies: &Copies, spawner: &dyn Spawner, damage: &str) {
    // The advice after the semicolon is for a member without another copy.
    let damage = damage.split("; ").next();
    tracing::warn!(damage, "looking for a copy of the state because a local file is damaged");

    let (done, result) = oneshot::channel();
    let copies = copies.clone();
    // A failed spawn drops `done`.
    drop(spawner.run("heal", Box::new(move || drop(done.send(copies.replace_checkpoint())))));
    match result.await {
        Ok(Ok(())) => tracing::info!("replaced the damaged files by a copy"),
        Ok(Err(error)) => tracing::warn!(%error, "cannot fetch a copy of the state"),
        Err(_) => tracing::warn!("the thread that fetches a copy of the state has failed"),
    }
}

/// Removes the member's damaged files if the cluster has everything that they hold. Returns true if so.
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
        // The advice after the semicolon is for a member without another copy.
        tracing::warn!(
            damage = damage.split("; ").next(),
            "fetching the state again because a local file is damaged"
        );
    }
    Ok(discarded)
}

/// Rebuilds the state up to the end of the journal. `no_values` says where its value files go.
pub(crate) async fn recover(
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
        let begun = state.position();
        check_stored(state.cluster().level(), own, format!("the checkpoint at slot {begun}"))?;
        if objects.is_some() {
            compare(journal, folder, begun).await?;
        }
        match replay(journal, state, values, checkpoint, own, &mut |_, _, _| {}).await {
            // A newer checkpoint was written meanwhile, and the journal trimmed behind that.
            Err(OpenError::Journal(JournalError::Trimmed { .. }))
                if newest_position(folder) > begun => {}
            Err(OpenError::Journal(JournalError::Trimmed { .. }))
                if let (Some(objects), Some(folder)) = (objects, folder)
                    && checkpoint::fetch(objects, folder, begun, no_values.reserve()).await? => {}
            Err(OpenError::Journal(JournalError::Trimmed { first })) if objects.is_some() => {
                return Err(checkpoint::unreachable(first, begun));
            }
            done => return done,
        }
    }
}

/// Compares what this member has applied before with a journal that may have lost it.
async fn compare(
    journal: &dyn Journal,
    folder: Option<&Path>,
    checkpoint: Position,
) -> Result<(), OpenError> {
    let applied = folder.and_then(checkpoint::read_applied);
    let checkpoint = Mark { slot: Slot(checkpoint.0), nonce: None };
    let mut marks: Vec<_> = applied.into_iter().chain([checkpoint]).collect();
    marks.sort_by_key(|mark| mark.slot);
    for Mark { slot, nonce } in marks.into_iter().filter(|mark| mark.slot > Slot(0)) {
        journal.remember(slot, nonce);
        tail(journal).await?;
    }
    Ok(())
}

fn newest_position(folder: Option<&Path>) -> Position {
    let newest = folder.and_then(|folder| checkpoint::newest(folder).ok().flatten());
    newest.and_then(|path| checkpoint::position_of(&path)).unwrap_or_default()
}

/// Applies all entries after a checkpoint. `applied` is called with each and the state after it. Ends early
/// at a command that is [undecided](state::undecided).
pub(crate) async fn replay(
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
    let mut next = Slot(state.position().0).next();
    if tail < next {
        return Err(OpenError::Entry(format!(
            "the checkpoint stands at slot {}, but the journal ends before slot {tail}: the journal's \
             files are not those that belong to this checkpoint",
            state.position()
        )));
    }
    let mut progress = ProgressLog::new("replaying the journal", tail.0 - next.0);
    while next < tail {
        for record in read(journal, next, READ_BYTES).await? {
            let entry = decode(record.slot, &record.body, own)?;
            tail_bytes += record.body.len() as u64;
            state.apply(Position(record.slot.0), &entry);
            if state::undecided(&state).is_some() {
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
        checkpoint = %checkpoint.position,
        position = %state.position(),
        revision = %state.revision(),
        took = ?started.elapsed(),
        "recovered"
    );
    Ok(Recovered { state, values, checkpoint, tail_bytes })
}

/// The state of the newest checkpoint, and what is known of its file. `loaded` receives the bytes done and the total.
pub(crate) fn from_checkpoint(
    folder: Option<&Path>,
    encryption: &Encryption,
    values: &mut ValueFolder,
    loaded: &mut dyn FnMut(u64, u64),
) -> Result<(State, Written), OpenError> {
    let Some(folder) = folder else { return Ok((State::new(), Written::default())) };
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
    let (state, full_due_in) = (loaded.state, loaded.manifest.map(|manifest| manifest.full_due_in));
    let written = Written {
        position: state.position(),
        bytes: file.len(),
        full_due_in,
        at,
        ..Written::default()
    };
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
