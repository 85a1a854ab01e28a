//! Recovery: loads the newest checkpoint, applies the entries after it and claims an epoch.
//!
//! The state machine is deterministic, so a checkpoint and the entries after it give exactly the
//! state that the member had. There is nothing to undo, because only committed entries were ever
//! applied. The rest of this module deals with what can be in the way:
//!
//! * The journal's database has lost entries that this member had applied. The start fails
//!   (`lost_entries.rs`).
//! * The journal was trimmed past the member's checkpoint. The member fetches a shared one, and
//!   that one's value files while it serves (`storage/src/values/downloads.rs`).
//! * An entry begins a timeline with a base. That base becomes the member's checkpoint.
//! * A local file is damaged. It is replaced by a copy, if there is one.
//!
//! In the last three cases the files are put right and the recovery begins again, so there is only
//! one way from files to a state. [`recover`] is that way, and is used by the subcommands too;
//! `recover_member` adds what only a server may do to its directory.
//!
//! A shared journal may be far away, so requests that do not depend on each other go out together.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use boxed::boxed;
use encryption::Encryption;
use futures::future::{OptionFuture, join};
use journal::remote::EntryId;
use journal::{Journal, JournalError, Objects, Record, Slot};
use state::{Command, Entry, Epoch, Level, MemberId, State, Superseded};
use storage::checkpoint::{self, Written, base, preserved, repaired, salvaged};
use storage::damage::{Copies, spare};
use storage::entries::{check_origin, check_stored, decode, object_names, read, tail};
use storage::values::{DAMAGED, ValueFolder, fetch_awaited};
use storage::{DiskPath, OpenError, ProgressLog, REPLACE, Spawner};
use tokio::sync::oneshot;

use crate::append::append_and_note;
use crate::clock::{Clock, timestamp};
use crate::lost_entries::{check_after_restart, remember_after_restart};
use crate::options::Options;
use crate::provenance::Provenance;

/// Bytes of entries read at a time.
const READ_BYTES: usize = 8 << 20;
/// Entries replayed between two steps of compaction.
const MAINTAIN_EVERY: u64 = 256;

/// The result of a recovery.
pub struct Recovered {
    /// The state after the last entry that was replayed.
    pub state: State,
    /// The value files of that state.
    pub(crate) values: ValueFolder,
    /// The checkpoint with which the replay began.
    pub(crate) checkpoint: Written,
    /// Journal bytes after the checkpoint.
    pub(crate) tail_bytes: u64,
    /// The times and senders of the revisions that were replayed.
    pub(crate) provenance: Provenance,
    /// The last entry that the state has got since its checkpoint; slot 0 if it has got none.
    pub(crate) last: EntryId,
}

/// A member that has recovered.
pub(crate) struct RecoveredMember {
    pub(crate) found: Recovered,
    /// The names of the objects beside a shared journal, from the beginning of the recovery.
    pub(crate) listed: Vec<String>,
}

/// The answers with which a replay begins.
struct Opening {
    /// The end is fixed now, or a busy leader could keep the replay going for ever. What is
    /// appended meanwhile is applied later, like any entry of another member.
    tail: Slot,
    /// The first entries, as far as they have come with the tail; or the journal's first slot, if
    /// they are trimmed.
    records: Result<Vec<Record>, Slot>,
}

impl Opening {
    async fn of(journal: &dyn Journal) -> Result<Self, OpenError> {
        Ok(Self { tail: tail(journal).await?, records: Ok(Vec::new()) })
    }

    /// Also reads from `next` on, in the same round trip.
    async fn with_records(journal: &dyn Journal, next: Slot) -> Result<Self, OpenError> {
        let (tail, records) =
            join(tail(journal), async { journal.read(next, READ_BYTES).await }).await;
        let tail = tail?;
        Ok(match records {
            Err(JournalError::Trimmed { first }) => Self { tail, records: Err(first) },
            // After any other error the replay reads again, with retries.
            records => Self { tail, records: Ok(records.unwrap_or_default()) },
        })
    }
}

