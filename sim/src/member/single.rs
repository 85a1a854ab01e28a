//! One server on the file journal over a simulated disk. Each start checks the recovered log
//! against all acknowledged entries: it must hold all of them, or a prefix if the disk lies about
//! syncs.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use engine::Engine;
use futures::future::BoxFuture;
use futures::{FutureExt, executor::block_on};
use journal::file::{ManualDriver, Reserve};
use journal::{
    Append, Body, FileJournal, FileOptions, Journal, JournalError, Nonce, Opening, Record, Slot,
    StoreFailure, Successor,
};
use parking_lot::Mutex;
use server::member::MemberError;

use crate::machine::checkpoint_dir::CheckpointDir;
use crate::machine::database::Database;
use crate::machine::disk::SimDisk;
use crate::machine::journal_thread::JournalThread;
use crate::machine::net::Net;
use crate::machine::volume::Volume;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::Nanos;
use crate::runtime::{entropy, heap};
use crate::truth::{pack_digest, replay};

/// The journal's directory on the simulated disk.
const FOLDER: &str = "/data";
const READ: usize = 1 << 20;

/// The appends of the current process.
#[derive(Default)]
struct Appends {
    /// The body of each append by slot and nonce.
    submitted: BTreeMap<(Slot, u128), Bytes>,
    /// Committed entries whose predecessor has not been reported as committed yet.
    out_of_order: BTreeMap<Slot, Record>,
}

/// The server's machine, which outlives its processes.
#[derive(Clone)]
pub(crate) struct SingleServer {
    pub(crate) disk: SimDisk,
    /// If set, the journal is not on `disk` but here, beside the other files.
    pub(crate) volume: Option<Volume>,
    node: Node,
    net: Net,
    database: Arc<Mutex<Database>>,
    checkpoint_dir: Arc<Mutex<CheckpointDir>>,
    appends: Arc<Mutex<Appends>>,
    segment_bytes: u64,
    /// The next crash within a step is a machine crash.
    pub(crate) crashes_machine: Arc<AtomicBool>,
    /// Violations found during recovery.
    findings: Arc<Mutex<Vec<String>>>,
    /// The server rightly refused to start because synced data was lost.
    refused: Arc<AtomicBool>,
}

impl SingleServer {
    pub(crate) fn new(
        node: Node,
        net: &Net,
        database: &Arc<Mutex<Database>>,
        folder: &Path,
        (mut rng, lies): (Rng, bool),
    ) -> Self {
        database.lock().is_single = true;
        let segment_bytes = *rng.pick(&[8 << 10, 16 << 10, 64 << 10, 256 << 10]);
        let disk = SimDisk::new(node, net, rng, lies);
        let checkpoint_dir = CheckpointDir::new(folder.join("checkpoints"), disk.clone());
        let checkpoint_dir = Arc::new(Mutex::new(checkpoint_dir));
        let handler = Arc::clone(&checkpoint_dir);
        entropy::on_sync(Some(Box::new(move |file| handler.lock().sync(file))));
        Self {
            disk,
            volume: None,
            node,
            net: net.clone(),
            database: Arc::clone(database),
            checkpoint_dir,
            appends: Arc::default(),
            segment_bytes,
            crashes_machine: Arc::default(),
            findings: Arc::default(),
            refused: Arc::default(),
        }
    }

    /// Puts all files of the server on a volume that can be filled, and that never loses power.
    pub(crate) fn move_to(&mut self, volume: Volume) {
        let handler = volume.clone();
        entropy::on_write(Some(Box::new(move |file, slot, length| {
            handler.admits_write(file, slot, length)
        })));
        entropy::on_sync(None);

        // The size of a piece of the reserve, and one that takes more than a piece.
        self.segment_bytes = self.disk.with_rng(|rng| *rng.pick(&[1 << 20, 2 << 20]));
        self.volume = Some(volume);
    }

    /// The reserve of a new process. Only a volume has one, because only there all files share
    /// their space.
    pub(crate) fn reserve(&self) -> Reserve {
        match &self.volume {
            Some(volume) => Reserve::new(Arc::new(volume.clone()), volume.folder()),
            None => Reserve::default(),
        }
    }

