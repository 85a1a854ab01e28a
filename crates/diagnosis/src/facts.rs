//! The input of the rules.

use std::sync::Arc;
use std::time::Duration;

use basics::settings::WhenFull;
use engine::EngineError;
use engine::replication::{Place, Standing};
use journal::remote::Outage;
use observe::connections::Presented;
use observe::encryption::Rotating;
use observe::limits::Reached;
use observe::usage::Report;
use security::FileDates;
use state::{AlarmType, Level, MemberId};
use wire::doctor::Finding;

use crate::findings::Findings;
use crate::peers::{ArchiveProgress, Position, Survey};
use crate::recent::Totals;

/// Everything that is known about one member. Holds no password and no value.
pub(super) struct Facts {
    pub(super) name: String,
    /// Seconds since 1970.
    pub(super) now: i64,
    pub(super) settings: Settings,
    /// `None` if they have not been read.
    pub(super) files: Option<Arc<Files>>,
    /// `None` if the backend has nothing to inspect, or the inspection has not ended.
    pub(super) database: Option<Arc<Database>>,
    /// The findings about the certificates that the backends' servers show, once they are known.
    pub(super) shown: Option<Arc<Vec<Finding>>>,
    /// `None` if only the settings are examined.
    pub(super) runtime: Option<Runtime>,
}

/// What the member was started with.
#[derive(Clone, Default)]
pub(super) struct Settings {
    pub(super) backend: Backend,
    /// The data directory, or the URL of `--journal` without credentials.
    pub(super) journal: String,
    /// What `--journal` names, if the store has moved from there.
    pub(super) moved_from: Option<String>,
    /// The URL of `--archive` without credentials.
    pub(super) archive: Option<String>,
    pub(super) unsafe_no_fsync: bool,
    /// `--initial-cluster-state` is `new`.
    pub(super) may_create_store: bool,
    /// `--initial-advertise-peer-urls`
    pub(super) peer_urls: Vec<String>,
    /// `--region`
    pub(super) region: String,
    /// The name of the account that the member belongs to.
    pub(super) account: Option<String>,
}

impl Settings {
    /// An account has its settings in a document and not in flags.
    pub(super) const fn is_account(&self) -> bool {
        self.account.is_some()
    }
}

/// The kind of storage that holds the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Backend {
    #[default]
    File,
    Postgres,
    Cosmos,
    Bucket,
}

impl Backend {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Postgres => "PostgreSQL",
            Self::Cosmos => "Cosmos DB",
            Self::Bucket => "bucket",
        }
    }

    /// The longest mean duration of appends that is normal.
    pub(super) const fn append_limit_seconds(self) -> f64 {
        match self {
            Self::File => 0.05,
            Self::Postgres => 0.1,
            Self::Cosmos | Self::Bucket => 0.5,
        }
    }
}

/// What the member's machine tells.
pub(super) struct Files {
    /// The journal should be in the data directory, which is known to have none of its files.
    pub(super) lacks_journal: bool,
    /// The folder in which the running member has opened its files is no longer at its path.
    pub(super) is_displaced: bool,
    /// A single server has its journal outside the folder `member`.
    pub(super) is_outside_member: bool,
    /// The archive is a folder in the data directory.
    pub(super) contains_archive: bool,
    pub(super) disk: Result<Disk, String>,
    pub(super) certificates: Vec<Certificate>,
    /// The process's file descriptors; `None` if they cannot be counted or have no limit.
    pub(super) descriptors: Option<Share>,
}

/// How many there are of something, and how many there may be.
#[derive(Clone, Copy)]
pub(super) struct Share {
    pub(super) used: u64,
    pub(super) limit: u64,
}

/// The file system of the data directory.
#[derive(Default)]
pub(super) struct Disk {
    pub(super) path: String,
    pub(super) free_bytes: u64,
    pub(super) total_bytes: u64,
    pub(super) writable: bool,
}

/// A certificate file in use.
pub struct Certificate {
    /// The setting that names the file.
    pub flag: &'static str,
    pub(super) path: String,
    pub(super) origin: Origin,
    pub(super) dates: Result<FileDates, String>,
}