/// Recovers a member that is to serve. Damaged files are replaced from a shared journal or from
/// `copies`.
///
/// Without a copy, a member whose keys are all known starts with damaged values. If the replay
/// needs one of them, a standalone member gets the [undecided](State::undecided) state before that
/// command.
pub(crate) async fn recover_member(
    journal: &dyn Journal,
    folder: Option<&DiskPath>,
    objects: Option<&Arc<dyn Objects>>,
    copies: Option<&Copies>,
    spawner: &dyn Spawner,
    options: &Options,
) -> Result<RecoveredMember, OpenError> {
    let mut values = ValueFolder::of_member(folder, options.values, &options.encryption)
        .with_reserve(&options.reserve)
        .within(options.budget.clone());
    if let Some(objects) = objects {
        values = values.fetching_later(Arc::clone(objects));
    }

    let objects = objects.map(|objects| &**objects);
    let attempt = || recover(journal, folder, objects, options.level, &options.encryption, &values);
    copies.inspect(|copies| copies.clear_scratch());

    let own_checkpoint = objects.and(folder).and_then(|folder| checkpoint::newest(folder).ok());
    let listing = OptionFuture::from(objects.map(object_names));
    let (listed, mut result) = match folder.filter(|folder| has_files(folder)) {
        Some(folder) => {
            let listed = listing.await.transpose()?.unwrap_or_default();
            clear_unusable(journal, folder, objects, &listed, &options.encryption).await?;
            (listed, attempt().await)
        }
        None => {
            let (listed, result) = join(listing, attempt()).await;
            (listed.transpose()?.unwrap_or_default(), result)
        }
    };

    // The cheapest remedy goes first: the replay may only lack a value of which there is a spare
    // copy in the folder.
    if let (Ok(found), Some(folder)) = (&result, folder)
        && found.state.undecided().is_some()
        && spare::repair(folder, &options.encryption, &found.state.view()) > 0
    {
        drop(result);
        result = attempt().await;
    }

    // Otherwise the whole state is fetched: in a cluster from the shared checkpoint, and by a
    // single server from its own copies.
    let has_copy = objects.is_some() || options.archive.is_some();
    let damage = damage_of(&result, || has_copy && folder.is_some_and(has_room_for_copy));
    if let (Some(damage), Some(copies)) = (damage, copies) {
        // This drops the damaged state, because the memory may not hold two.
        let error = result.err();
        let is_replaced = match objects {
            Some(_) => discard(journal, folder, objects, &damage).await?,
            None => match replace_checkpoint(copies, spawner, &damage).await {
                Ok(()) => true,
                Err(why) if error.is_some() && options.archive.is_some() => {
                    let remedy = format!(
                        "fetching a copy has failed too: {why}. End that error and start again, \
                         or {REPLACE}"
                    );
                    return Err(OpenError::damaged_with_remedy(damage, &remedy));
                }
                Err(_) => false,
            },
        };
        result = match error {
            Some(error) if !is_replaced => Err(error),
            _ => attempt().await,
        };

        // What has just been fetched was damaged in the backend already.
        if let (Some(objects), Some(folder)) = (objects, folder)
            && let Err(OpenError::Checkpoint(fault)) = &result
            && let (Some(own), Ok(newest)) = (own_checkpoint, checkpoint::newest(folder))
            && (is_replaced || newest.as_deref() != own.as_deref())
            && let Some(error) = checkpoint::reject_fetched(objects, folder, &fault.cause).await
        {
            return Err(error);
        }
    }

    let found = result?;
    checkpoint::check_none_beyond_end(journal, &listed, found.state.slot()).await?;
    let found = prepare_to_serve(found, folder, objects.map(|_| &listed[..]), options)?;
    Ok(RecoveredMember { found, listed })
}

/// False if `folder` is known to hold nothing.
fn has_files(folder: &DiskPath) -> bool {
    match folder.list() {
        Ok(entries) => !entries.is_empty(),
        Err(_) => folder.exists(),
    }
}

/// Removes the member's files if they are known to be of no use before they are read.
async fn clear_unusable(
    journal: &dyn Journal,
    folder: &DiskPath,
    objects: Option<&dyn Objects>,
    listed: &[String],
    encryption: &Encryption,
) -> Result<(), OpenError> {
    // A repair is looked for first. This member's files may hold the history that it has ended, and
    // would then fail the comparison with the journal for ever.
    if let Some(first) = repaired::last_among(listed) {
        if repaired::entered(folder) < first {
            preserved::rescue(journal, folder, encryption).await?;
        }
        repaired::obey(folder, first)?;
    }

    // The previous run has left a note if it found damage.
    if let Ok(damage) = folder.join(DAMAGED).read_to_string()
        && has_room_for_copy(folder)
    {
        discard(journal, Some(folder), objects, damage.trim_end()).await?;
    }
    Ok(())
}

