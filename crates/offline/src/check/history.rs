//! Decodes all entries, and replays those after the checkpoint as recovery does.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use encryption::Encryption;
use engine::recover;
use journal::file::{Readable, RecordPlace, Survey};
use journal::{Journal, JournalError, Record, Slot};
use state::{Command, Digest, Entry, Epoch, Level, MemberId, State};
use storage::checkpoint::Written;
use storage::values::ValueFolder;
use storage::{OpenError, entries};

use super::{Anomaly, Progress, Reached, Report, Severity, log, values};
use crate::restore::StoreError;

/// Bytes of entries read at a time.
const READ_BYTES: usize = 8 << 20;
/// The computed digests that are kept for comparison with the leader's.
const DIGESTS: usize = 8;

/// Decodes and replays. `base` is the state to begin from. Returns the last state that it reaches.
pub(super) async fn verify(
    dir: &Path,
    survey: &Survey,
    base: Option<State>,
    encryption: &Encryption,
    report: &mut Report,
    progress: Progress<'_>,
) -> Result<Option<State>, StoreError> {
    let begin = base.as_ref().map(State::slot).unwrap_or_default().next();

    // The entries that the checkpoint covers are only decoded, as far as they can be read.
    for Range { start: first, end: next } in survey.stretches() {
        let Some(journal) = survey.readable(first) else { continue };
        let journal = encryption.for_other_store().journal(Arc::new(journal));
        decode(survey, &*journal, first, next.min(begin), report).await?;
    }

    // The others are replayed.
    let Some(journal) = entries_from(dir, survey, begin, report) else { return Ok(base) };
    let base = base.unwrap_or_default();
    let journal = encryption.journal(Arc::new(with_earlier_segments(survey, begin, journal).await));
    let from = base.slot();
    let tail = log::tail(survey).0;
    let mut replay = ReplayCheck::new(&base);
    let written = Written { slot: from, ..Written::default() };
    let mut applied = |record: &Record, entry: &Entry, state: &State| {
        replay.applied(record, entry, state);
        progress("replaying the journal, slots", record.slot.0 - from.0, tail - begin.0);
    };
    let replayed = recover::replay(
        &*journal,
        base,
        ValueFolder::temporary(),
        written,
        Level::NEWEST,
        &mut applied,
    )
    .await;

    let mut last = None;
    match replayed {
        Ok(recovered) => {
            let folder = super::checkpoints_in(dir);
            match recovered.state.undecided() {
                Some(stop) => report.findings.push(values::undecided(&folder, stop, encryption)),
                None => {
                    values::verify(&folder, &recovered.state, report, progress);
                    values::verify_companions(&folder, &recovered.state, encryption, report);
                    report.reached = Some(replay.reached(from, &recovered.state));
                }
            }
            last = Some(recovered.state);
        }
        Err(OpenError::Journal(JournalError::Encrypted(why))) => return Err(StoreError(why)),
        Err(error @ OpenError::Superseded(_)) => return Err(error.into()),
        Err(OpenError::Journal(JournalError::Damaged(what))) => {
            report.findings.push(altered(survey, replay.next, Severity::Damage, &what));
        }
        Err(OpenError::Checkpoint(fault)) => {
            report.findings.push(Anomaly::new(Severity::Damage, dir, fault.to_string()));
        }
        Err(error) => report.findings.push(undecoded(survey, replay.next, &error.to_string())),
    }

    report.findings.extend(replay.wrong.into_iter().map(|Mismatch { slot, what }| {
        let means = "the replay differs from the leader's state: a bug, or files of different \
         ages";
        let place = survey.place(slot);
        let file = place.as_ref().map_or(dir, |place| place.file.as_path());
        Anomaly::new(Severity::Damage, file, what)
            .means(means)
            .advice("keep the directory, report this, and restore from a backup")
    }));
    Ok(last)
}

/// The entries from `begin` on. Reports a gap between checkpoint and journal.
fn entries_from(dir: &Path, survey: &Survey, begin: Slot, report: &mut Report) -> Option<Readable> {
    let Range { start: first, end: tail } = survey.slots()?;
    let gap = |what: String, means: String| {
        Anomaly::new(Severity::Damage, dir, what)
            .means(means)
            .advice("restore the missing files from a backup; the server needs them to start")
    };
    if first > begin {
        let what =
            format!("the journal begins at slot {first}, and no intact checkpoint reaches it");
        let means = format!("slots {begin} to {} are missing", first.0 - 1);
        report.findings.push(gap(what, means));
        return None;
    }
    if tail < begin {
        let what = format!(
            "the newest checkpoint stands at slot {}, and the journal ends before slot {tail}",
            begin.0 - 1
        );
        let means = "the newest segments are missing, or the journal is of another store";
        report.findings.push(gap(what, means.to_owned()));
        return None;
    }
    // Damaged segments have been reported already.
    survey.readable(begin)
}

