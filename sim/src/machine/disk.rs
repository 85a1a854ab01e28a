//! An in-memory disk. A machine crash loses unsynced sectors and directory changes at random. The
//! disk can be full, slow, fail, or lie about a sync. Every change counts as an effect of the
//! process, and so is a possible crash point.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use journal::file::{Disk, DiskFile, Lock};
use parking_lot::Mutex;

use super::journal_thread;
use super::net::Net;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos};

/// The unit that the device writes atomically.
const SECTOR: usize = 512;

/// The active faults of a disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskFaults {
    /// No file can grow until this time.
    pub(crate) full: Nanos,
    /// The end time of slow syncs, and their maximum duration.
    pub(crate) slow: (Nanos, Nanos),
    /// Reads may fail until this time.
    pub(crate) reads: Nanos,
    /// The number of writes that succeed before one fails.
    pub(crate) write: Option<u64>,
    /// The same for syncs.
    pub(crate) sync: Option<u64>,
    /// The number of operations after which the process crashes.
    pub(crate) crash_after: Option<u64>,
    /// Becomes `crash_after` when a sync fails.
    pub(crate) crash_after_failed_sync: Option<u64>,
}

#[derive(Default)]
struct File {
    /// The content in the page cache.
    now: Vec<u8>,
    /// The content on the device.
    durable: Vec<u8>,
    /// The sectors that await writeback.
    dirty: BTreeSet<usize>,
}

impl File {
    fn write(&mut self, offset: usize, bytes: &[u8], rng: &mut Rng) {
        let end = offset + bytes.len();
        self.now.resize(self.now.len().max(end), 0);
        for sector in offset / SECTOR..end.div_ceil(SECTOR) {
            // The kernel may have written back the previous content.
            if self.dirty.contains(&sector) && rng.chance(250) {
                self.write_back(sector);
            }
            self.dirty.insert(sector);
        }
        self.now[offset..end].copy_from_slice(bytes);
    }

    /// Writes one sector back.
    fn write_back(&mut self, sector: usize) {
        let from = sector * SECTOR;
        let to = (sector * SECTOR + SECTOR).min(self.now.len());
        self.durable.resize(self.durable.len().max(to), 0);
        self.durable[from..to].copy_from_slice(&self.now[from..to]);
    }

    fn sync(&mut self) {
        for sector in std::mem::take(&mut self.dirty) {
            self.write_back(sector);
        }
        self.durable.resize(self.now.len(), 0);
    }

    /// Writes back each dirty sector with probability `kept` / 1000 and marks all clean.
    fn write_back_some(&mut self, kept: u64, rng: &mut Rng) {
        for sector in std::mem::take(&mut self.dirty) {
            if rng.chance(kept) {
                self.write_back(sector);
            }
        }
    }
}

enum DirChange {
    Created(PathBuf, u64),
    Renamed(PathBuf, PathBuf, u64),
    Removed(PathBuf),
}

type Names = BTreeMap<PathBuf, u64>;

struct Inner {
    rng: Rng,
    files: BTreeMap<u64, File>,
    created: u64,
    names: Names,
    durable: Names,
    /// Directory changes since the last directory sync.
    pending: Vec<DirChange>,
    faults: DiskFaults,
    /// The minimum and maximum duration of a normal sync.
    usual: (Nanos, Nanos),
    /// Lying syncs per thousand.
    lies: u64,
    /// A power loss followed a lying sync, so synced data may be gone.
    has_lost: bool,
    has_lied: bool,
    /// The number of directory syncs.
    names_synced: u64,
    is_locked: Arc<AtomicBool>,
}

/// A handle to a simulated disk. Clones share the disk.
#[derive(Clone)]
pub(crate) struct SimDisk {
    node: Node,
    net: Net,
    inner: Arc<Mutex<Inner>>,
}

impl SimDisk {
    pub(crate) fn new(node: Node, net: &Net, mut rng: Rng, lies: bool) -> Self {
        let quick = rng.between(20, 2_000) * 1_000;
        let inner = Inner {
            usual: (quick, quick + rng.below(4_000) * 1_000),
            lies: if lies { *rng.pick(&[20, 200, 1000]) } else { 0 },
            rng,
            files: BTreeMap::new(),
            created: 0,
            names: Names::new(),
            durable: Names::new(),
            pending: Vec::new(),
            faults: DiskFaults::default(),
            has_lost: false,
            has_lied: false,
            names_synced: 0,
            is_locked: Arc::default(),
        };
        Self { node, net: net.clone(), inner: Arc::new(Mutex::new(inner)) }
    }

