//! The background check: finds damaged values before a client does, and has them healed.
//!
//! A value may go unread for months, while the copies from which it could be healed expire. So all
//! files are read again and again, slowly. Jobs work on a pinned view, and the commit loop takes
//! over their results, so nothing here is shared but [`FailedReads`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use basics::Backoff;
use encryption::Encryption;
use state::{DamagedValue, ModRevision, Revision, StoredValues, Value, View};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::copies::Copies;
use crate::duty::Duty;
use crate::error::OpenError;
use crate::options::Options;
use crate::spawner::Spawner;
use crate::values::{DamageReport, FailedReads, ValueFolder};

/// The average rate at which values are read.
const BYTES_PER_SECOND: u64 = 4 << 20;
/// Each value counts as this much longer, since reading a small one still takes a system call.
const READ_COST: u64 = 512;
/// The pause after the last file, so that a small store is not read without end.
const PASS_PAUSE: Duration = Duration::from_secs(60);
/// The same for a member that may rest, which shares its disk with many others.
const RESTING_PASS_PAUSE: Duration = Duration::from_secs(6 * 60 * 60);
/// The pause after an attempt to heal has failed. It doubles up to the maximum.
const MIN_RETRY: Duration = Duration::from_secs(2);
const MAX_RETRY: Duration = Duration::from_secs(300);
/// The pause is also at least this many times as long as the attempt, which may have read the whole
/// archive.
const RETRY_FACTOR: u32 = 4;

/// The result of a job.
enum Done {
    Verified {
        bytes: u64,
        /// The bytes with [`READ_COST`] for each value, from which the next pause follows.
        cost: u64,
        damaged: Vec<DamagedValue>,
    },
    Healed {
        /// The values that were damaged and can be read now, whether or not there was an error.
        readable: Vec<ModRevision>,
        error: Option<OpenError>,
    },
}

/// A damaged value and the id of its file.
struct Found {
    value: DamagedValue,
    file: u64,
}

/// Decides what to verify or heal next, and runs one job at a time. The commit loop owns it and
/// calls it at every tick, so it has no timer of its own.
pub struct Scrubber {
    files: Arc<Verifier>,
    /// `None` for a member without a folder, which has no value files.
    copies: Option<Copies>,
    spawner: Arc<dyn Spawner>,
    job: Option<oneshot::Receiver<Done>>,
    job_began: Duration,
    /// The files that the current pass has yet to read, the next one last.
    pass: Vec<u64>,
    pass_pause: Duration,
    /// The earliest times for the next job of either kind.
    verify_at: Duration,
    heal_at: Duration,
    retry: Backoff,
    /// The damaged values that are known, and that a request can still ask for.
    found: BTreeMap<ModRevision, Found>,
    /// The compacted revision up to which `found` has been cleared.
    compacted: Revision,
    report: DamageReport,
}

impl Scrubber {
    /// Verifies the files of `folder`. Without `copies`, damage is reported but not healed.
    pub fn new(
        folder: &ValueFolder,
        options: &Options,
        copies: Option<Copies>,
        spawner: &Arc<dyn Spawner>,
    ) -> Self {
        let encryption = options.encryption.clone();
        let failed = folder.failed_reads().clone();
        Self {
            files: Arc::new(Verifier { folder: folder.clone(), failed, encryption }),
            copies,
            spawner: Arc::clone(spawner),
            job: None,
            job_began: Duration::ZERO,
            pass: Vec::new(),
            pass_pause: if options.may_rest { RESTING_PASS_PAUSE } else { PASS_PAUSE },
            verify_at: Duration::ZERO,
            heal_at: Duration::ZERO,
            retry: Backoff::new(MIN_RETRY, MAX_RETRY),
            found: BTreeMap::new(),
            compacted: Revision::NEVER_COMPACTED,
            report: DamageReport::default(),
        }
    }

    /// Takes the result of a finished job and starts the next that is due. Returns a new report if
    /// it has changed.
    pub fn tick(&mut self, view: &Arc<View>, now: Duration) -> Option<DamageReport> {
        let done = match self.job.as_mut().map(oneshot::Receiver::try_recv) {
            Some(Err(TryRecvError::Empty)) => return None,
            Some(Ok(done)) => Some(done),
            Some(Err(TryRecvError::Closed)) => {
                // The thread has panicked or never started. Trying again at once would do the same.
                self.verify_at = now + PASS_PAUSE;
                self.heal_at = now + PASS_PAUSE;
                self.job = None;
                return None;
            }
            None => None,
        };
        self.job = None;

        let mut changed = done.is_some();
        match done {
            Some(Done::Verified { bytes, cost, damaged }) => {
                self.verified(bytes, cost, now);
                self.add(view, damaged, now);
            }
            Some(Done::Healed { readable, error }) => self.healed(&readable, error, now),
            None => {}
        }
        changed |= self.forget_compacted(view);

        let report = changed.then(|| self.settle());
        self.begin_next(view, now);
        report
    }

