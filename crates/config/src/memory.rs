//! `--memory-limit` and `--values-in-memory`.

use basics::settings::MIN_MEMORY_LIMIT;
use state::Level;

use super::flags::Flags;
use super::size;

/// The place of a member's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Values {
    /// All in memory, with checkpoints that every release reads.
    InMemory,
    /// All but the newest in value files.
    OnDisk {
        /// The limit in bytes.
        memory_limit: Option<u64>,
    },
}

/// Value files and `--memory-limit` came within this level, so only some of its releases have them.
const VALUE_FILES_BEGAN: Level = Level(2);

/// `level` is the member's own. If it is held, the release of that level must be able to open the
/// data directory.
pub(super) fn resolve(flags: &Flags, level: Level) -> Result<Values, String> {
    let text = flags.text("memory-limit");
    let invalid = |why| format!("--memory-limit {text:?} is {why}");
    let limit = if text.is_empty() { 0 } else { size::parse(&text).map_err(invalid)? };
    let in_memory = flags.switch("values-in-memory");
    match limit {
        0 if in_memory || level <= VALUE_FILES_BEGAN => Ok(Values::InMemory),
        0 => Ok(Values::OnDisk { memory_limit: None }),
        _ if in_memory => {
            Err("--memory-limit needs values on disk: remove it, or --values-in-memory".to_owned())
        }
        _ if level < VALUE_FILES_BEGAN => Err(format!(
            "--memory-limit needs values on disk, which no release of level {level} reads: remove \
             it, or --hold-level"
        )),
        1..MIN_MEMORY_LIMIT => Err(format!(
            "--memory-limit {text} is too small: give at least {}MiB, and about 110 bytes more for \
             each key",
            MIN_MEMORY_LIMIT >> 20
        )),
        _ => Ok(Values::OnDisk { memory_limit: Some(limit) }),
    }
}
