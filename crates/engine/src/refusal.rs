//! Why a member refuses writes that add data. Health pages, metrics and the doctor all report this
//! one answer.

use journal::file::Shortage;
use state::AlarmType;
use storage::values::Pressure;

use crate::status::Status;

/// A reason for which puts and lease grants are refused, while reads, deletes and compaction go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WritesRefused {
    /// The disk of the data directory is full.
    Disk,
    /// No file descriptor is left.
    Descriptors,
    /// The database or bucket of a shared journal has no room. That stops deletes and compaction
    /// too.
    Journal,
    /// The memory limit is reached, and moving values to disk does not help.
    Memory,
    /// The NOSPACE alarm is raised.
    Quota,
}

impl WritesRefused {
    /// All reasons.
    pub const ALL: [Self; 5] =
        [Self::Disk, Self::Descriptors, Self::Journal, Self::Memory, Self::Quota];

    /// The first reason that holds.
    #[must_use]
    pub fn of(status: &Status) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.holds(status))
    }

    /// True if the member refuses writes for this reason.
    #[must_use]
    pub fn holds(self, status: &Status) -> bool {
        match self {
            Self::Disk => status.shortage == Some(Shortage::Space),
            Self::Descriptors => status.shortage == Some(Shortage::Descriptors),
            Self::Journal => status.journal_is_full,
            Self::Memory => {
                matches!(status.values.pressure, Pressure::FailingDisk | Pressure::TooManyKeys)
            }
            Self::Quota => status.alarms.iter().any(|alarm| alarm.alarm == AlarmType::NoSpace),
        }
    }

    /// One word, for a label.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Disk => "disk",
            Self::Descriptors => "descriptors",
            Self::Journal => "journal",
            Self::Memory => "memory",
            Self::Quota => "quota",
        }
    }

    /// The cause, as a clause.
    #[must_use]
    pub const fn cause(self) -> &'static str {
        match self {
            Self::Disk => "the disk of --data-dir is full",
            Self::Descriptors => "no file descriptor is left",
            Self::Journal => "the database or bucket of --journal is full",
            Self::Memory => "the memory limit is reached",
            Self::Quota => "the NOSPACE alarm is raised",
        }
    }

    /// What ends the refusal, as a sentence.
    #[must_use]
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Disk => "Free disk space, or delete keys and compact.",
            Self::Descriptors => "Raise the limit of open files, of the process or of the machine.",
            Self::Journal => "Give it more space; until then, deletes can be refused too.",
            Self::Memory => "Raise --memory-limit, or delete keys and compact.",
            Self::Quota => "Raise --quota-backend-bytes, or delete keys and compact.",
        }
    }

    /// What is refused, why, and what to do.
    #[must_use]
    pub fn describe(self) -> String {
        let going_on =
            if self == Self::Journal { "reads" } else { "reads, deletes and compaction" };
        format!(
            "writes that add data are refused, because {}; {going_on} go on. {}",
            self.cause(),
            self.remedy()
        )
    }
}