    /// When [`Scrubber::tick`] is needed next, unless a read fails before.
    pub fn next_duty(&self, view: &View) -> Duty {
        if self.job.is_some() || !self.files.failed.suspects().is_empty() {
            return Duty::Busy;
        }

        let has_files = StoredValues::of(view).files().next().is_some();
        let verify = if has_files { Duty::At(self.verify_at) } else { Duty::None };
        let heal = if self.found.is_empty() { Duty::None } else { Duty::At(self.heal_at) };
        verify.min(heal)
    }

    /// The record of the reads that have failed in the files that it verifies.
    pub fn failed_reads(&self) -> &FailedReads {
        &self.files.failed
    }

    fn verified(&mut self, bytes: u64, cost: u64, now: Duration) {
        self.report.checked_bytes += bytes;
        let pause = Duration::from_millis(cost * 1000 / BYTES_PER_SECOND);
        self.verify_at = self.verify_at.max(now + pause);
    }

    /// Takes over the damage that a job has found.
    fn add(&mut self, view: &View, damaged: Vec<DamagedValue>, now: Duration) {
        let mut new = 0;
        for value in damaged {
            // The job had an older view. A value that was compacted since is no longer a loss.
            let place = StoredValues::of(view).retained(value.at).map(|kv| kv.value);
            let Some(Value::OnDisk { file, .. }) = place else { continue };
            if self.found.contains_key(&value.at) {
                continue;
            }

            new += 1;
            if new <= DamageReport::MAX_NAMED {
                let key = value.key.escape_ascii();
                let revision = value.at.main.0;
                tracing::error!(%key, revision, cause = value.cause, "a value is damaged");
            }
            self.found.insert(value.at, Found { value, file: file.id() });
        }

        if new > DamageReport::MAX_NAMED {
            let count = new - DamageReport::MAX_NAMED;
            tracing::error!(count, "more values are damaged; `meridian salvage` lists all");
        }
        // New damage may have a copy even if the earlier has none, so it does not wait.
        if new > 0 {
            self.heal_at = now;
            self.retry.reset();
        }
    }

    fn healed(&mut self, readable: &[ModRevision], error: Option<OpenError>, now: Duration) {
        self.report.healed += readable.len() as u64;
        for at in readable {
            self.found.remove(at);
        }
        if !readable.is_empty() {
            tracing::info!(values = readable.len(), "healed damaged values");
        }

        let took = now.saturating_sub(self.job_began);
        self.heal_at = now + self.retry.next_pause().max(took * RETRY_FACTOR);
        self.report.no_copy = error.map(|error| error.to_string());
        if let Some(error) = &self.report.no_copy {
            tracing::warn!(
                values = self.found.len(),
                error,
                remedy = "make the copy reachable and leave room for it; if a pack in the backend \
                          is damaged, keep all members running until the leader has replaced it; \
                          if a single server has no copy, stop it and run `meridian salvage \
                          DATA-DIR --yes`",
                "cannot fetch a good copy of damaged values"
            );
        }
    }

    /// Drops the values that no request can ask for any more. Returns true if there were any.
    fn forget_compacted(&mut self, view: &View) -> bool {
        if self.compacted == view.compact_revision() {
            return false;
        }
        self.compacted = view.compact_revision();
        let before = self.found.len();
        self.found.retain(|at, _| StoredValues::of(view).retained(*at).is_some());
        self.found.len() < before
    }

    /// Releases the files without damage for rewriting, and describes the rest.
    fn settle(&mut self) -> DamageReport {
        let files: BTreeSet<u64> = self.found.values().map(|found| found.file).collect();
        self.files.failed.keep_only(&files);

        if self.found.is_empty() {
            self.report.no_copy = None;
        }
        let named = self.found.values().take(DamageReport::MAX_NAMED);
        DamageReport {
            damaged: self.found.len() as u64,
            named: named.map(|found| found.value.clone()).collect(),
            ..self.report.clone()
        }
    }

