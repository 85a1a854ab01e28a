//! What an import is asked to do.

use std::time::Duration;

use remote::Remote;

/// The two stores, and how far to go.
#[derive(Debug)]
pub struct Settings {
    /// The source.
    pub from: Remote,
    /// The store that is filled.
    pub to: Remote,
    /// Only the keys with this prefix are imported.
    pub prefix: Option<String>,
    /// `None` to follow only.
    pub cut_over: Option<CutOver>,
    /// A run that only follows may undo the cut-over of another run.
    pub undoes_cut_over: bool,
}

/// The settings of a cut-over.
#[derive(Debug)]
pub struct CutOver {
    /// A shell command that stops all members of the source.
    pub stop_command: Option<String>,
    /// That command is believed about members that cannot be seen to stop.
    pub trusts_stop_command: bool,
    /// Nobody has lifted the fence of an interrupted cut-over.
    pub trusts_fence: bool,
    /// How long the members of the source may take to stop.
    pub stop_timeout: Duration,
    /// How long a source that cannot be fenced must take no write.
    pub quiet_for: Duration,
}
