//! `meridian recover` for one stopped store: a single server, a member, or the catalogue of a host.
//!
//! 1. [`Recover::examine`] reads the data directory, the journal and the archive, and asks of them
//!    what a start would ask.
//! 2. `recovery::proposal` decides from those facts, or leaves the choice to the operator.
//! 3. [`Examination::plan`] lists the [`Step`]s, and [`Recovery::carry_out`] takes them.
//!
//! Nothing records how far a recovery has got. Each step leaves facts from which the next
//! examination finds what remains to be done.

mod archive;
mod file;
mod shared;
mod steps;

use std::fs::File;
use std::path::{Path, PathBuf};

use backup::Selection;
use config::{Config, HostSettings};
use encryption::Encryption;
use observe::progress::Lines;
use offline::data_dir::DataDir;
use offline::salvage::Loss;
use recovery::proposal::Facts;
use recovery::remains::Remains;
use tokio::runtime::Runtime;

use self::archive::{Backups, Trace};
pub use self::steps::{Recovery, Step};
use crate::hosted::examine_catalogue;
use crate::keys;
use crate::start::{Renamed, StartError, after_moves};

/// The recovery of one store, before anything has been read.
pub struct Recover {
    /// The settings of its member, with the journal to which it has moved.
    config: Config,
    /// Why `config` names another journal than the data directory records.
    rename_warning: Option<String>,
    /// The data directory of the host whose catalogue it is.
    host_dir: Option<PathBuf>,
    keys: Encryption,
    runtime: Runtime,
    /// Any but the default names a state of the archive.
    selection: Selection,
}

/// The result of a look at a store.
pub enum Examined<'a> {
    /// A process has its data directory.
    InUse {
        /// Its shared journal is empty, so that process may have the only copy of the store.
        is_journal_empty: bool,
    },
    /// No process has it, and none can take it while this value lives.
    Stopped(Box<Examination<'a>>),
}

/// A stopped store that has been read.
pub struct Examination<'a> {
    /// What was found.
    pub facts: Facts,
    /// What the operator should know besides.
    pub warnings: Vec<String>,
    recover: &'a Recover,
    remains: Remains,
    backups: Option<Backups>,
    place: Place,
    _host_lock: Option<File>,
}

/// Where the journal is, with what was opened there.
enum Place {
    File(Box<file::Found>),
    Shared(Box<shared::Found>),
}

impl Recover {
    /// For the store of a server with these settings.
    ///
    /// # Errors
    /// If its keys cannot be loaded, or the wrong user runs this.
    pub fn of_server(config: &Config, selection: Selection) -> Result<Self, StartError> {
        let recover = Self::new(config, selection)?;
        Ok(match recover.runtime.block_on(Renamed::find(&recover.config)) {
            Some(Renamed { config, warning }) => {
                Self { config, rename_warning: Some(warning), ..recover }
            }
            None => recover,
        })
    }

    fn new(config: &Config, selection: Selection) -> Result<Self, StartError> {
        check_user(&config.data_dir)?;
        let keys = keys::load(config.flags.encryption_config.as_deref());
        Ok(Self {
            config: after_moves(config)?,
            rename_warning: None,
            host_dir: None,
            keys: keys.map_err(StartError::part)?,
            runtime: Runtime::new()
                .map_err(|cause| StartError::Thread { thread: "threads", cause })?,
            selection,
        })
    }

    /// For the catalogue of a host with these settings.
    ///
    /// # Errors
    /// As [`Recover::of_server`], or the data directory is not that host's.
    pub fn of_host(settings: &HostSettings, selection: Selection) -> Result<Self, StartError> {
        let host_dir = &settings.member.data_dir;
        check_user(host_dir)?;
        let catalogue = examine_catalogue(&settings.member, &settings.service)?;
        Ok(Self { host_dir: Some(host_dir.clone()), ..Self::new(&catalogue, selection)? })
    }