    /// Notes that a byte of a checkpoint or value file has changed without a write.
    pub(crate) fn changed_on_disk(&self, path: &Path, offset: u64, byte: u8) {
        self.checkpoint_dir.lock().changed_on_disk(path, offset, byte);
    }

    /// Takes the violations found since the last call.
    pub(crate) fn findings(&self) -> Vec<String> {
        std::mem::take(&mut self.findings.lock())
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.refused.load(Ordering::Relaxed)
    }

    fn report(&self, what: String) {
        self.findings.lock().push(format!("{}: {what}", self.node));
    }

    pub(crate) fn crashed(&self, with_machine: bool) {
        self.disk.killed();
        if with_machine {
            self.disk.power_lost();
            self.checkpoint_dir.lock().power_lost();
            let mut net = self.net.0.lock();
            net.counts.power_losses += 1;
            net.trace.record(self.node, format_args!("loses what was not synced"));
        }
    }

    /// Opens the journal and starts its thread.
    ///
    /// # Errors
    /// If the journal cannot be opened or read.
    pub(crate) fn open(
        &self,
        engine: &engine::Options,
    ) -> Result<(Arc<dyn Journal>, JournalThread), String> {
        let options = FileOptions {
            segment_bytes: self.segment_bytes,
            retry_full: Duration::from_millis(500),
            failure: engine.failure.clone(),
            reserve: engine.reserve.clone(),
            ..FileOptions::default()
        };
        let opened = match &self.volume {
            Some(volume) => ManualDriver::open(Arc::new(volume.clone()), volume.folder(), options),
            None => ManualDriver::open(Arc::new(self.disk.clone()), Path::new(FOLDER), options),
        };
        let (journal, driver, opening) = opened.map_err(|error| {
            if matches!(error, JournalError::Damaged(_) | JournalError::Occupied(_)) {
                self.refuse(&error.to_string());
            }
            format!("the journal does not open: {error}")
        })?;
        heap::uncharged(|| self.check_recovered_log(&journal, &opening))?;
        let due = Arc::new(AtomicBool::new(false));
        let trace = self.net.0.lock().trace.clone();
        let journal_thread = JournalThread::new(self.node, driver, Arc::clone(&due), trace);
        let database = Arc::clone(&self.database);
        let appends = Arc::clone(&self.appends);
        Ok((Arc::new(Recording { journal, due, database, appends }), journal_thread))
    }

    /// Records a refused start, which is a violation unless the disk lost synced data.
    pub(crate) fn refuse(&self, reason: &str) {
        self.net.0.lock().trace.record(self.node, format_args!("start refused: {reason}"));
        if self.disk.has_lost() {
            self.net.0.lock().counts.starts_refused += 1;
            self.refused.store(true, Ordering::Relaxed);
        } else {
            self.report(format!("start refused although the disk lost no synced data: {reason}"));
        }
    }

    /// Treats a failure to open the engine as a refused start, unless it is transient.
    pub(crate) fn not_opened(&self, error: &MemberError) {
        let reason = &error.to_string();
        let is_transient = matches!(error, MemberError::Failed(StoreFailure::Disk(_)))
            || ["unavailable", "full", "(os error"].iter().any(|word| reason.contains(word));
        let is_dead = self.net.0.lock().machine(self.node).is_dead;
        if !is_transient && !is_dead {
            self.refuse(reason);
        }
    }

