//! Where a process keeps the states that it reads and does not serve, as in a restore.
//!
//! Like `$TMPDIR` and a container's limit, this belongs to the whole process. So every reader of a
//! state keeps to it, without being told by its caller.

use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::fs::{Access, access};

use super::machine::container_memory_limit;

static CHOSEN: Mutex<Option<Scratch>> = Mutex::new(None);

/// The volume of Meridian's image, which has no folder for temporary files.
const VOLUME_OF_IMAGE: &str = "/var/lib/meridian";

/// The disk and the memory for temporary states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scratch {
    /// Gets the values that do not fit into memory, in encrypted files without a name.
    pub folder: PathBuf,
    /// The memory for all such states together. Without a limit it is the machine's.
    pub memory_limit: Option<u64>,
}

impl Scratch {
    /// That of a process which works on `data_dir`, whether that exists yet or not. Without a
    /// `memory_limit`, that of its container applies.
    #[must_use]
    #[allow(clippy::disallowed_methods, reason = "chooses among the folders of the machine")]
    pub fn beside(data_dir: Option<&Path>, memory_limit: Option<u64>) -> Self {
        let memory_limit = memory_limit.or_else(container_memory_limit);
        if let Some(folder) = std::env::var_os("TMPDIR").filter(|folder| !folder.is_empty()) {
            return Self { folder: folder.into(), memory_limit };
        }

        // `/tmp` comes late, because it is often in memory.
        let data_dir = data_dir.and_then(|dir| std::path::absolute(dir).ok());
        let on_data_volume =
            data_dir.as_deref().and_then(|dir| dir.ancestors().find(|it| it.is_dir()));
        let others = [VOLUME_OF_IMAGE, "/tmp"].map(Path::new);
        let mut folders = [Path::new("/var/tmp")].into_iter().chain(on_data_volume).chain(others);
        let folder = folders.find(|folder| access(*folder, Access::WRITE_OK).is_ok());
        Self { folder: folder.unwrap_or(Path::new(".")).to_owned(), memory_limit }
    }

    /// Makes this the one of the process.
    pub fn choose(self) {
        *CHOSEN.lock() = Some(self);
    }

    /// The one that the process has chosen, or else the default.
    #[must_use]
    pub fn current() -> Self {
        CHOSEN.lock().clone().unwrap_or_else(|| Self::beside(None, None))
    }
}
