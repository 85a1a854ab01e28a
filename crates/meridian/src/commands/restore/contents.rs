//! What a restore takes from its source.

use backup::Retention;
use basics::shell_word;
use config::{ArchiveUrl, Identity};
use recovery::Source;
use recovery::sources::archived::Archived;
use server::archive::FolderPlace;

use super::options::ArchiveSource;

/// Everything that a restore takes from its source.
pub(super) struct Contents {
    pub(super) source: Source,
    /// The member that a source directory or archive belonged to.
    pub(super) identity: Option<Identity>,
    pub(super) archive: Option<SourceArchive>,
}

impl Contents {
    /// `given` names the archive that `archived` was read from.
    pub(super) fn of_archive(archived: Archived, given: &ArchiveSource) -> Self {
        let Archived { source, identity, retention } = archived;
        let place = match &given.url {
            ArchiveUrl::Folder(folder) => FolderPlace::of(folder),
            ArchiveUrl::Bucket(_) => None,
        };
        let archive = SourceArchive {
            url: place
                .as_ref()
                .map_or(given.text.clone(), |it| format!("file://{}", it.mounted.display())),
            token: place.map(|place| place.token),
            retention,
        };
        Self { source, identity, archive: Some(archive) }
    }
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
