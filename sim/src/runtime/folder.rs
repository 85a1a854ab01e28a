//! The folder that holds the real files of a run.

use tempfile::TempDir;

/// A folder in memory, if the machine has such a file system.
pub(crate) fn temporary_folder() -> TempDir {
    let shared_memory = std::path::Path::new("/dev/shm");
    let folder = if shared_memory.is_dir() {
        tempfile::tempdir_in(shared_memory)
    } else {
        tempfile::tempdir()
    };
    folder.expect("a temporary directory")
}