    pub(crate) fn set_faults(&self, change: impl FnOnce(&mut DiskFaults)) {
        change(&mut self.inner.lock().faults);
    }

    /// Returns true if synced data may have been lost.
    pub(crate) fn has_lost(&self) -> bool {
        self.inner.lock().has_lost
    }

    /// Handles a process crash. The page cache survives.
    pub(crate) fn killed(&self) {
        let mut inner = self.inner.lock();
        inner.is_locked = Arc::default();
        inner.faults.crash_after = None;
    }

    /// Handles a machine crash: some or all unsynced changes are lost.
    pub(crate) fn power_lost(&self) {
        let mut inner = self.inner.lock();
        let Inner { rng, files, names, durable, pending, has_lost, has_lied, .. } = &mut *inner;
        let kept = *rng.pick(&[0, 100, 500, 900, 1000]);
        for change in pending.drain(..).filter(|_| rng.chance(kept)).collect::<Vec<_>>() {
            change.apply(durable);
        }
        names.clone_from(durable);
        for file in files.values_mut() {
            file.write_back_some(kept, rng);
            file.now.clone_from(&file.durable);
        }
        let named: BTreeSet<u64> = names.values().copied().collect();
        files.retain(|number, _| named.contains(number));
        *has_lost |= *has_lied;
    }

    /// Picks the duration of a sync.
    fn sync_latency(&self) -> Nanos {
        let now = self.net.0.lock().now;
        let mut inner = self.inner.lock();
        let (until, duration) = inner.faults.slow;
        let (least, most) = inner.usual;
        if now < until { inner.rng.below(duration) } else { inner.rng.between(least, most) }
    }

    /// Counts an effect, and fails if the process has crashed.
    fn effect(&self) -> io::Result<()> {
        let dies = count_down(&mut self.inner.lock().faults.crash_after);
        let mut net = self.net.0.lock();
        net.machine(self.node).is_dead |= dies;
        let is_alive = net.effect(self.node);
        if is_alive { Ok(()) } else { Err(process_ended()) }
    }

    fn is_full(&self) -> bool {
        let now = self.net.0.lock().now;
        now < self.inner.lock().faults.full
    }

    /// Counts a sync and applies the active faults. Also used for checkpoint files.
    pub(crate) fn try_sync(&self) -> io::Result<()> {
        self.effect()?;
        if count_down(&mut self.inner.lock().faults.sync) {
            self.net.0.lock().counts.disk_sync_errors += 1;
            self.set_faults(|faults| {
                faults.crash_after = faults.crash_after_failed_sync.take().or(faults.crash_after);
            });
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        Ok(())
    }

    /// Like [`SimDisk::try_sync`], but also fails on a full disk.
    pub(crate) fn try_write_back(&self) -> io::Result<()> {
        self.try_sync()?;
        if self.is_full() {
            self.net.0.lock().counts.disk_full += 1;
            return Err(io::Error::from_raw_os_error(libc::ENOSPC));
        }
        Ok(())
    }

    /// Decides if this sync is acknowledged without being performed.
    pub(crate) fn lies(&self) -> bool {
        let mut inner = self.inner.lock();
        let rates = inner.lies;
        let lies = rates > 0 && inner.rng.chance(rates);
        inner.has_lied |= lies;
        drop(inner);
        self.net.0.lock().counts.disk_lies += u64::from(lies);
        lies
    }

    /// The number of directory syncs so far.
    pub(crate) fn names_synced(&self) -> u64 {
        self.inner.lock().names_synced
    }

    /// Runs a closure with the disk's random number generator.
    pub(crate) fn with_rng<T>(&self, pick: impl FnOnce(&mut Rng) -> T) -> T {
        pick(&mut self.inner.lock().rng)
    }
}

impl DirChange {
    fn apply(self, names: &mut Names) {
        match self {
            Self::Created(path, file) => drop(names.insert(path, file)),
            Self::Renamed(from, to, file) => {
                if names.get(&from) == Some(&file) {
                    names.remove(&from);
                }
                names.insert(to, file);
            }
            Self::Removed(path) => drop(names.remove(&path)),
        }
    }
}

/// Counts down, and returns true once when the counter runs out.
fn count_down(left: &mut Option<u64>) -> bool {
    match left {
        Some(0) => left.take().is_some(),
        Some(n) => {
            *n -= 1;
            false
        }
        None => false,
    }
}

fn process_ended() -> io::Error {
    io::Error::other("the process has ended")
}

impl Disk for SimDisk {
    fn create_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let inner = self.inner.lock();
        let here = inner.names.keys().filter(|path| path.parent() == Some(dir));
        let names = here.filter_map(|path| path.file_name());
        Ok(names.map(|name| name.to_string_lossy().into_owned()).collect())
    }