/// Adds the intact segments before `begin`: an entry's data key may be in an earlier entry.
async fn with_earlier_segments(survey: &Survey, begin: Slot, journal: Readable) -> Readable {
    let stretch = survey.stretches().into_iter().rfind(|stretch| stretch.start <= begin);
    let Some(longer) = stretch.and_then(|stretch| survey.readable(stretch.start)) else {
        return journal;
    };
    if longer.tail().await == journal.tail().await { longer } else { journal }
}

/// Decodes the entries that a checkpoint covers, which recovery would skip.
async fn decode(
    survey: &Survey,
    journal: &dyn Journal,
    from: Slot,
    to: Slot,
    report: &mut Report,
) -> Result<(), StoreError> {
    let mut next = from;
    while next < to {
        let records = match journal.read(next, READ_BYTES).await {
            Ok(records) if !records.is_empty() => records,
            Ok(_) => return Ok(()),
            // The entry with their data key was trimmed, and nothing needs these entries.
            Err(JournalError::Trimmed { first }) if first > next => {
                next = first;
                continue;
            }
            Err(JournalError::Damaged(what)) => {
                report.findings.push(altered(survey, next, Severity::Harmless, &what));
                return Ok(());
            }
            Err(error) => return Err(StoreError(error.to_string())),
        };
        for record in records.iter().take_while(|record| record.slot < to) {
            if let Err(error) = entries::decode(record.slot, &record.body, Level::NEWEST) {
                report.findings.push(undecoded(survey, record.slot, &error.to_string()));
            }
        }
        next = records.last().map_or(to, |record| record.slot.next());
    }
    Ok(())
}

fn altered(survey: &Survey, slot: Slot, severity: Severity, what: &str) -> Anomaly {
    let RecordPlace { file, offset } = survey.place(slot).unwrap_or_default();
    Anomaly::new(severity, &file, format!("at byte {offset}: {what}"))
        .means("its checksum is correct, so a program has altered the file")
        .advice("keep the directory as it is, and check who can write to it")
}

fn undecoded(survey: &Survey, slot: Slot, what: &str) -> Anomaly {
    let RecordPlace { file, offset } = survey.place(slot).unwrap_or_default();
    Anomaly::new(Severity::Damage, &file, format!("at byte {offset}: {what}"))
        .means("its checksum is correct, so a newer version or a bug wrote it")
        .advice("use the version that wrote it; if that is this one, report it")
}

/// Verifies epochs and digests during the replay.
struct ReplayCheck {
    /// The slot that the replay is at, for the location of an error.
    next: Slot,
    epoch: Epoch,
    member: Option<MemberId>,
    void: u64,
    digests: u64,
    /// The digests that wait for the entry in which the leader has recorded its own.
    computed: BTreeMap<Slot, Digest>,
    wrong: Vec<Mismatch>,
}

/// An entry that contradicts the replayed state.
struct Mismatch {
    slot: Slot,
    what: String,
}

impl ReplayCheck {
    fn new(base: &State) -> Self {
        Self {
            next: base.slot().next(),
            epoch: base.epoch(),
            member: None,
            void: 0,
            digests: 0,
            computed: BTreeMap::new(),
            wrong: Vec::new(),
        }
    }

    fn applied(&mut self, record: &Record, entry: &Entry, state: &State) {
        self.next = record.slot.next();

        if entry.epoch > self.epoch {
            let what = format!(
                "slot {}: the entry is of epoch {}, but the last claimed epoch is {}",
                record.slot, entry.epoch.0, self.epoch.0
            );
            self.wrong.push(Mismatch { slot: record.slot, what });
        }

        // An entry of an earlier epoch is from a deposed leader, and has no effect.
        if entry.epoch != self.epoch {
            self.void += 1;
            return;
        }
        self.epoch = state.epoch();
        for command in &entry.commands {
            self.command(record.slot, command.bare(), state);
        }
    }

    fn command(&mut self, slot: Slot, command: &Command, state: &State) {
        match command {
            Command::Claim { epoch, member } if *epoch == state.epoch() => {
                self.member = Some(*member);
            }
            Command::DigestDue => {
                // A damaged value is reported by itself, if the store still needs it.
                let Ok(digest) = state.checkpoint().try_digest() else { return };
                self.computed.insert(slot, digest);
                if self.computed.len() > DIGESTS {
                    self.computed.pop_first();
                }
            }
            Command::DigestIs { slot: digested, digest } => self.compare(slot, *digested, *digest),
            _ => {}
        }
    }

    fn compare(&mut self, slot: Slot, digested: Slot, recorded: Digest) {
        let Some(computed) = self.computed.remove(&digested) else { return };
        self.digests += 1;
        if computed != recorded {
            let what = format!(
                "slot {slot}: the state at slot {digested} has the digest {computed}, but the \
                 leader recorded {recorded}"
            );
            self.wrong.push(Mismatch { slot, what });
        }
    }

    fn reached(&self, from: Slot, state: &State) -> Reached {
        Reached {
            from,
            slot: state.slot(),
            revision: state.revision(),
            compacted: state.compact_revision(),
            epoch: state.epoch(),
            member: self.member,
            digest: state.checkpoint().try_digest().ok(),
            keys: state.view().len() as u64,
            leases: state.leases().count(),
            digests: self.digests,
            void: self.void,
        }
    }
}