/// Who has made a certificate file, and so who renews it.
#[derive(Clone, Copy)]
pub(super) enum Origin {
    Operator,
    /// `--auto-tls`. The member renews it at its end, but clients may trust a copy of it.
    GeneratedForClients,
    /// `--peer-auto-tls`. The member renews it at its end, and no other member checks it.
    GeneratedForPeers,
}

/// What a new connection finds in the journal's database.
pub enum Database {
    /// It has answered.
    Inspected {
        /// What the backend's rules have found. Those without a subject are about the member.
        findings: Findings,
        /// The database does not have the journal.
        is_empty: bool,
    },
    /// It cannot be inspected, for this reason.
    Failed(String),
}

/// The duration of a linearizable read, which includes catching up with the journal, or its error.
pub(super) type Read = Result<Duration, EngineError>;

/// The state of a running member.
pub(super) struct Runtime {
    pub(super) status: engine::Status,
    pub(super) position: Position,
    pub(super) survey: Arc<Survey>,
    /// This member's own, and what the leader has last said of the others.
    pub(super) standings: Vec<Standing>,
    /// The highest level that this member declares.
    pub(super) level: Level,
    pub(super) is_stopping: bool,
    /// Describes the applied entries that the journal has lost.
    pub(super) diverged: Option<String>,
    pub(super) outage: Option<Outage>,
    /// For a read that still waits, the time so far.
    pub(super) read: Read,
    /// The requests to the journal of the last minutes.
    pub(super) recent: Totals,
    pub(super) live_bytes: u64,
    pub(super) was_compacted: bool,
    pub(super) limits: Vec<Reached>,
    /// For how long the oldest write has been waiting for the journal.
    pub(super) write_wait: Duration,
    pub(super) connections: Option<Share>,
    pub(super) client_certificates: Vec<Presented>,
    pub(super) slow_watchers: usize,
    /// What happens to audited requests, while the audit log is blocked.
    pub(super) audit_blocked: Option<WhenFull>,
    /// The last error of this member's archiver.
    pub(super) archive_error: Option<String>,
    pub(super) encryption_problems: Vec<String>,
    pub(super) rotating: Option<Rotating>,
    pub(super) usage: Arc<Report>,
}

impl Runtime {
    pub(super) fn has_alarm(&self, kind: AlarmType) -> bool {
        self.status.alarms.iter().any(|alarm| alarm.alarm == kind)
    }

    /// What a member has answered in the survey, or else what the leader has last said of it.
    pub(super) fn place(&self, member: MemberId) -> Option<&Place> {
        if member == self.status.member {
            return Some(&self.position.place);
        }
        let answered = self.survey.position(member).map(|position| &position.place);
        answered
            .or_else(|| self.standings.iter().find(|it| it.member == member).map(|it| &it.place))
    }

    pub(super) fn is_observer(&self, member: MemberId) -> bool {
        self.place(member).is_some_and(|place| place.is_observer)
    }

    /// A member's present figures. Those of the others come from the leader, so there are none
    /// while this member is not connected to it.
    pub(super) fn standing(&self, member: MemberId) -> Option<&Standing> {
        let find = |member| self.standings.iter().find(|it| it.member == member);
        let own = find(self.status.member)?;
        if member == own.member || own.is_connected { find(member) } else { None }
    }

    /// The longest mean duration of this member's appends that is normal.
    ///
    /// A follower appends only to join, while it is detached, or when it led a moment ago, and may
    /// well be far away. The distance of the leader is no excuse, because all writes wait for it.
    pub(super) fn append_limit_seconds(&self, backend: Backend) -> f64 {
        let limit = backend.append_limit_seconds();
        if self.status.leader == self.status.member {
            return limit;
        }
        let distance = self.standing(self.status.member).and_then(|own| own.journal_distance);
        limit + distance.unwrap_or_default().as_secs_f64()
    }

    /// The archive as the leader sees it, which may be this member.
    pub(super) fn archive(&self) -> Option<ArchiveProgress> {
        self.position.archive.or_else(|| self.survey.position(self.status.leader)?.archive)
    }
}