    /// The settings of the store's member.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// Reads the store. A healthy one is read only as far as a start or a check would.
    ///
    /// # Errors
    /// If the settings do not fit the directory, or the journal is unavailable. A journal that
    /// does not answer may still have the newest state, so nothing is decided without it.
    pub fn examine(&self, lines: &mut Lines<'_>) -> Result<Examined<'_>, StartError> {
        let host_lock = match self.host_dir.as_deref().map(lock).transpose()? {
            Some(Lock::Held) => return self.in_use(),
            Some(Lock::Taken(lock)) => Some(lock),
            Some(Lock::NoDirectory) | None => None,
        };
        let found = if self.config.journal.is_shared() {
            shared::read(self, lines)?
        } else {
            file::read(self, lines)?
        };
        let Some(mut examination) = found else { return self.in_use() };

        examination._host_lock = host_lock;
        if !examination.facts.is_healthy() {
            examination.read_candidates(lines);
        }
        Ok(Examined::Stopped(Box::new(examination)))
    }

    fn in_use(&self) -> Result<Examined<'_>, StartError> {
        let is_journal_empty =
            self.config.journal.is_shared() && self.runtime.block_on(shared::is_empty(self))?;
        Ok(Examined::InUse { is_journal_empty })
    }

    /// Creates an empty shared journal. Members that have taken its missing tables for an outage
    /// then find that it has lost their entries, save their state and end.
    ///
    /// # Errors
    /// If the backend refuses, or the archive shows that the members have a journal elsewhere.
    pub fn create_journal(&self) -> Result<(), StartError> {
        if let Ok(backups) = self.runtime.block_on(Backups::open(self)) {
            self.runtime.block_on(backups.check_unused())?;
        }
        self.runtime.block_on(crate::start::shared_store(&self.config, &self.keys)).map(drop)
    }

    fn data_dir(&self) -> DataDir {
        DataDir::at(&self.config.data_dir)
    }
}

impl Examination<'_> {
    /// The values that a file journal has lost, if it has lost nothing else.
    #[must_use]
    pub fn lost_values(&self) -> Option<&Loss> {
        match &self.place {
            Place::File(found) => found.lost_values(),
            Place::Shared(_) => None,
        }
    }

    /// Rebuilds the archive's state if that can matter, and compares all states.
    fn read_candidates(&mut self, lines: &mut Lines<'_>) {
        if let Some(backups) = &mut self.backups {
            let archive = &mut self.facts.archive;
            self.remains.highest = self.remains.highest.max(backups.highest_revision());
            self.remains.archive =
                backups.rebuild(self.recover, archive, &mut self.warnings, lines);
        }

        self.facts.candidates = self.remains.candidates();
        self.look_for_hidden_forks(lines);
    }

    /// Where a compaction keeps a state from being compared with a later one, the archive tells
    /// whether it is only an old copy.
    fn look_for_hidden_forks(&mut self, lines: &mut Lines<'_>) {
        let Some(backups) = self.backups.as_ref().filter(|it| it.is_own) else { return };
        let all = &self.facts.candidates;
        let hidden = all.iter().filter(|it| all.iter().any(|kept| kept.may_lack_writes_of(it)));
        let look_up =
            |origin| match backups.trace(self.recover, &self.remains.state(origin)?, lines) {
                Trace::InNewest => Some((origin, true)),
                Trace::Absent => Some((origin, false)),
                Trace::InEarlier | Trace::Unknown => None,
            };
        self.remains.is_archived = hidden.map(|it| it.origin).filter_map(look_up).collect();

        if !self.remains.is_archived.is_empty() {
            self.facts.candidates = self.remains.candidates();
        }
    }
}

/// The outcome of an attempt to lock a data directory.
enum Lock {
    Taken(File),
    /// Another process has it.
    Held,
    /// The directory is missing or empty, and has got no lock file.
    NoDirectory,
}

fn lock(dir: &Path) -> Result<Lock, StartError> {
    let data_dir = DataDir::at(dir);
    if data_dir.is_vacant() {
        return Ok(Lock::NoDirectory);
    }
    match data_dir.lock() {
        Ok(lock) => Ok(Lock::Taken(lock)),
        Err(_) if data_dir.may_be_in_use() => Ok(Lock::Held),
        Err(error) => Err(error.into()),
    }
}

/// Files that root has made would keep the server's own user from starting.
fn check_user(dir: &Path) -> Result<(), StartError> {
    use std::os::unix::fs::MetadataExt;

    let owner = dir.metadata().map_or(0, |found| found.uid());
    if owner == 0 || !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    Err(StartError::Flags(format!(
        "{} belongs to the user {owner}, who could not use files that root has made: run this \
         command as that user, for example with `sudo -u '#{owner}'`",
        dir.display()
    )))
}
