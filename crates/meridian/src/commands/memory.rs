//! The flag that bounds the memory of a command which reads a whole store.

use std::path::Path;

use basics::settings::MIN_MEMORY_LIMIT;
use storage::values::Scratch;

use super::contract::Sources;

/// The flag `--memory-limit`.
#[derive(clap::Args)]
pub(super) struct MemoryFlags {
    /// Keep values on disk beyond this much memory
    ///
    /// As for the server, the default is MERIDIAN_MEMORY_LIMIT, or else 4/5 of a container's limit.
    /// Values that do not fit go to TMPDIR or /var/tmp. If neither is available, they go to the
    /// data directory's volume.
    #[arg(long, global = true, value_name = "SIZE", value_parser = limit, hide_short_help = true)]
    memory_limit: Option<u64>,
}

impl MemoryFlags {
    /// The scratch space of a command that works on `data_dir`.
    pub(super) fn resolve(&self, data_dir: Option<&Path>, sources: &Sources<'_>) -> Scratch {
        // The variable is the server's, which reports it if it is wrong.
        let variable = sources.env.iter().find(|(name, _)| name == "MERIDIAN_MEMORY_LIMIT");
        let of_server = variable.and_then(|(_, value)| limit(value.to_str()?).ok());
        Scratch::beside(data_dir, self.memory_limit.or(of_server).filter(|limit| *limit > 0))
    }
}

/// As for the server, 0 is no limit.
fn limit(text: &str) -> Result<u64, String> {
    match config::parse_size(text).map_err(|error| error.to_string())? {
        1..MIN_MEMORY_LIMIT => Err(format!("give at least {}MiB", MIN_MEMORY_LIMIT >> 20)),
        limit => Ok(limit),
    }
}

/// The scratch space of a process that has a server's settings.
pub(crate) fn of_server(config: &config::Config) -> Scratch {
    let limit = match config.values {
        config::Values::OnDisk { memory_limit } => memory_limit,
        config::Values::InMemory => None,
    };
    Scratch::beside(Some(&config.data_dir), limit)
}
