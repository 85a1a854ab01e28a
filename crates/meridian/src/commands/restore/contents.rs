//! What a restore takes from its source.

use backup::Retention;
use basics::shell_word;
use config::Identity;
use recovery::Source;

/// Everything that a restore takes from its source.
pub(super) struct Contents {
    pub(super) source: Source,
    /// The member that a source directory or archive belonged to.
    pub(super) identity: Option<Identity>,
    pub(super) archive: Option<SourceArchive>,
}

/// The archive that a state is from, and that the new cluster continues.
pub(super) struct SourceArchive {
    /// The value for `--archive`.
    pub(super) url: String,
    /// In a folder, the token that selects the backups.
    pub(super) token: Option<String>,
    /// The retention that it had. A server with a shorter one would delete history.
    pub(super) retention: Option<Retention>,
}

impl SourceArchive {
    /// The flags with which a server continues it, except for the token.
    pub(super) fn flags(&self) -> String {
        let mut flags = format!("--archive {}", shell_word(&self.url));
        if let Some(retention) = self.retention.filter(|it| *it != Retention::default()) {
            flags += &format!(" --archive-retention {retention}");
        }
        flags
    }
}
