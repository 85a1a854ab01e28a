//! The file to which a command writes a snapshot.

use std::fs::File;
use std::io;
use std::path::Path;

use tempfile::NamedTempFile;

/// A snapshot file that gets its name when it is complete. Only its owner can read it.
pub(super) struct SnapshotFile<'a> {
    path: &'a Path,
    folder: &'a Path,
    temporary: NamedTempFile,
}

impl<'a> SnapshotFile<'a> {
    /// Fails if `path` exists or its folder is not writable.
    pub(super) fn create(path: &'a Path) -> io::Result<Self> {
        if path.exists() {
            return Err(io::Error::other("it already exists; remove it or choose another name"));
        }
        let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let folder = folder.unwrap_or(Path::new("."));
        Ok(Self { path, folder, temporary: NamedTempFile::with_suffix_in(".part", folder)? })
    }

    /// Takes the bytes.
    pub(super) fn file(&self) -> &File {
        self.temporary.as_file()
    }

    /// Gives it its name.
    pub(super) fn finish(self) -> io::Result<()> {
        self.file().sync_all()?;
        self.temporary.persist_noclobber(self.path)?;
        File::open(self.folder)?.sync_all()
    }
}
