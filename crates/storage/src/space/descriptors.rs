//! Bounds the descriptors that value files hold. A store can have more files than its process may
//! open, so those that were not read lately are closed, and opened again by name.
//!
//! The limit of descriptors belongs to the process, so all of its stores share one table.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use journal::file::{Access, DiskFile, lacks_descriptors};
use parking_lot::{Mutex, RwLock};
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::disk_path::DiskPath;

/// The pause of a read that can get no descriptor.
const RETRY: Duration = Duration::from_millis(20);
/// How long it waits in all.
const PATIENCE: Duration = Duration::from_secs(5);

/// The table of this process.
pub(super) static TABLE: Table = Table::new(usize::MAX, |path| path.open(Access::Read));

/// Sets how many value files this process keeps open. Until it is called there is no limit.
pub fn limit_open_value_files(limit: usize) {
    TABLE.0.lock().limit = limit;
}

/// All value files that have a reader.
pub(super) struct Table(Mutex<Files>);

struct Files {
    limit: usize,
    /// Opens a file for reading, unless a test makes it fail.
    open_file: fn(&DiskPath) -> io::Result<Arc<dyn DiskFile>>,
    /// Every file that has a [`Descriptor`], open or not.
    by_path: BTreeMap<PathBuf, Vec<Arc<Entry>>>,
    /// The open files that may be closed, the next candidate first.
    closable: VecDeque<Arc<Entry>>,
    /// The open files that have lost their name.
    kept: Vec<Arc<Entry>>,
}

struct Entry {
    path: DiskPath,
    /// Changes only under the table's lock. A read in progress has its own reference.
    file: RwLock<Option<Arc<dyn DiskFile>>>,
    /// Set by each read, and cleared when the file is considered for closing.
    was_read: AtomicBool,
}

/// Access to one value file, whether it is open at the moment or not.
pub(crate) struct Descriptor {
    table: &'static Table,
    entry: Arc<Entry>,
}

impl Table {
    const fn new(limit: usize, open_file: fn(&DiskPath) -> io::Result<Arc<dyn DiskFile>>) -> Self {
        Self(Mutex::new(Files {
            limit,
            open_file,
            by_path: BTreeMap::new(),
            closable: VecDeque::new(),
            kept: Vec::new(),
        }))
    }

    fn add(&'static self, path: &DiskPath, file: Option<Arc<dyn DiskFile>>) -> Descriptor {
        // The temporary files of subcommands have no name by which to open them again.
        let has_name = file.as_ref().is_some_and(|file| file.has_name());
        let entry = Arc::new(Entry {
            path: path.to_owned(),
            file: RwLock::new(file),
            was_read: AtomicBool::new(false),
        });

        let mut files = self.0.lock();
        files.by_path.entry(path.to_path_buf()).or_default().push(Arc::clone(&entry));
        if has_name {
            files.opened(&entry);
        }
        Descriptor { table: self, entry }
    }

    /// True while a state or a view refers to the file.
    pub(super) fn has_readers(&self, path: &Path) -> bool {
        self.0.lock().by_path.contains_key(path)
    }

    /// Keeps the file open for as long as it has readers, so that it can be removed: without its
    /// name it could not be opened again. False if such files have used up their half of the limit,
    /// or if it cannot be opened.
    pub(super) fn keep_open(&self, path: &Path) -> bool {
        let mut files = self.0.lock();
        for entry in files.by_path.get(path).cloned().unwrap_or_default() {
            if files.kept.len() >= files.limit / 2 || files.open(&entry).is_err() {
                return false;
            }
            files.closable.retain(|other| !Arc::ptr_eq(other, &entry));
            files.kept.push(entry);
        }
        true
    }
}

impl Files {
    /// Opens the file, closing others if the process has no descriptor left.
    fn open(&mut self, entry: &Arc<Entry>) -> io::Result<Arc<dyn DiskFile>> {
        // Another thread may have opened it while this one waited for the table's lock.
        if let Some(file) = entry.file.read().clone() {
            return Ok(file);
        }

        let file = loop {
            match (self.open_file)(&entry.path) {
                Err(error) if lacks_descriptors(&error) && self.close_one() => {}
                result => break result?,
            }
        };
        *entry.file.write() = Some(Arc::clone(&file));
        self.opened(entry);
        Ok(file)
    }

    /// Counts an open file, and closes others to stay within the limit.
    fn opened(&mut self, entry: &Arc<Entry>) {
        while self.closable.len() + self.kept.len() >= self.limit && self.close_one() {}
        self.closable.push_back(Arc::clone(entry));
    }

