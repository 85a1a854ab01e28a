//! `--memory-limit` and `--values-in-memory`.

use basics::settings::MIN_MEMORY_LIMIT;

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

pub(super) fn resolve(flags: &Flags) -> Result<Values, String> {
    let text = flags.text("memory-limit");
    let invalid = |why| format!("--memory-limit {text:?} is {why}");
    let limit = if text.is_empty() { 0 } else { size::parse(&text).map_err(invalid)? };
    // A held level promises that the release before can open the data directory.
    let in_memory = flags.switch("values-in-memory") || flags.uint("hold-level") != 0;
    match limit {
        0 if in_memory => Ok(Values::InMemory),
        0 => Ok(Values::OnDisk { memory_limit: None }),
        _ if in_memory => {
            Err("--memory-limit needs values on disk: remove it, or --values-in-memory and \
             --hold-level"
                .to_owned())
        }
        1..MIN_MEMORY_LIMIT => Err(format!(
            "--memory-limit {text} is too small: give at least {}MiB, and about 110 bytes more for \
             each key",
            MIN_MEMORY_LIMIT >> 20
        )),
        _ => Ok(Values::OnDisk { memory_limit: Some(limit) }),
    }
}