/// Removes what the recovered state no longer needs, and protects its checkpoint. `listed` has the
/// objects of a shared journal.
fn prepare_to_serve(
    mut recovered: Recovered,
    folder: Option<&DiskPath>,
    listed: Option<&[String]>,
    options: &Options,
) -> Result<Recovered, OpenError> {
    let revision = recovered.state.revision();
    if let Some(listed) = listed {
        // A single server may serve what it has before a command that it cannot decide. A member of
        // a cluster has to apply further entries in order to join.
        OpenError::check_decided(&recovered.state)?;
        if checkpoint::has_used_base(listed, revision) {
            // A checkpoint is due at once, so that later members need not load the timeline before.
            recovered.tail_bytes = u64::MAX;
        }
    }

    // A new member lists while it replays, so the repair may be newer than its state.
    let last_repair = listed.and_then(repaired::last_among).filter(|first| *first <= revision);

    // A replay that has stopped at a damaged value may still have the entry of a timeline before
    // it.
    if let Some(folder) = folder
        && recovered.state.undecided().is_none()
    {
        base::clear(folder);
        last_repair.inspect(|first| repaired::enter(folder, *first));
    }
    if basics::planted("damage-refuses-start")
        && state::StoredValues::of(&recovered.state.view()).damaged().next().is_some()
    {
        return Err(OpenError::damaged("a value is damaged".to_owned()));
    }

    // Only now is it known which checkpoint counts, and so which value files are not needed.
    recovered.values.remove_orphans()?;
    recovered.values.resume_checks();
    if let Some(path) = folder.and_then(|folder| checkpoint::newest(folder).ok().flatten()) {
        checkpoint::protect(&path, &options.reserve);
    }
    Ok(recovered)
}

/// The damage for which a member should replace its files before it serves, without a remedy.
fn damage_of(
    result: &Result<Recovered, OpenError>,
    can_fetch: impl FnOnce() -> bool,
) -> Option<String> {
    let found = match result {
        Ok(found) => found,
        Err(OpenError::Checkpoint(fault)) => return Some(fault.cause.clone()),
        Err(_) => return None,
    };
    if let Some(undecided) = found.state.undecided() {
        return Some(undecided.to_string());
    }

    // A whole file of values is better replaced now than healed while clients ask for them.
    let broken = found.values.failed_reads().broken().into_values().next()?;
    can_fetch().then_some(broken)
}

/// True unless the disk is known to be too small for a second copy of the files in `folder`. A
/// member that can start with damaged values must not give up its files for a download that then
/// does not fit.
fn has_room_for_copy(folder: &DiskPath) -> bool {
    let entries = folder.list().unwrap_or_default();
    let bytes: u64 = entries.iter().flat_map(DiskPath::metadata).map(|file| file.bytes).sum();
    folder.available().is_none_or(|available| available >= bytes)
}

/// Replaces a standalone member's damaged files by a copy. After an error they are as they were.
async fn replace_checkpoint(
    copies: &Copies,
    spawner: &dyn Spawner,
    damage: &str,
) -> Result<(), OpenError> {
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
    folder: Option<&DiskPath>,
    objects: Option<&dyn Objects>,
    damage: &str,
) -> Result<bool, OpenError> {
    let (Some(folder), Some(objects)) = (folder, objects) else { return Ok(false) };

    // The cluster has everything only if its journal has lost nothing that this member has applied.
    check_after_restart(journal, Some(folder), newest_checkpoint_slot(Some(folder))).await?;

    let discarded = checkpoint::discard_local(folder, journal, objects).await?;
    if discarded {
        tracing::warn!(damage, "fetching the state again because a local file is damaged");
    }
    Ok(discarded)
}

