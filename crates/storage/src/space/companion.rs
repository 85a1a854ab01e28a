//! The small files that let a member get over damage to the file beside them.
//!
//! A checkpoint has its parity and a value file a copy of its keys. A store opens without them and
//! each has a checksum, so they are written in place, are not synced, and are left out on a full
//! disk.

use std::io;

use journal::file::{Access, Reserve};

use crate::disk_path::DiskPath;

/// The extension of a file, and that of its companion.
const EXTENSIONS: [(&str, &str); 2] = [("checkpoint", "parity"), ("values", "keys")];

/// Where the companion of `file` is; `None` for a kind of file that has none.
pub(crate) fn path_of(file: &DiskPath) -> Option<DiskPath> {
    let extension = file.extension()?;
    let (_, companion) = EXTENSIONS.iter().find(|(own, _)| extension == *own)?;
    Some(file.with_extension(companion))
}

/// The file to which `path` belongs, whether that exists or not; `None` if `path` is no companion.
pub(crate) fn owner(path: &DiskPath) -> Option<DiskPath> {
    let extension = path.extension()?;
    let (own, _) = EXTENSIONS.iter().find(|(_, companion)| extension == *companion)?;
    Some(path.with_extension(own))
}

/// The content of the companion of `file`, if it can be read. The caller verifies it.
pub(crate) fn read(file: &DiskPath) -> Option<Vec<u8>> {
    path_of(file)?.read().ok()
}

/// Creates or replaces the companion of `file`. A failure is only logged.
pub(crate) fn write(reserve: &Reserve, file: &DiskPath, bytes: &[u8]) {
    let Some(path) = path_of(file) else { return };
    if reserve.is_disk_full() {
        return;
    }

    let written = path.write(Access::Replace, bytes);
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
pub(crate) fn write_ahead(file: &DiskPath, bytes: &[u8]) -> io::Result<()> {
    let Some(path) = path_of(file) else { return Ok(()) };
    path.write(Access::Replace, bytes)
}

/// Removes the companion of `file`. It need not exist.
pub(crate) fn remove(file: &DiskPath) -> io::Result<()> {
    path_of(file).map_or(Ok(()), |path| path.remove_if_present())
}