    fn exists(&self, path: &Path) -> bool {
        self.inner.lock().names.contains_key(path)
    }

    fn lock(&self, _: &Path) -> io::Result<Lock> {
        let locked = Arc::clone(&self.inner.lock().is_locked);
        if locked.swap(true, Ordering::Relaxed) {
            return Ok(Lock::Theirs("a process that has not ended".into()));
        }
        Ok(Lock::Ours(Box::new(LockGuard(locked))))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.effect()?;
        let mut inner = self.inner.lock();
        inner.created += 1;
        let number = inner.created;
        inner.files.insert(number, File::default());
        inner.names.insert(path.into(), number);
        inner.pending.push(DirChange::Created(path.into(), number));
        Ok(Arc::new(SimFile { disk: self.clone(), number }))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let number = *self.inner.lock().names.get(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(SimFile { disk: self.clone(), number }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.effect()?;
        let mut inner = self.inner.lock();
        let number = *inner.names.get(from).ok_or(io::ErrorKind::NotFound)?;
        let change = || DirChange::Renamed(from.into(), to.into(), number);
        change().apply(&mut inner.names);
        inner.pending.push(change());
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.effect()?;
        let mut inner = self.inner.lock();
        inner.names.remove(path).ok_or(io::ErrorKind::NotFound)?;
        inner.pending.push(DirChange::Removed(path.into()));
        Ok(())
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        if !journal_thread::wait(self.sync_latency()) {
            return Err(process_ended());
        }
        self.try_sync()?;
        if !self.lies() {
            let mut inner = self.inner.lock();
            inner.pending.clear();
            inner.durable = inner.names.clone();
            inner.names_synced += 1;
        }
        Ok(())
    }
}

struct LockGuard(Arc<AtomicBool>);

impl Drop for LockGuard {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

struct SimFile {
    disk: SimDisk,
    number: u64,
}

impl SimFile {
    fn with<T>(&self, work: impl FnOnce(&mut File, &mut Rng) -> T) -> io::Result<T> {
        let mut inner = self.disk.inner.lock();
        let Inner { files, rng, .. } = &mut *inner;
        let file = files.get_mut(&self.number).ok_or(io::ErrorKind::NotFound)?;
        Ok(work(file, rng))
    }
}

impl DiskFile for SimFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let slow = self.disk.with_rng(|rng| rng.chance(50));
        if slow && !journal_thread::wait(MILLISECOND) {
            return Err(process_ended());
        }
        self.disk.effect()?;
        let grows = offset + bytes.len() as u64 > self.size()?;
        if grows && self.disk.is_full() {
            self.disk.net.0.lock().counts.disk_full += 1;
            return Err(io::ErrorKind::StorageFull.into());
        }
        if count_down(&mut self.disk.inner.lock().faults.write) {
            self.disk.net.0.lock().counts.disk_write_errors += 1;
            // A failed write may be partial.
            let part = self.disk.with_rng(|rng| rng.below(bytes.len() as u64 + 1)) as usize;
            self.with(|file, rng| file.write(offset as usize, &bytes[..part], rng))?;
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        self.with(|file, rng| file.write(offset as usize, bytes, rng))
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        let now = self.disk.net.0.lock().now;
        let failing = now < self.disk.inner.lock().faults.reads;
        if failing && self.disk.with_rng(|rng| rng.chance(300)) {
            self.disk.net.0.lock().counts.disk_read_errors += 1;
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        self.with(|file, _| {
            let from = (offset as usize).min(file.now.len());
            let read = into.len().min(file.now.len() - from);
            into[..read].copy_from_slice(&file.now[from..from + read]);
            read
        })
    }

    fn sync(&self) -> io::Result<()> {
        if !journal_thread::wait(self.disk.sync_latency()) {
            return Err(process_ended());
        }
        if let Err(error) = self.disk.try_sync() {
            if error.raw_os_error().is_some() {
                // Like Linux, mark the pages clean although they were not written.
                let kept = self.disk.with_rng(|rng| *rng.pick(&[0, 500, 900]));
                self.with(|file, rng| file.write_back_some(kept, rng))?;
            }
            return Err(error);
        }
        if self.disk.lies() { Ok(()) } else { self.with(|file, _| file.sync()) }
    }

    fn size(&self) -> io::Result<u64> {
        self.with(|file, _| file.now.len() as u64)
    }
}