    /// Closes a file, if possible one that was not read since it was last considered. False if none
    /// is open.
    fn close_one(&mut self) -> bool {
        for _ in 0..self.closable.len() {
            if !self.closable[0].was_read.swap(false, Relaxed) {
                break;
            }
            self.closable.rotate_left(1);
        }
        let Some(entry) = self.closable.pop_front() else { return false };
        *entry.file.write() = None;
        true
    }
}

impl Descriptor {
    /// Takes over `file`, which was opened from `path`. Without one, every read tries to open it.
    pub(crate) fn new(path: &DiskPath, file: Option<Arc<dyn DiskFile>>) -> Self {
        TABLE.add(path, file)
    }

    /// The open file. Does not wait for a descriptor.
    pub(crate) fn try_get(&self) -> io::Result<Arc<dyn DiskFile>> {
        // Reads on many threads would contend for the flag if each of them wrote it.
        if !self.entry.was_read.load(Relaxed) {
            self.entry.was_read.store(true, Relaxed);
        }

        if let Some(file) = self.entry.file.read().clone() {
            return Ok(file);
        }
        self.table.0.lock().open(&self.entry)
    }

    /// The open file. If the machine has no descriptor to give, this waits some seconds for one,
    /// because a member that cannot read a value during apply has to start again.
    pub(crate) fn get(&self) -> io::Result<Arc<dyn DiskFile>> {
        self.get_within(PATIENCE)
    }

    fn get_within(&self, patience: Duration) -> io::Result<Arc<dyn DiskFile>> {
        match self.try_get() {
            Err(error) if lacks_descriptors(&error) => {
                tracing::warn!(%error, "a read waits for a file descriptor");
            }
            result => return result,
        }

        let deadline = Instant::now() + patience;
        let wait = || loop {
            std::thread::sleep(RETRY);
            match self.try_get() {
                Err(error) if lacks_descriptors(&error) && Instant::now() < deadline => {}
                result => return result,
            }
        };
        // The other tasks of this thread may be those that close a connection.
        match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(wait),
            _ => wait(),
        }
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        let is_other = |other: &Arc<Entry>| !Arc::ptr_eq(other, &self.entry);
        let mut files = self.table.0.lock();
        files.closable.retain(is_other);
        files.kept.retain(is_other);
        if let Some(entries) = files.by_path.get_mut(&*self.entry.path) {
            entries.retain(is_other);
            if entries.is_empty() {
                files.by_path.remove(&*self.entry.path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;

    use rustix::io::Errno;

    use super::*;

    #[test]
    fn any_number_of_files_is_read_through_a_few_descriptors() {
        static SMALL: Table = Table::new(4, |path| path.open(Access::Read));
        let dir = tempfile::tempdir().unwrap();
        let path = |number: u8| DiskPath::real(dir.path().join(number.to_string()));
        let add = |number| {
            path(number).write(Access::Replace, &[number]).unwrap();
            SMALL.add(&path(number), Some(path(number).open(Access::Read).unwrap()))
        };
        let descriptors: Vec<_> = (0..20).map(add).collect();

        // Half of the limit is for files that are removed while they have readers.
        for number in 0..2 {
            assert!(SMALL.keep_open(&path(number)));
            path(number).remove().unwrap();
        }
        assert!(!SMALL.keep_open(&path(2)));

        for number in (0..20).chain((0..20).rev()) {
            let mut byte = [0];
            descriptors[usize::from(number)].get().unwrap().read_exact_at(0, &mut byte).unwrap();
            assert_eq!(byte, [number]);
            let open = descriptors.iter().filter(|it| it.entry.file.read().is_some()).count();
            assert!(open <= 4, "{open} files are open");
        }

        assert!(SMALL.has_readers(&path(2)));
        drop(descriptors);
        assert!(!SMALL.has_readers(&path(2)));
    }

    #[test]
    fn a_read_waits_for_a_descriptor_but_not_for_ever() {
        static REFUSALS: AtomicU32 = AtomicU32::new(u32::MAX);
        static STARVED: Table = Table::new(4, |path| {
            match REFUSALS.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)) {
                Ok(_) => Err(Errno::MFILE.into()),
                Err(_) => path.open(Access::Read),
            }
        });
        let file = tempfile::NamedTempFile::new().unwrap();
        let descriptor = STARVED.add(&DiskPath::real(file.path()), None);

        assert!(descriptor.try_get().is_err_and(|error| lacks_descriptors(&error)));
        assert!(descriptor.get_within(2 * RETRY).is_err_and(|error| lacks_descriptors(&error)));

        REFUSALS.store(3, Relaxed);
        descriptor.get_within(Duration::from_secs(600)).unwrap();
    }
}
