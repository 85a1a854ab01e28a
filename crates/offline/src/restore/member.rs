//! Reads the data directory of a stopped etcd: its database, then the later entries of its
//! write-ahead log.
//!
//! etcd acknowledges a write once it is committed in the log, and writes the database only in
//! batches. So the database alone can lack acknowledged writes. It records the index of the last
//! entry that it has, from which the log continues.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::{Path, PathBuf};

use etcd_db::Surroundings;
use state::{Command, Epoch, MemberId, State};

use super::database::{Database, Loaded};
use super::wal::{Owner, Proposal, Torn, VoterChange, Wal};
use super::{Progress, StoreError};

/// Entries applied between two steps of compaction.
const MAINTAIN_EVERY: u64 = 1000;

/// Translates a request of the log into a command, or into `None` if it does not change the state.
pub type Translate<'a> = &'a mut dyn FnMut(&[u8]) -> Result<Option<Command>, Box<dyn Error>>;
use crate::data_dir::guard;

/// An etcd's database and log.
#[derive(Debug)]
pub struct Member {
    database: Database,
    wal: Wal,
}

impl Member {
    /// True if `dir` looks like an etcd's.
    #[must_use]
    pub fn is_at(dir: &Path) -> bool {
        folder(dir).is_some()
    }

    /// Opens the data directory `dir`, whose log is in `wal_dir` if not where it usually is.
    ///
    /// # Errors
    /// [`StoreError`] if an etcd runs on it, or part of it is missing or damaged.
    pub fn open(
        dir: &Path,
        wal_dir: Option<&Path>,
        progress: Progress<'_>,
    ) -> Result<Self, StoreError> {
        let Some(member) = folder(dir) else {
            return Err(StoreError(format!("{} is no etcd's data directory", dir.display())));
        };
        let snap = member.join("snap");
        let wal_dir = wal_dir.map_or_else(|| member.join("wal"), Path::to_path_buf);
        if !wal_dir.exists() {
            return Err(StoreError(format!(
                "{} is not there: without its write-ahead log the directory may lack what was \
                 written last. If that etcd ran with --wal-dir, give the same one here; if the log \
                 is lost, restore {} with --skip-hash-check",
                wal_dir.display(),
                snap.join("db").display()
            )));
        }

        let database = Database::open(&snap.join("db"))?;
        let wal = Wal::open(&wal_dir, database.index(), progress)?;
        let Some(snapshot) = wal.snapshot().filter(|index| *index > database.index()) else {
            return Ok(Self { database, wal });
        };

        // A follower had received a snapshot and not yet installed it.
        let sent = snap.join(format!("{snapshot:016x}.snap.db"));
        if sent.exists() {
            let database = Database::open(&sent)?;
            let wal = Wal::open(&wal_dir, database.index(), progress)?;
            return Ok(Self { database, wal });
        }

        if database.index() > 0 {
            return Err(StoreError(format!(
                "{} stands at entry {}, but the log has a snapshot at {snapshot}, whose database \
                 {} is missing; restore another member's directory, or a snapshot",
                snap.join("db").display(),
                database.index(),
                sent.display()
            )));
        }

        // The database does not say where it stands, so the log is read from its snapshot on.
        let wal = Wal::open(&wal_dir, snapshot, progress)?;
        Ok(Self { database, wal })
    }

    /// The member and cluster that the directory belongs to.
    #[must_use]
    pub const fn owner(&self) -> Owner {
        self.wal.owner()
    }

    /// Makes etcd go on in a Raft term of at least `epoch`.
    ///
    /// # Errors
    /// If its log cannot be written.
    pub fn raise_term(&self, epoch: Epoch) -> Result<(), StoreError> {
        self.wal.raise_term(epoch.0)
    }

