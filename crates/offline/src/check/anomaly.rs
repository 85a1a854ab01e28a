//! What a check finds in a file, and the search for unexpected files.

use std::fmt;
use std::path::{Path, PathBuf};

use journal::file::{Disk, ReadOnlyDisk};
use journal::stored::{self, IN_DIRECTORY, Place};
use storage::checkpoint;

use super::Report;
use crate::restore::StoreError;

/// The severity of an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Normal after a crash, or unrelated to the data.
    Note,
    /// Damage to bytes that are no longer needed. No data is lost.
    Harmless,
    /// Damage to acknowledged data. The server does not start, or refuses the requests that need a
    /// value.
    Damage,
}

/// Something in a file that is damaged or unexpected, with its consequence and remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The severity.
    pub severity: Severity,
    /// The file.
    pub file: PathBuf,
    /// The location in the file and the problem.
    pub what: String,
    /// The consequence.
    pub means: String,
    /// The remedy.
    pub advice: String,
    /// A server refuses the directory because of it, although nothing is lost.
    pub prevents_start: bool,
    /// True if `what` has the path of the file at fault, so that the text needs none before it.
    has_path: bool,
}

impl Anomaly {
    pub(super) fn new(severity: Severity, file: &Path, what: impl Into<String>) -> Self {
        Self {
            severity,
            file: file.to_path_buf(),
            what: what.into(),
            means: String::new(),
            advice: String::new(),
            prevents_start: false,
            has_path: false,
        }
    }

    /// For the error of a reader, which names the file at fault itself.
    pub(super) fn quoting(severity: Severity, file: &Path, error: impl fmt::Display) -> Self {
        Self { has_path: true, ..Self::new(severity, file, error.to_string()) }
    }

    /// The file and the problem.
    #[must_use]
    pub fn cause(&self) -> String {
        // The path is empty for an entry whose place is not known.
        if self.has_path || self.file.as_os_str().is_empty() {
            return self.what.clone();
        }
        format!("{}: {}", self.file.display(), self.what)
    }

    pub(super) fn means(mut self, means: impl Into<String>) -> Self {
        self.means = means.into();
        self
    }

    pub(super) fn preventing_start(self) -> Self {
        Self { prevents_start: true, ..self }
    }

    pub(super) fn advice(mut self, advice: impl Into<String>) -> Self {
        self.advice = advice.into();
        self
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Note => "note",
            Severity::Harmless => "DAMAGE, nothing lost",
            Severity::Damage => "DAMAGE",
        };
        write!(f, "{severity}: {}", self.cause())?;
        if !self.means.is_empty() {
            write!(f, "\n    means: {}", self.means)?;
        }
        if !self.advice.is_empty() {
            write!(f, "\n    to do: {}", self.advice)?;
        }
        Ok(())
    }
}

/// Adds a note for each temporary or unknown file.
pub(super) fn unexpected_files(dir: &Path, report: &mut Report) -> Result<(), StoreError> {
    let failed = |error| StoreError::io(dir, &error);
    let mut found = ReadOnlyDisk.list(dir).map_err(failed)?;
    found.sort_unstable();
    for name in found {
        let note = |what: &str| Anomaly::new(Severity::Note, &dir.join(&name), what);
        let place = stored::find(IN_DIRECTORY, &name).map(|it| it.place);
        if place == Some(Place::Scratch) {
            let note = note("a file that was being prepared");
            report.findings.push(note.means("nothing: the next start removes or replaces it"));
        } else if place.is_none() && name != "lost+found" {
            report.findings.push(note("not a file of Meridian").means("nothing: it is left alone"));
        }
    }

    let listing = checkpoint::list(&super::checkpoints_in(dir)).map_err(failed)?;
    for file in listing.unfinished {
        let note = Anomaly::new(Severity::Note, &file, "a checkpoint that was being written");
        report.findings.push(note.means("nothing: the next start removes it"));
    }
    for file in listing.foreign {
        let note = Anomaly::new(Severity::Note, &file, "not a checkpoint by its name");
        report.findings.push(note.means("nothing: it is left alone"));
    }
    Ok(())
}
