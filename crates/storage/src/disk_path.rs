//! A path together with its [`Disk`]: the only way from this crate to a member's files.

use std::io::{self, Read, Write};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use journal::file::{Access, Disk, DiskFile, Metadata, RealDisk};

use crate::cursor::Cursor;

/// A folder or a file on a disk, whether it exists or not. The paths that are made from it are on
/// the same disk.
///
/// It dereferences to a [`Path`] for its name. The methods of that type which do I/O would bypass
/// the disk, so the crate's `clippy.toml` forbids them.
#[derive(Clone, Debug)]
pub struct DiskPath {
    disk: Arc<dyn Disk>,
    path: PathBuf,
}

impl Deref for DiskPath {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.path
    }
}

impl DiskPath {
    /// `path` on `disk`.
    pub fn new(disk: Arc<dyn Disk>, path: impl Into<PathBuf>) -> Self {
        Self { disk, path: path.into() }
    }

    /// `path` among the operating system's files.
    pub fn real(path: impl Into<PathBuf>) -> Self {
        Self::new(Arc::new(RealDisk), path)
    }

    /// Another path on the same disk.
    pub(crate) fn on_same_disk(&self, path: impl Into<PathBuf>) -> Self {
        Self::new(Arc::clone(&self.disk), path)
    }

    /// The entry `name` of this folder.
    #[must_use]
    pub fn join(&self, name: impl AsRef<Path>) -> Self {
        self.on_same_disk(self.path.join(name))
    }

    pub(crate) fn with_extension(&self, extension: &str) -> Self {
        self.on_same_disk(self.path.with_extension(extension))
    }

    /// The folder that holds this one or this file. The root is its own.
    pub(crate) fn folder(&self) -> Self {
        self.on_same_disk(self.path.parent().unwrap_or(&self.path))
    }

    /// See [`Disk::exists`].
    pub fn exists(&self) -> bool {
        self.disk.exists(self)
    }

    /// See [`Disk::metadata`].
    pub fn metadata(&self) -> io::Result<Metadata> {
        self.disk.metadata(self)
    }

    /// See [`Disk::available`].
    pub fn available(&self) -> Option<u64> {
        self.disk.available(self)
    }

    /// The entries of this folder, in any order.
    pub fn list(&self) -> io::Result<Vec<Self>> {
        Ok(self.disk.list(self)?.into_iter().map(|name| self.join(name)).collect())
    }

    pub(crate) fn create_dir(&self) -> io::Result<()> {
        self.disk.create_dir(self)
    }

    pub(crate) fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir(self)
    }

    pub(crate) fn open(&self, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        self.disk.open_cached(self, access)
    }

    /// Opens the file to go through it from its start.
    pub(crate) fn cursor(&self, access: Access) -> io::Result<Cursor> {
        self.open(access).map(Cursor::new)
    }

    pub(crate) fn read(&self) -> io::Result<Vec<u8>> {
        let mut cursor = self.cursor(Access::Read)?;
        let mut bytes = Vec::new();
        bytes.try_reserve_exact(cursor.file.size()? as usize)?;
        cursor.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// The content of a text file.
    pub fn read_to_string(&self) -> io::Result<String> {
        String::from_utf8(self.read()?).map_err(|_| io::ErrorKind::InvalidData.into())
    }

    /// Writes the file in place, and does not sync it.
    pub(crate) fn write(&self, access: Access, bytes: &[u8]) -> io::Result<()> {
        self.cursor(access)?.write_all(bytes)
    }

    /// Replaces a small file that holds no user data, and creates its folder if that is missing.
    /// Syncs before the rename, so that a crash leaves either the old text or the new one.
    pub(crate) fn replace_durably(&self, text: &str) -> io::Result<()> {
        let folder = self.folder();
        folder.create_dir()?;

        let new = self.with_extension("new");
        let mut cursor = new.cursor(Access::ReplacePublic)?;
        cursor.write_all(text.as_bytes())?;
        cursor.file.sync_all()?;

        new.rename(self)?;
        folder.sync_dir()
    }

    pub(crate) fn rename(&self, to: &Self) -> io::Result<()> {
        self.disk.rename(self, to)
    }

    pub(crate) fn exchange(&self, other: &Self) -> io::Result<()> {
        self.disk.exchange(self, other)
    }

    pub(crate) fn remove(&self) -> io::Result<()> {
        self.disk.remove(self)
    }

    pub(crate) fn remove_if_present(&self) -> io::Result<()> {
        match self.remove() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// See [`Disk::remove_tree`].
    pub fn remove_tree(&self) -> io::Result<()> {
        self.disk.remove_tree(self)
    }
}

#[cfg(test)]
mod tests {
    use journal::file::ReadOnlyDisk;

    use super::*;

    #[test]
    fn a_path_stays_on_the_disk_of_its_folder() {
        let dir = tempfile::tempdir().unwrap();
        DiskPath::real(dir.path()).join("note").replace_durably("old").unwrap();

        let listed = DiskPath::new(Arc::new(ReadOnlyDisk), dir.path()).list().unwrap();
        let [note] = &listed[..] else { panic!("{listed:?}") };
        assert!(note.replace_durably("new").is_err());
        assert!(note.open(Access::Update).is_err());
        assert!(note.folder().remove_tree().is_err());
        assert_eq!(note.read_to_string().unwrap(), "old");
    }
}
