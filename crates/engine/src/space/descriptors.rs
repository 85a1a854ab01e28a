//! Bounds the descriptors that value files hold. A store can have more files than its process may open, so those that
//! were not read lately are closed, and opened again by name.
//!
//! The limit of descriptors belongs to the process, so all of its stores share one table.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use journal::file::lacks_descriptors;
use parking_lot::{Mutex, RwLock};
use tokio::runtime::{Handle, RuntimeFlavor};

/// The pause of a read that can get no descriptor.
const RETRY: Duration = Duration::from_millis(20);

pub(super) static TABLE: Table = Table::new(usize::MAX);

/// Sets how many value files this process keeps open. Until it is called there is no limit.
pub fn limit_open_value_files(limit: usize) {
    TABLE.0.lock().limit = limit;
}

/// All value files that have a reader.
pub(super) struct Table(Mutex<Files>);

struct Files {
    limit: usize,
    by_path: BTreeMap<PathBuf, Vec<Arc<Entry>>>,
    /// The open files that may be closed, the next candidate first.
    closable: VecDeque<Arc<Entry>>,
    /// The open files that have lost their name.
    kept: Vec<Arc<Entry>>,
}

struct Entry {
    path: PathBuf,
    /// Changes only under the table's lock. A read in progress has its own reference.
    file: RwLock<Option<Arc<File>>>,
    was_read: AtomicBool,
}

/// Access to one value file, whether it is open at the moment or not.
pub(crate) struct Descriptor {
    table: &'static Table,
    entry: Arc<Entry>,
}

impl Table {
    const fn new(limit: usize) -> Self {
        let by_path = BTreeMap::new();
        Self(Mutex::new(Files { limit, by_path, closable: VecDeque::new(), kept: Vec::new() }))
    }

    fn add(&'static self, path: &Path, file: File) -> Descriptor {
        // The temporary files of subcommands have no name by which to open them again.
        let has_name = file.metadata().is_ok_and(|metadata| metadata.nlink() > 0);
        let entry = Arc::new(Entry {
            path: path.to_owned(),
            file: RwLock::new(Some(Arc::new(file))),
            was_read: AtomicBool::new(false),
        });

        let mut files = self.0.lock();
        files.by_path.entry(path.to_owned()).or_default().push(Arc::clone(&entry));
        if has_name {
            files.opened(&entry);
        }
        Descriptor { table: self, entry }
    }

    /// True while a state or a view refers to the file.
    pub(super) fn has_readers(&self, path: &Path) -> bool {
        self.0.lock().by_path.contains_key(path)
    }

    /// Keeps the file open for as long as it has readers, so that it can be removed. False if such files have used up
    /// their half of the limit, or if it cannot be opened.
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
    fn open(&mut self, entry: &Arc<Entry>) -> io::Result<Arc<File>> {
        if let Some(file) = entry.file.read().clone() {
            return Ok(file);
        }
        let file = loop {
            match File::open(&entry.path) {
                Err(error) if lacks_descriptors(&error) && self.close_one() => {}
                result => break Arc::new(result?),
            }
        };
        *entry.file.write() = Some(Arc::clone(&file));
        self.opened(entry);
        Ok(file)
    }

    fn opened(&mut self, entry: &Arc<Entry>) {
        while self.closable.len() + self.kept.len() >= self.limit && self.close_one() {}
        self.closable.push_back(Arc::clone(entry));
    }

    /// Closes a file, if possible one that was not read since it was last considered. False if none is open.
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
    /// Takes over `file`, which was opened from `path`.
    pub(crate) fn new(path: &Path, file: File) -> Self {
        TABLE.add(path, file)
    }

    /// The open file. If the machine has no descriptor to give, this waits for one: an error would be taken for damage,
    /// and a command that is being applied cannot be refused.
    pub(crate) fn get(&self) -> io::Result<Arc<File>> {
        if !self.entry.was_read.load(Relaxed) {
            self.entry.was_read.store(true, Relaxed);
        }
        if let Some(file) = self.entry.file.read().clone() {
            return Ok(file);
        }

        let open = || self.table.0.lock().open(&self.entry);
        match open() {
            Err(error) if lacks_descriptors(&error) => {
                tracing::warn!(%error, "a read waits for a file descriptor");
            }
            result => return result,
        }
        let wait = || loop {
            std::thread::sleep(RETRY);
            match open() {
                Err(error) if lacks_descriptors(&error) => {}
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
        if let Some(entries) = files.by_path.get_mut(&self.entry.path) {
            entries.retain(is_other);
            if entries.is_empty() {
                files.by_path.remove(&self.entry.path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    #[test]
    fn any_number_of_files_is_read_through_a_few_descriptors() {
        static SMALL: Table = Table::new(4);
        let dir = tempfile::tempdir().unwrap();
        let path = |number: u8| dir.path().join(number.to_string());
        let add = |number| {
            std::fs::write(path(number), [number]).unwrap();
            SMALL.add(&path(number), File::open(path(number)).unwrap())
        };
        let descriptors: Vec<_> = (0..20).map(add).collect();

        // Half of the limit is for files that are removed while they have readers.
        for number in 0..2 {
            assert!(SMALL.keep_open(&path(number)));
            std::fs::remove_file(path(number)).unwrap();
        }
        assert!(!SMALL.keep_open(&path(2)));

        for number in (0..20).chain((0..20).rev()) {
            let mut byte = [0];
            descriptors[usize::from(number)].get().unwrap().read_exact_at(&mut byte, 0).unwrap();
            assert_eq!(byte, [number]);
            let open = descriptors.iter().filter(|it| it.entry.file.read().is_some()).count();
            assert!(open <= 4, "{open} files are open");
        }

        assert!(SMALL.has_readers(&path(2)));
        drop(descriptors);
        assert!(!SMALL.has_readers(&path(2)));
    }
}
