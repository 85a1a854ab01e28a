//! Simulates power loss for checkpoints, which are real files on tmpfs. Synced contents and names
//! survive; everything else may be torn or lost.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::disk::SimDisk;
use crate::runtime::rng::Rng;

const SECTOR: usize = 512;

/// Inode numbers by file name.
type Names = BTreeMap<String, u64>;

/// The durable state of the checkpoint directory.
pub(crate) struct CheckpointDir {
    folder: PathBuf,
    disk: SimDisk,
    /// The content of each inode at its last sync.
    contents: BTreeMap<u64, Vec<u8>>,
    names: Names,
    /// The number of syncs of the parent directory when this one was new; `None` once its own name
    /// is durable.
    new_at: Option<u64>,
}

impl CheckpointDir {
    pub(crate) fn new(folder: PathBuf, disk: SimDisk) -> Self {
        let contents = BTreeMap::new();
        let names = Names::new();
        Self { folder, disk, contents, names, new_at: Some(u64::MAX) }
    }

    /// Handles the sync of a file descriptor. The error is an `errno`.
    pub(crate) fn sync(&mut self, file: i32) -> Result<(), i32> {
        let found = fs::read_link(format!("/proc/self/fd/{file}"));
        let Ok(path) = found else { return Ok(()) };
        let is_parent = self.folder.parent() == Some(&path);
        if !is_parent && !path.starts_with(&self.folder) {
            return Ok(());
        }
        let works = self.disk.try_write_back();
        works.map_err(|error| error.raw_os_error().unwrap_or(libc::EIO))?;
        if self.disk.lies() {
            return Ok(());
        }
        if is_parent {
            self.new_at = None;
            return Ok(());
        }
        self.new_at = self.new_at.map(|at| at.min(self.disk.names_synced()));
        let kept = if path == self.folder { self.sync_names() } else { self.sync_file(&path) };
        kept.map_err(|error| error.raw_os_error().unwrap_or(libc::EIO))
    }

    fn sync_file(&mut self, path: &Path) -> io::Result<()> {
        let inode = fs::metadata(path)?.ino();
        self.contents.insert(inode, fs::read(path)?);
        Ok(())
    }

    /// Changes a byte on the device itself, so that a power loss does not take the file for
    /// unsynced.
    pub(crate) fn changed_on_disk(&mut self, path: &Path, offset: u64, byte: u8) {
        let Ok(found) = fs::metadata(path) else { return };
        let content = self.contents.get_mut(&found.ino());
        if let Some(durable) = content.and_then(|content| content.get_mut(offset as usize)) {
            *durable = byte;
        }
    }

    fn sync_names(&mut self) -> io::Result<()> {
        self.names = names(&self.folder)?;
        self.contents.retain(|inode, _| self.names.values().any(|kept| kept == inode));
        Ok(())
    }

    /// Rewrites the directory to a state that a power loss could leave.
    pub(crate) fn power_lost(&mut self) {
        let may_vanish = self.new_at.is_some_and(|at| at >= self.disk.names_synced());
        if may_vanish && self.disk.with_rng(|rng| rng.chance(300)) {
            // The directory's own name was never synced.
            return self.lose();
        }
        let now = names(&self.folder).unwrap_or_default();
        let mut surviving = BTreeMap::new();
        for (name, inode) in &now {
            let is_durable = self.names.get(name) == Some(inode);
            let path = self.folder.join(name);
            let seen = fs::read(&path).unwrap_or_default();
            if is_durable || self.disk.with_rng(|rng| rng.chance(500)) {
                let kept = self.contents.get(inode);
                let whole = kept.is_some_and(|kept| *kept == seen);
                let torn = |rng: &mut Rng| torn(&seen, kept, rng);
                let bytes = if whole { seen.clone() } else { self.disk.with_rng(torn) };
                surviving.insert(name.clone(), bytes);
            }
        }
        for (name, inode) in &self.names {
            // Its removal or replacement was not synced.
            if now.get(name) != Some(inode)
                && !surviving.contains_key(name)
                && self.disk.with_rng(|rng| rng.chance(500))
            {
                let kept = self.contents.get(inode).cloned().unwrap_or_default();
                surviving.insert(name.clone(), kept);
            }
        }
        self.replace_files(&surviving);
    }

    fn lose(&mut self) {
        // The directory may not exist yet.
        drop(fs::remove_dir_all(&self.folder));
        (self.contents, self.names) = (BTreeMap::new(), Names::new());
        self.new_at = Some(u64::MAX);
    }

    fn replace_files(&mut self, surviving: &BTreeMap<String, Vec<u8>>) {
        if !self.folder.exists() {
            return;
        }
        let rewrite = || -> io::Result<()> {
            for name in names(&self.folder)?.keys() {
                fs::remove_file(self.folder.join(name))?;
            }
            for (name, bytes) in surviving {
                fs::write(self.folder.join(name), bytes)?;
            }
            Ok(())
        };
        rewrite().expect("files in memory");
        self.contents.clear();
        self.names = names(&self.folder).expect("a folder");
        for (name, inode) in &self.names {
            self.contents.insert(*inode, surviving[name].clone());
        }
    }
}

/// Picks the content of an unsynced file after a power loss.
fn torn(seen: &[u8], kept: Option<&Vec<u8>>, rng: &mut Rng) -> Vec<u8> {
    let mut bytes = seen.to_vec();
    if let Some(kept) = kept.filter(|kept| kept.len() == seen.len()) {
        // It was written in place. Each sector is old or new, so those that were not written stay.
        for (sector, old) in bytes.chunks_mut(SECTOR).zip(kept.chunks(SECTOR)) {
            if sector != old && rng.chance(500) {
                sector.copy_from_slice(old);
            }
        }
        return bytes;
    }

    match rng.below(4) {
        0 => return kept.cloned().unwrap_or_default(),
        1 => bytes.truncate(rng.below(seen.len() as u64 + 1) as usize),
        2 => {
            for sector in bytes.chunks_mut(SECTOR).filter(|_| rng.chance(300)) {
                sector.fill(0);
            }
        }
        _ => {}
    }
    bytes
}

fn names(folder: &Path) -> io::Result<Names> {
    let mut names = Names::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        names.insert(entry.file_name().to_string_lossy().into_owned(), entry.metadata()?.ino());
    }
    Ok(names)
}