/// Rebuilds the state up to the end of the journal. `no_values` says where its value files go.
#[boxed]
pub async fn recover(
    journal: &dyn Journal,
    folder: Option<&DiskPath>,
    objects: Option<&dyn Objects>,
    own_level: Level,
    encryption: &Encryption,
    no_values: &ValueFolder,
) -> Result<Recovered, OpenError> {
    loop {
        let mut values = no_values.clone();
        if let (Some(objects), Some(folder)) = (objects, folder)
            && !values.fetches_later()
        {
            fetch_awaited(objects, folder, encryption).await?;
        }
        let (state, checkpoint) = from_checkpoint(folder, encryption, &mut values, &mut |_, _| {})?;
        let begun = state.slot();
        let subject = format!("the checkpoint at slot {begun}");
        check_stored(state.cluster().level(), own_level, subject)?;

        // Only a shared journal has `objects`, and only its database can forget. A new member
        // probably needs a shared checkpoint, and looks for one meanwhile.
        let mut shared = None;
        let opening = if let Some(objects) = objects {
            remember_after_restart(journal, folder, begun).await?;
            let is_new = begun == Slot(0) && folder.is_some();
            let listing = OptionFuture::from(is_new.then(|| checkpoint::shared_slots(objects)));
            let (opening, listed) =
                join(Opening::with_records(journal, begun.next()), listing).await;
            let opening = opening?;
            let listed = listed.and_then(Result::ok).unwrap_or_default();
            shared = listed.into_iter().rfind(|slot| *slot < opening.tail);
            opening
        } else {
            Opening::of(journal).await?
        };

        // The arms that do not return have left a newer checkpoint in the folder, so each round
        // gets further.
        let applied = &mut |_: &Record, _: &Entry, _: &State| {};
        let replayed =
            replay_timeline(journal, opening, state, values, checkpoint, own_level, applied).await;
        match replayed {
            Ok(found) if let (Some(_), Some(folder)) = (found.state.superseded(), folder) => {
                let superseded = Superseded::of(found.state).expect("the guard has checked it");
                base::install(superseded, folder, objects, encryption, no_values).await?;
            }
            // A newer checkpoint was written meanwhile, and the journal trimmed behind that.
            Err(OpenError::Journal(JournalError::Trimmed { .. }))
                if newest_checkpoint_slot(folder) > begun => {}
            // The member is new, or was away for long. The leader has shared a checkpoint before it
            // trimmed.
            Err(OpenError::Journal(JournalError::Trimmed { first }))
                if let (Some(objects), Some(folder)) = (objects, folder)
                    && let listed = shared.filter(|slot| slot.next() >= first)
                    && fetch(journal, objects, folder, begun, listed, encryption, no_values)
                        .await? => {}
            Err(OpenError::Journal(JournalError::Trimmed { first }))
                if let Some(objects) = objects =>
            {
                return Err(checkpoint::unreachable(objects, first, begun).await);
            }
            Err(OpenError::Journal(JournalError::Trimmed { first })) => {
                let cause = format!(
                    "the journal begins at slot {first}, and the checkpoint that reaches it is \
                     missing from {}",
                    folder.map_or(Path::new("the data directory"), |folder| folder).display()
                );
                return Err(OpenError::damaged_with_remedy(cause, REPLACE));
            }
            // Without a folder there is no room for a base.
            Ok(found) if found.state.superseded().is_some() => {
                return Err(OpenError::Superseded(found.state.slot()));
            }
            done => return done,
        }
    }
}

