//! The folder that holds the real files of a run.

use tempfile::TempDir;

/// A folder in memory, if the machine has such a file system.
pub(crate) fn temporary_folder() -> TempDir {
    // `tempfile` derives its names from the clock, which is the same in all runs. If neighbours
    // have taken the first three, it draws from the seed's random bytes, and so changes the run.
    let name = std::fs::read_to_string("/proc/sys/kernel/random/uuid").expect("a random name");
    let mut builder = tempfile::Builder::new();
    builder.prefix(name.trim());

    let shared_memory = std::path::Path::new("/dev/shm");
    let folder =
        if shared_memory.is_dir() { builder.tempdir_in(shared_memory) } else { builder.tempdir() };
    folder.expect("a temporary directory")
}