    fn begin_next(&mut self, view: &Arc<View>, now: Duration) {
        // Suspects go before healing, so that one download serves all values that were damaged
        // together.
        let suspects = self.files.failed.suspects();
        if !suspects.is_empty() {
            return self.verify(view, suspects, now);
        }

        if let Some(copies) = &self.copies
            && !self.found.is_empty()
            && now >= self.heal_at
        {
            let damaged = self.found.values().map(|found| found.value.clone()).collect();
            let copies = copies.clone();
            let view = Arc::clone(view);
            let files = Arc::clone(&self.files);
            return self.spawn("heal", now, move || files.heal(&copies, &view, damaged));
        }

        if now >= self.verify_at
            && let Some(file) = self.next_file(view, now)
        {
            self.verify(view, vec![file], now);
        }
    }

    /// The next file of the current pass, or the first of a new one.
    fn next_file(&mut self, view: &View, now: Duration) -> Option<u64> {
        if self.pass.is_empty() {
            self.pass.extend(StoredValues::of(view).files());
            self.pass.reverse();
        }
        let file = self.pass.pop()?;
        if basics::planted("values-not-checked") {
            return None;
        }
        if self.pass.is_empty() {
            // The count is published with the result of this last file.
            self.report.passes += 1;
            self.verify_at = now + self.pass_pause;
        }
        Some(file)
    }

    fn verify(&mut self, view: &Arc<View>, ids: Vec<u64>, now: Duration) {
        let files = Arc::clone(&self.files);
        let view = Arc::clone(view);
        self.spawn("scrub", now, move || files.verify(&view, &ids));
    }

    fn spawn(
        &mut self,
        name: &'static str,
        now: Duration,
        work: impl FnOnce() -> Done + Send + 'static,
    ) {
        let (done, job) = oneshot::channel();
        self.job = Some(job);
        self.job_began = now;
        // A failed spawn drops `done`, which fails the job.
        if let Err(error) = self.spawner.run(name, Box::new(move || drop(done.send(work())))) {
            tracing::warn!(%error, "cannot start the thread that checks values");
        }
    }
}

/// What a job needs to read value files.
struct Verifier {
    folder: ValueFolder,
    failed: FailedReads,
    encryption: Encryption,
}

impl Verifier {
    fn verify(&self, view: &View, files: &[u64]) -> Done {
        let stored = StoredValues::of(view);
        let mut bytes = 0;
        let mut cost = 0;
        let mut damaged = Vec::new();
        'files: for &file in files {
            for kv in stored.in_file(file) {
                bytes += kv.value.len() as u64;
                cost += kv.value.len() as u64 + READ_COST;
                match stored.verify(&kv) {
                    // No descriptor is free. A suspect stays one, and is read again.
                    Some(_) if !self.failed.is_damage(&kv) => break 'files,
                    found => damaged.extend(found),
                }
            }
            // The failures of this very job have made the file a suspect, so this comes after the
            // reads. Otherwise a damaged file would be read again without end.
            self.failed.examined(file);

            // The keys of a file are read only at a start. Damage to them has to be found while
            // they are still in memory, from where a rewrite can save them.
            if stored.files().any(|current| current == file)
                && let Some(fault) = self.folder.verify_ends(file, &self.encryption)
                && self.failed.note_frail(file)
            {
                let cause = fault.into_cause();
                tracing::warn!(cause, "a value file has lost its keys and is written again");
            }
        }
        Done::Verified { bytes, cost, damaged }
    }

    /// Tries to heal `damaged`, and finds out what has come of it by reading the values again.
    fn heal(&self, copies: &Copies, view: &View, mut damaged: Vec<DamagedValue>) -> Done {
        let is_readable = |at| view.record(at).is_some_and(|kv| kv.read_value().is_ok());
        let mut all: BTreeSet<ModRevision> = damaged.iter().map(|value| value.at).collect();
        let find_all = || {
            // Any other failure is a lack of descriptors, for which each further read would wait
            // too.
            let is_damage = |value: &DamagedValue| {
                view.record(value.at).is_some_and(|kv| self.failed.is_damage(&kv))
            };
            StoredValues::of(view).damaged().take_while(is_damage).collect()
        };

        // A read can also fail for a reason that passes, such as a file that has been put back
        // since.
        damaged.retain(|value| !is_readable(value.at));
        let error =
            if damaged.is_empty() { None } else { copies.heal(view, &mut damaged, find_all).err() };

        all.extend(damaged.iter().map(|value| value.at));
        Done::Healed { readable: all.into_iter().filter(|at| is_readable(*at)).collect(), error }
    }
}