/// Downloads a shared checkpoint that is later than `after`: the one that is `listed` already, or
/// else the newest that the journal reaches. Returns false if there is none.
async fn fetch(
    journal: &dyn Journal,
    objects: &dyn Objects,
    folder: &DiskPath,
    after: Slot,
    listed: Option<Slot>,
    encryption: &Encryption,
    values: &ValueFolder,
) -> Result<bool, OpenError> {
    if let Some(slot) = listed {
        match checkpoint::fetch_at(objects, folder, slot, encryption, values).await {
            Ok(false) | Err(OpenError::Journal(JournalError::Damaged(_))) => {}
            fetched => return fetched,
        }
    }

    // A checkpoint beyond the end is of lost entries. A busy leader may also replace all those
    // before the end while they are listed, so the end is read again for as long as it moves.
    let mut end = tail(journal).await?;
    while !checkpoint::fetch(objects, folder, after.next()..end, encryption, values).await? {
        if std::mem::replace(&mut end, tail(journal).await?) == end {
            return Ok(false);
        }
        if checkpoint::shared_slots(objects).await?.last().is_none_or(|newest| *newest <= after) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The slot of the newest checkpoint in `folder`; 0 if there is none.
fn newest_checkpoint_slot(folder: Option<&DiskPath>) -> Slot {
    let newest = folder.and_then(|folder| checkpoint::newest(folder).ok().flatten());
    newest.and_then(|path| checkpoint::slot_of(&path)).unwrap_or_default()
}

/// Applies all entries after a checkpoint. `applied` is called with each and the state after it.
/// Ends early at a command that is [undecided](State::undecided). Fails at the entry of a timeline
/// with a base.
pub async fn replay(
    journal: &dyn Journal,
    state: State,
    values: ValueFolder,
    checkpoint: Written,
    own_level: Level,
    applied: &mut impl FnMut(&Record, &Entry, &State),
) -> Result<Recovered, OpenError> {
    let opening = Opening::of(journal).await?;
    let found =
        replay_timeline(journal, opening, state, values, checkpoint, own_level, applied).await?;
    match found.state.superseded() {
        Some(_) => Err(OpenError::Superseded(found.state.slot())),
        None => Ok(found),
    }
}

/// As [`replay`], but the result may be [superseded](State::superseded).
async fn replay_timeline(
    journal: &dyn Journal,
    Opening { tail, records }: Opening,
    mut state: State,
    mut values: ValueFolder,
    checkpoint: Written,
    own_level: Level,
    applied: &mut impl FnMut(&Record, &Entry, &State),
) -> Result<Recovered, OpenError> {
    let mut records = records.map_err(|first| JournalError::Trimmed { first })?;
    let started = Instant::now();
    let mut last = EntryId::default();
    let mut tail_bytes = 0;
    let mut next = state.slot().next();
    if tail < next {
        return Err(OpenError::Entry(format!(
            "the checkpoint stands at slot {}, but the journal ends before slot {tail}: the \
             journal's files are not those that belong to this checkpoint, as after a backup was \
             unpacked over newer files. Restore a backup into an empty directory",
            state.slot()
        )));
    }

    let provenance = Provenance::starting_at(&state);
    let mut progress = ProgressLog::new("replaying the journal", tail.0 - next.0);
    while next < tail || !records.is_empty() {
        if records.is_empty() {
            records = read(journal, next, READ_BYTES).await?;
        }
        for record in std::mem::take(&mut records) {
            let entry = decode(record.slot, &record.body, own_level)?;
            check_origin(&state, &entry)?;
            tail_bytes += Entry::expanded_len(&record.body) as u64;
            provenance.apply(&mut state, record.slot, &entry);
            last = EntryId { slot: record.slot, nonce: Some(record.nonce) };
            if state.undecided().is_some() || state.superseded().is_some() {
                return Ok(Recovered { state, values, checkpoint, tail_bytes, provenance, last });
            }
            applied(&record, &entry, &state);

            // The commit loop does not run yet, so the replay itself keeps within the memory limit:
            // it moves values to disk and frees compacted history.
            values.make_room((&mut state).into())?;
            next = record.slot.next();
            if next.0.is_multiple_of(MAINTAIN_EVERY) {
                state.maintain(usize::MAX);
            }
        }
        progress.update(tail.0.saturating_sub(next.0));
    }

    while state.maintain(usize::MAX) {}
    values.admit(state.sizes())?;
    tracing::info!(
        checkpoint = %checkpoint.slot,
        position = %state.slot(),
        revision = %state.revision(),
        took = ?started.elapsed(),
        "recovered"
    );
    Ok(Recovered { state, values, checkpoint, tail_bytes, provenance, last })
}

/// The state of the newest checkpoint, and what is known of its file. `loaded` receives the bytes
/// done and the total.
pub fn from_checkpoint(
    folder: Option<&DiskPath>,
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
    let at = file.modified.map(timestamp);
    let mut progress = ProgressLog::new("loading the checkpoint", file.bytes);
    let loaded = checkpoint::load(&path, encryption, values, &mut |done| {
        progress.update(file.bytes.saturating_sub(done));
        loaded(done, file.bytes);
    })?;
    if let Some(repair) = loaded.repair {
        tracing::warn!(damage = repair.damage, "repaired the checkpoint from its parity");
        if let Err(error) = repair.write_to(&path) {
            tracing::warn!(%error, "cannot write the repaired pages of the checkpoint back");
        }
    }

    let state = loaded.state;
    let full_due_in = loaded.manifest.map(|manifest| manifest.full_due_in);
    let written =
        Written { slot: state.slot(), bytes: file.bytes, full_due_in, at, ..Written::default() };
    Ok((state, written))
}

/// Appends claims for the next epoch until one is granted, or another member leads a later epoch.
///
/// A member that led before its restart claims too. It has forgotten which forwarded commands it
/// had accepted, so their senders must see that epoch end. And an append of its previous run may
/// still arrive: the claim either applies it first, or takes its slot, or makes it void.
pub(crate) async fn claim(
    Recovered { state, last, provenance, .. }: &mut Recovered,
    journal: &Arc<dyn Journal>,
    clock: &dyn Clock,
    member: MemberId,
    own_level: Level,
) -> Result<(), OpenError> {
    let found = state.epoch();

    // A learner's claim is never granted: it follows the voter that claims instead.
    while state.cluster().may_lead(member) {
        let claim = Command::Claim { epoch: Epoch(state.epoch().0 + 1), member };
        let appended =
            append_and_note(state, last, provenance, journal, clock, vec![claim], own_level);
        if appended.await?.is_some() {
            break;
        }

        // A busy leader wins every slot, so this member would never finish its start.
        let has_other_leader = state.cluster().leader().is_some_and(|leader| leader != member);
        if state.epoch() > found && has_other_leader {
            break;
        }
    }
    Ok(())
}
