//! The production [`Disk`].
//!
//! Whole blocks of a segment are written with `O_DIRECT`: the page cache of a file that was filled
//! or read in large chunks has large folios, and a small write would dirty a whole one. Reads use
//! the cache; the kernel invalidates the affected pages before a direct write returns.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{
    Advice, CWD, FallocateFlags, OFlags, RenameFlags, fadvise, fallocate, renameat_with, statvfs,
};
use rustix::io::{Errno, retry_on_intr};

use super::cached::{self, Syncs, private, read_at};
use super::disk::{Access, BLOCK, Disk, DiskFile, Lock, Metadata, SyncDir, write_zeros};

/// How much is copied for one direct write.
const CHUNK_BYTES: usize = 1 << 20;

/// [`Disk`] on the operating system's files.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        create_dir(self, dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        fs::read_dir(dir)?
            .map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }

    fn lock(&self, path: &Path) -> io::Result<Lock> {
        let mut file = private().create(true).truncate(false).open(path)?;
        match file.try_lock() {
            Ok(()) => {
                // The pid is only informational, and a full disk must not prevent opening.
                drop(file.set_len(0).and_then(|()| write!(file, "{}", std::process::id())));
                Ok(Lock::Ours(Box::new(file)))
            }
            Err(TryLockError::WouldBlock) => {
                let mut holder = String::new();
                file.read_to_string(&mut holder)?;
                Ok(Lock::Theirs(format!("process {}", holder.trim())))
            }
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(RealFile::new(private().create(true).truncate(true).open(path)?, path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(RealFile::new(private().open(path)?, path)?))
    }

    fn open_cached(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        cached::open(path, access, Syncs::Done)
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        let found = fs::metadata(path)?;
        Ok(Metadata {
            bytes: found.len(),
            modified: found.modified().ok(),
            is_file: found.is_file(),
        })
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
    }

    fn remove_tree(&self, dir: &Path) -> io::Result<()> {
        fs::remove_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.prepare_sync_dir(dir)?()
    }

    fn prepare_sync_dir<'a>(&'a self, dir: &'a Path) -> io::Result<SyncDir<'a>> {
        let dir = File::open(dir)?;
        Ok(Box::new(move || dir.sync_all()))
    }

    fn available(&self, dir: &Path) -> Option<u64> {
        // Some network file systems report no size.
        let stats = statvfs(dir).ok().filter(|stats| stats.f_blocks > 0)?;
        Some(stats.f_bavail.saturating_mul(stats.f_frsize))
    }
}

/// Creates `dir` and its parents, and has `disk` sync the parent of each.
pub(super) fn create_dir(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    if dir.as_os_str().is_empty() || dir.is_dir() {
        return Ok(());
    }
    let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    create_dir(disk, parent)?;

    // Opened first: a later call would find the folder and take it for durable.
    let sync_parent = disk.prepare_sync_dir(parent)?;
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    sync_parent()
}

struct RealFile {
    file: File,
    /// The same file opened with `O_DIRECT`, if the file system supports it.
    direct: Option<File>,
    /// Set if the file system accepted `O_DIRECT` on open but refused a direct write.
    refused: AtomicBool,
}

impl RealFile {
    fn new(file: File, path: &Path) -> io::Result<Self> {
        let direct = match private().custom_flags(OFlags::DIRECT.bits().cast_signed()).open(path) {
            Ok(direct) => Some(direct),
            Err(error) if refuses_direct(&error) => None,
            Err(error) => return Err(error),
        };
        Ok(Self { file, direct, refused: AtomicBool::new(false) })
    }

    fn direct(&self) -> Option<&File> {
        if self.refused.load(Ordering::Relaxed) { None } else { self.direct.as_ref() }
    }
}

fn refuses_direct(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported)
}

/// Writes whole blocks through a block-aligned buffer.
fn write_direct(file: &File, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let block = BLOCK as usize;
    let mut memory = vec![0; bytes.len().min(CHUNK_BYTES) + block];
    let skip = memory.as_ptr().align_offset(block);
    let mut at = offset;
    for chunk in bytes.chunks(CHUNK_BYTES) {
        let aligned = &mut memory[skip..skip + chunk.len()];
        aligned.copy_from_slice(chunk);
        file.write_all_at(aligned, at)?;
        at += chunk.len() as u64;
    }
    Ok(())
}

impl DiskFile for RealFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let is_aligned = offset.is_multiple_of(BLOCK) && (bytes.len() as u64).is_multiple_of(BLOCK);
        if let Some(direct) = self.direct()
            && is_aligned
        {
            match write_direct(direct, offset, bytes) {
                Err(error) if refuses_direct(&error) => self.refused.store(true, Ordering::Relaxed),
                done => return done,
            }
        }
        self.file.write_all_at(bytes, offset)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        read_at(&self.file, offset, into)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()?;
        if self.direct().is_none() {
            // Best effort: large cached folios make later writes dirty more than they change.
            fadvise(&self.file, 0, None, Advice::DontNeed).ok();
        }
        Ok(())
    }

    fn has_name(&self) -> bool {
        self.file.metadata().is_ok_and(|metadata| metadata.nlink() > 0)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        let end = self.size()?;
        if size <= end {
            return Ok(());
        }
        match retry_on_intr(|| fallocate(&self.file, FallocateFlags::empty(), end, size - end)) {
            Err(Errno::OPNOTSUPP) => write_zeros(self, end..size),
            result => Ok(result?),
        }
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.set_len(size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reads(file: &RealFile, offset: u64, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        assert_eq!(file.read_at(offset, &mut bytes).expect("read"), length);
        bytes
    }

    /// Overlaps aligned and unaligned writes and checks that reads see the latest.
    fn assert_reads_match_writes(file: &RealFile) {
        let mut expected = vec![0; 3 * CHUNK_BYTES];
        let block = BLOCK as usize;
        let writes = [
            (0, 3 * CHUNK_BYTES),
            (block, block),
            (block + 5, 100),
            (block, block),
            (7, CHUNK_BYTES + 2 * block),
            (block, CHUNK_BYTES + block),
            (2 * CHUNK_BYTES - 1, 2),
        ];
        for (at, (offset, length)) in writes.into_iter().enumerate() {
            let bytes = vec![at as u8 + 1; length];
            expected[offset..offset + length].copy_from_slice(&bytes);
            file.write_at(offset as u64, &bytes).expect("write");
            assert!(reads(file, 0, expected.len()) == expected, "write {at}");
            file.sync().expect("sync");
            assert!(reads(file, 0, expected.len()) == expected, "write {at}, synced");
        }
    }

    #[test]
    fn reads_see_every_write() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("file");
        let plain = private().create(true).truncate(true).open(&path).expect("create");
        assert_reads_match_writes(&RealFile::new(plain, &path).expect("open"));
    }

    #[test]
    fn falls_back_to_buffered_writes_without_direct_io() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("file");
        let plain = || private().create(true).truncate(true).open(&path).expect("create");
        let refused = AtomicBool::new(false);
        assert_reads_match_writes(&RealFile { file: plain(), direct: None, refused });
        // This file returns EINVAL for any write that is not a number.
        let direct = private().open("/proc/self/oom_score_adj").expect("open");
        let refused = AtomicBool::new(false);
        let file = RealFile { file: plain(), direct: Some(direct), refused };
        assert_reads_match_writes(&file);
        assert!(file.direct().is_none(), "direct I/O is still enabled");
    }
}