    /// Reads the database and applies the later entries of the log.
    ///
    /// # Errors
    /// A file is damaged, or an entry cannot be translated.
    pub fn load(
        &self,
        translate: Translate<'_>,
        progress: Progress<'_>,
    ) -> Result<Loaded, StoreError> {
        let Loaded { mut state, mut notes } = self.database.load(progress)?;
        if let Some(Torn { file, offset }) = self.wal.torn() {
            notes.push(format!(
                "the log ends within a record, in {} at byte {offset}: it was being written and \
                 was never acknowledged",
                file.display()
            ));
        }

        let upto = self.upto(&mut notes)?;
        let before = self.wal.after();
        let applied = self.apply(&mut state, upto, translate)?;
        if applied > 0 {
            let first = before + 1;
            notes.push(format!("{applied} entries of the log were applied: {first} to {upto}"));
        } else if self.wal.last() == before && self.wal.committed() < before {
            notes.push(format!("the log ends before entry {before}, where the database stands"));
        }
        Ok(Loaded { state, notes })
    }

    /// The last entry to apply. A sole voter commits its whole log at the next start; with several
    /// voters only the recorded commit index is certain.
    fn upto(&self, notes: &mut Vec<String>) -> Result<u64, StoreError> {
        let last = self.wal.last();
        let committed = self.wal.committed();

        let voters = self.voters(committed)?;
        if voters.iter().eq([&self.owner().member]) {
            return Ok(last);
        }
        let upto = last.min(committed).max(self.wal.after());
        if upto < last {
            notes.push(format!(
                "entries {} to {last} of the log were left out: this was one member of {}, and \
                 nothing here says that the others have them",
                upto + 1,
                voters.len()
            ));
        }
        Ok(upto)
    }

    /// The voters of the database, with the changes of the log up to entry `upto`.
    fn voters(&self, upto: u64) -> Result<BTreeSet<u64>, StoreError> {
        let mut voters = self.database.voters();
        self.wal.replay(upto, |entry| {
            match entry.proposal {
                Proposal::Membership(Some(VoterChange::Joins(member))) => {
                    voters.insert(member);
                }
                Proposal::Membership(Some(VoterChange::Leaves(member))) => {
                    voters.remove(&member);
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(voters)
    }

    /// The number of voters besides this member. One whose entry or removal may not be committed
    /// counts too.
    ///
    /// # Errors
    /// The log has changed since it was opened.
    pub fn other_voters(&self) -> Result<usize, StoreError> {
        let mut voters = self.voters(self.wal.committed())?;
        voters.extend(self.voters(self.wal.last())?);
        voters.remove(&self.owner().member);
        Ok(voters.len())
    }

    /// The JSON by which the database describes this member, with its name and its URLs.
    #[must_use]
    pub fn description(&self) -> Option<&[u8]> {
        self.database.description_of(self.owner().member)
    }

    /// What a database needs in order to take the place of this one, after the whole log.
    pub(crate) fn surroundings(&self) -> Result<Surroundings, StoreError> {
        self.database.surroundings(self.wal.last())
    }

    /// Applies the entries of the log up to `upto`, and returns their number.
    fn apply(
        &self,
        state: &mut State,
        upto: u64,
        translate: Translate<'_>,
    ) -> Result<u64, StoreError> {
        let mut applied = 0_u64;
        let member = MemberId(self.owner().member);
        self.wal.replay(upto, |entry| {
            // Clients see the epoch as the Raft term, so it follows the log's.
            let epoch = Epoch(entry.term);
            if epoch > state.epoch() {
                state.apply_alone(Command::Claim { epoch, member });
            }

            applied += 1;
            let Proposal::Request(request) = entry.proposal else { return Ok(()) };
            let command = translate(request).map_err(|why| {
                StoreError(format!("entry {} of the write-ahead log: {why}", entry.index))
            })?;
            if let Some(command) = command {
                // A command that etcd refused is refused here too.
                state.apply_alone(command);
            }
            if applied.is_multiple_of(MAINTAIN_EVERY) {
                state.maintain(usize::MAX);
            }
            Ok(())
        })?;

        while state.maintain(usize::MAX) {}
        state.start_new_journal();
        Ok(applied)
    }
}

/// The folder that contains `snap`: `dir/member` or `dir` itself.
fn folder(dir: &Path) -> Option<PathBuf> {
    let member = dir.join("member");
    [member, dir.to_path_buf()].into_iter().find(|folder| guard::has_etcd_database(folder))
}
