//! The small files that let a member get over damage to the file beside them.
//!
//! A checkpoint has its parity and a value file a copy of its keys. A store opens without them and
//! each has a checksum, so they are written in place, are not synced, and are left out on a full
//! disk.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use journal::file::Reserve;

/// The extension of a file, and that of its companion.
const EXTENSIONS: [(&str, &str); 2] = [("checkpoint", "parity"), ("values", "keys")];

fn path_of(file: &Path) -> Option<PathBuf> {
    let extension = file.extension()?;
    let (_, companion) = EXTENSIONS.iter().find(|(own, _)| extension == *own)?;
    Some(file.with_extension(companion))
}

/// The file to which `path` belongs, whether that exists or not; `None` if `path` is no companion.
pub(crate) fn owner(path: &Path) -> Option<PathBuf> {
    let extension = path.extension()?;
    let (own, _) = EXTENSIONS.iter().find(|(_, companion)| extension == *companion)?;
    Some(path.with_extension(own))
}

/// The content of the companion of `file`, if it can be read. The caller verifies it.
pub(crate) fn read(file: &Path) -> Option<Vec<u8>> {
    fs::read(path_of(file)?).ok()
}

/// Creates or replaces the companion of `file`. A failure is only logged.
pub(crate) fn write(reserve: &Reserve, file: &Path, bytes: &[u8]) {
    let Some(path) = path_of(file) else { return };
    if reserve.is_disk_full() {
        return;
    }

    let written = create(&path, bytes);
    if let Err(error) = &written {
        tracing::warn!(
            file = %path.display(),
            %error,
            "cannot write a file that guards against damage"
        );
    }

    // Another thread may have removed `file` meanwhile. Its keys must not stay behind.
    if written.is_err() || !file.exists() {
        drop(remove(file));
    }
}

/// Writes the companion of a file that is still to be fetched, and stands for it until then.
pub(crate) fn write_ahead(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let Some(path) = path_of(file) else { return Ok(()) };
    create(&path, bytes)
}

fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(path)?.write_all(bytes)
}

/// The size of the companion of `file`; 0 if there is none.
pub(crate) fn size(file: &Path) -> u64 {
    path_of(file).and_then(|path| fs::metadata(path).ok()).map_or(0, |metadata| metadata.len())
}

/// Removes the companion of `file`. It need not exist.
pub(crate) fn remove(file: &Path) -> io::Result<()> {
    match path_of(file).map(fs::remove_file) {
        Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
