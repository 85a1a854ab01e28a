//! A restore as its command line describes it.

use std::path::PathBuf;

use backup::Selection;
use config::{ArchiveUrl, Config, Identity, Listen};
use recovery::Revisions;
use storage::values::Scratch;

use crate::commands::consent::Consent;

/// The store that a restore reads.
#[derive(Debug)]
pub(super) enum Source {
    /// A file or a directory.
    Path(PathBuf),
    /// A state in an archive.
    Archive(ArchiveSource),
}

/// A state in an archive.
#[derive(Debug)]
pub(super) struct ArchiveSource {
    /// The archive.
    pub(super) url: ArchiveUrl,
    /// Its URL as it was given, with the parameters that a server needs too. A URL with a secret is
    /// refused.
    pub(super) text: String,
    /// The state.
    pub(super) selection: Selection,
}

/// What `meridian restore` is asked to do.
#[derive(Debug)]
pub(crate) struct Options {
    /// The store to read.
    pub(super) source: Source,
    /// The settings of the shared journal to restore into; `None` for a file journal.
    pub(super) journal: Option<Config>,
    /// Begin a timeline in the cluster that the journal has, instead of creating one.
    pub(super) replace: bool,
    /// The directory to make.
    pub(super) data_dir: PathBuf,
    /// Where an etcd's directory has its log.
    pub(super) wal_dir: Option<PathBuf>,
    /// The keys that decrypt the source and encrypt the result.
    pub(super) encryption_config: Option<PathBuf>,
    /// The listeners of the progress page.
    pub(super) dashboard: Vec<Listen>,
    /// Do without the checksum of a snapshot.
    pub(super) skip_hash_check: bool,
    /// What becomes of the revision.
    pub(super) revisions: Revisions,
    /// Whether it only shows what it would do, and whether `replace` has to ask.
    pub(super) consent: Consent,
    /// Where values go that do not fit into memory.
    pub(super) scratch: Scratch,
    /// The new member's identity, if one of its flags was given.
    pub(super) identity: Option<Identity>,
    /// The identity if neither the flags nor the source give one.
    pub(super) default_identity: Identity,
}

impl Options {
    pub(super) fn is_dry_run(&self) -> bool {
        self.consent == Consent::PreviewOnly
    }
}
