//! The engine's settings for value files.

use config::{Config, Values};
use storage::values::ValueOptions;

pub(crate) fn options(config: &Config) -> ValueOptions {
    let (on_disk, memory_limit) = match config.values {
        Values::InMemory => (false, None),
        Values::OnDisk { memory_limit } => {
            (true, memory_limit.or_else(storage::values::container_memory_limit))
        }
    };
    ValueOptions { on_disk, memory_limit, recent_bytes: None }
}
