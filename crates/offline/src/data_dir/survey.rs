//! Gathers the facts about a data directory. It changes nothing and takes no lock, so a member may
//! run meanwhile.

use std::fs;
use std::path::{Path, PathBuf};

use super::decision::{Archive, Etcd, Facts, Files, Intent, Refusal, Whereabouts, decide};
use super::{DataDir, Record, guard, has_segments};
use crate::error::StoreError;

use journal::stored;

impl DataDir {
    /// What the directory holds. Nothing is known yet of the journal and the archive.
    ///
    /// # Errors
    /// If it exists and cannot be read.
    pub fn survey(&self) -> Result<Facts, StoreError> {
        Ok(Facts {
            record: self.record()?,
            is_restoring: self.is_restoring(),
            files: self.files(),
            whereabouts: self.whereabouts(),
            etcd: self.etcd(),
            neighbour: self.neighbour(),
            journal: None,
            archive: Archive::Usable,
        })
    }

    /// The record of a directory whose own journal holds its store, for a command that reads that.
    ///
    /// # Errors
    /// If the store is elsewhere, or is not complete.
    pub fn of_file_store(&self) -> Result<Record, StoreError> {
        let facts = self.survey()?;
        decide(&facts, &Intent::ReadFiles).map_err(|refusal| self.explain(&refusal))?;
        Ok(facts.record)
    }

    /// Refuses a directory in which etcd has run beside Meridian's store.
    ///
    /// # Errors
    /// If it is one.
    pub fn refuse_mixed(&self) -> Result<(), StoreError> {
        match self.etcd() {
            etcd @ (Etcd::Mixed | Etcd::HalfReverted) => Err(self.explain(&Refusal::Etcd(etcd))),
            _ => Ok(()),
        }
    }

    /// True if it has anything that shows that a store has been here.
    #[must_use]
    pub fn has_had_store(&self) -> bool {
        self.store_id().is_some() || self.files() != Files::None
    }

    /// True if its folder `member` has anything that etcd has written.
    pub(crate) fn has_etcd_files(&self) -> bool {
        guard::has_etcd_files(&self.path.join(stored::ETCD_MEMBER))
    }

    /// True if an interrupted `meridian revert` has given etcd its folder back. While that folder
    /// is still `etcd-original`, any files of etcd in `member` are those of another store.
    pub(crate) fn is_half_reverted(&self) -> bool {
        self.path.join(stored::REVERTING).exists()
            && !self.path.join(stored::ETCD_ORIGINAL).is_dir()
    }

    fn whereabouts(&self) -> Whereabouts {
        let member = self.path.join(stored::ETCD_MEMBER);
        if member.is_symlink() && !member.exists() {
            return Whereabouts::Unreachable;
        }

        let has_flat_store = self.path.join(stored::IDENTITY).exists() || has_segments(&self.path);
        match (self.is_nested(), self.is_rearranging()) {
            (true, is_rearranging) if is_rearranging || has_flat_store => Whereabouts::Twice,
            (false, true) => Whereabouts::Rearranging,
            _ => Whereabouts::Together,
        }
    }

    fn files(&self) -> Files {
        if self.has_segments() {
            return Files::Journal;
        }
        let has_checkpoints =
            fs::read_dir(self.checkpoints()).is_ok_and(|mut it| it.next().is_some());
        let was_converted = self.path.join(stored::ETCD_ORIGINAL).is_dir();
        // A member of a shared journal writes its lock and the guards before it has a store.
        let is_guarded = guard::is_present(&self.path) && !self.file(stored::LOCK).exists();
        if has_checkpoints || was_converted || is_guarded { Files::Remains } else { Files::None }
    }

    fn etcd(&self) -> Etcd {
        let has = |name: &str| self.path.join(name).exists();
        let member = self.path.join(stored::ETCD_MEMBER);
        let has_etcd_files = self.has_etcd_files();
        let is_store_folder = self.path.ends_with(stored::STORE_FOLDER)
            && self.path.parent().is_some_and(guard::is_folder);
        if is_store_folder || has("snap/db") && !has(stored::IDENTITY) {
            Etcd::MemberFolder
        } else if has_etcd_files && self.is_half_reverted() {
            Etcd::HalfReverted
        } else if has_etcd_files && (self.has_role() || self.has_segments()) {
            Etcd::Mixed
        } else if guard::has_etcd_database(&member) {
            Etcd::Database
        } else if has(stored::CONVERTING) {
            // Only the exchange of names shows that the new files are complete, and that etcd has
            // not run since.
            if member.is_file() { Etcd::HalfConverted } else { Etcd::LostInConversion }
        } else if has_etcd_files {
            Etcd::Remains
        } else {
            Etcd::None
        }
    }

    /// The unit, the image and the chart keep the store in the folder `data` of their volume, and
    /// one is easily taken for the other. The static pod sees such a volume as its own `data`.
    /// And `cp -r` puts a backup too deep if `member` exists.
    fn neighbour(&self) -> Option<PathBuf> {
        let above = if self.path.ends_with("data") { self.path.parent() } else { None };
        let below = ["data", "data/data", stored::ETCD_MEMBER].map(|folder| self.path.join(folder));
        let has_store = |path: &PathBuf| Self::at(path).has_role() && Self::at(path).has_segments();
        let has_etcd = |path: &PathBuf| Self::at(path).etcd() == Etcd::Database;
        let is_own = |path: &PathBuf| Self::at(path).folder() == self.folder();
        let found = below.into_iter().find(|it| !is_own(it) && (has_store(it) || has_etcd(it)));
        let in_member = || {
            let entries = fs::read_dir(self.path.join(stored::ETCD_MEMBER)).ok()?;
            entries.flatten().map(|it| it.path()).filter(|it| !is_own(it) && has_store(it)).min()
        };
        found.or_else(in_member).or_else(|| above.map(Path::to_owned).filter(has_store))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_in_any_folder_of_member_is_a_neighbour() {
        for (neighbour, member) in
            [("member/data", "member/data/member"), ("member/meridian", "member/meridian")]
        {
            let dir = tempfile::tempdir().unwrap();
            let member = dir.path().join(member);
            for file in ["snap/db", "meridian/identity", "meridian/1.journal"] {
                fs::create_dir_all(member.join(file).parent().unwrap()).unwrap();
                fs::write(member.join(file), "").unwrap();
            }
            assert_eq!(DataDir::at(dir.path()).neighbour(), Some(dir.path().join(neighbour)));
        }
    }

    #[test]
    fn an_etcd_is_a_neighbour_below_the_directory_but_not_above_it() {
        let volume = tempfile::tempdir().unwrap();
        let etcd = volume.path().join("data/data");
        fs::create_dir_all(etcd.join("member/snap")).unwrap();
        fs::write(etcd.join("member/snap/db"), "").unwrap();

        assert_eq!(DataDir::at(&etcd.join("data")).neighbour(), None);
        assert_eq!(DataDir::at(volume.path()).neighbour(), Some(etcd));
    }
}