    /// Checks the recovered log against all earlier appends.
    fn check_recovered_log(&self, journal: &FileJournal, opening: &Opening) -> Result<(), String> {
        let records = read_all(journal, opening)?;
        let Appends { submitted, .. } = std::mem::take(&mut *self.appends.lock());
        let mut database = self.database.lock();
        let committed = &mut database.committed;
        let last = committed.last().map_or(Slot(0), |record| record.slot);
        {
            let mut net = self.net.0.lock();
            net.counts.opens += 1;
            net.counts.cuts += u64::from(opening.cut.is_some());
            let Opening { first, tail, cut, .. } = opening;
            let cut = cut.as_ref().map(|cut| cut.bytes);
            let sum = format_args!("opens its journal, {first} to {tail}, cut {cut:?}");
            net.trace.record(self.node, sum);
        }
        if opening.tail <= last {
            let lost = format!("slots {} to {last} were durable and are missing", opening.tail);
            if self.disk.has_lost() {
                self.net.0.lock().counts.prefix_recoveries += 1;
            } else {
                self.report(lost);
            }
            committed.retain(|record| record.slot < opening.tail);
        }
        for record in records {
            let slot = record.slot;
            let known = committed.get((slot.0 - 1) as usize);
            let is_valid = match known {
                Some(known) => *known == record,
                None => submitted.get(&(slot, record.nonce.0)) == Some(&record.body),
            };
            if !is_valid {
                self.report(format!("slot {slot} differs from the last entry appended to it"));
            }
            match known {
                None if slot.0 == committed.len() as u64 + 1 => committed.push(record),
                None => self.report(format!("the slots before {slot} are not there")),
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Checks the recovered state against the replayed journal.
    pub(crate) async fn check(self, engine: Engine) {
        let result = engine.inspect(|state| (state.slot(), state.checkpoint().try_digest())).await;
        let Ok((slot, digest)) = result else { return };
        let _charging = heap::charge(None);

        // A state with a flipped bit has no digest. It is compared at the end, when the bit is put
        // back.
        let differs = |replayed| {
            digest.as_ref().is_ok_and(|digest| pack_digest(*digest) != pack_digest(replayed))
        };
        let bodies: Vec<_> = {
            let database = self.database.lock();
            let known = database.committed.iter().filter(|record| record.slot.0 <= slot.0);
            known.map(|record| (record.slot, record.body.clone())).collect()
        };
        match replay(&bodies) {
            Ok(replayed) if replayed.position != slot.0 => {
                self.report(format!(
                    "the state is at slot {slot}, but not all earlier slots were committed"
                ));
            }
            Ok(replayed) if differs(replayed.digest) => {
                self.report(format!("the state at slot {slot} is not the journal's"));
            }
            Ok(_) => {}
            Err(reason) => self.report(format!("the journal cannot be replayed: {reason}")),
        }
    }

    pub(crate) fn heal(&self) {
        self.disk.set_faults(|faults| *faults = Default::default());
    }

    /// Returns the end time of a fault that starts now.
    pub(crate) fn until(&self, duration: Nanos) -> Nanos {
        self.net.0.lock().now + duration
    }
}

fn read_all(journal: &FileJournal, opening: &Opening) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    let mut next = opening.first;
    while next < opening.tail {
        let found = block_on(journal.read(next, READ)).map_err(|error| error.to_string())?;
        next = found.last().map_or(next, |record| record.slot.next());
        if found.is_empty() {
            return Err(format!("slot {next} lies before the tail and is not there"));
        }
        records.extend(found);
    }
    Ok(records)
}

/// A journal wrapper that records appends and commits.
struct Recording {
    journal: FileJournal,
    due: Arc<AtomicBool>,
    database: Arc<Mutex<Database>>,
    appends: Arc<Mutex<Appends>>,
}

impl Recording {
    fn record_commit(&self, record: Record) {
        let _charging = heap::charge(None);
        let mut appends = self.appends.lock();
        let mut database = self.database.lock();
        appends.out_of_order.insert(record.slot, record);
        while let Some(record) =
            appends.out_of_order.remove(&Slot(database.committed.len() as u64 + 1))
        {
            database.committed.push(record);
        }
    }
}

impl Journal for Recording {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        // A copy, because a shared body would stay on the server's account for the whole run.
        let copy = heap::uncharged(|| Bytes::copy_from_slice(&body));
        heap::uncharged(|| self.appends.lock().submitted.insert((slot, nonce.0), copy.clone()));

        let append = self.journal.append(slot, nonce, body);
        self.due.store(true, Ordering::Relaxed);
        async move {
            let outcome = append.await;
            if matches!(outcome, Append::Committed) {
                self.record_commit(Record { slot, nonce, body: copy });
            }
            outcome
        }
        .boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        self.journal.read(from, limit)
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.journal.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.journal.tail()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.journal.trim(before)
    }

    fn start_segment(&self) {
        self.journal.start_segment();
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.due.store(true, Ordering::Relaxed);
        self.journal.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.journal.successor()
    }
}
