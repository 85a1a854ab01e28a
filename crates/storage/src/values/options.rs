//! The settings for values on disk.

/// Where a member keeps its values, and how much memory it may use.
#[derive(Clone, Copy, Debug)]
pub struct ValueOptions {
    /// If false, all values stay in memory and every checkpoint is a full one.
    pub on_disk: bool,
    /// The limit for keys and values in memory, and a reserve for the rest of the process. Without
    /// one, only the values are bounded.
    pub memory_limit: Option<u64>,
    /// Overrides the bytes of recent records that stay in memory, so that tests get value files
    /// from small stores.
    pub recent_bytes: Option<u64>,
}

impl ValueOptions {
    /// The lowest useful [`ValueOptions::memory_limit`].
    pub const MIN_MEMORY_LIMIT: u64 = basics::settings::MIN_MEMORY_LIMIT;
}

impl Default for ValueOptions {
    fn default() -> Self {
        Self { on_disk: true, memory_limit: None, recent_bytes: None }
    }
}
