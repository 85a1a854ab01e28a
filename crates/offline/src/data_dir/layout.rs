//! Where a member's files are in its data directory, and how they get from one place to the other.
//!
//! ```text
//!                 member              the member's files
//! flat            none                in the directory
//! announced       a folder of guards  in the directory
//! rearranging     a folder of guards  in the directory and in `rearranging`
//! nested          a folder of guards  in `member/meridian`
//! ```
//!
//! A directory goes through these rows in either direction, by renames, and can turn round in each.
//! An earlier release takes a folder `member` for etcd's and refuses it, so it never sees a part of
//! the files. And they enter and leave `member` in one step, so no copy of it has only a part.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;

use journal::file::{Disk, RealDisk};
use journal::stored::{self, ETCD_MEMBER, Place, REARRANGING, STORE_FOLDER};
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use state::Level;

use super::{DataDir, guard, in_use, unusable};
use crate::error::StoreError;

/// Where the files of a member are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// In the data directory itself, as earlier releases and the stores of a host have them.
    Flat,
    /// Below `member`, where scripts that were written for etcd copy, move and delete a store.
    Nested,
}

impl Layout {
    /// The layout that every release of this `level` reads.
    #[must_use]
    pub fn of(level: Level) -> Self {
        if level >= Level::NESTED_FILES { Self::Nested } else { Self::Flat }
    }
}

/// One change on the way to a [`Layout`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    GuardWithFolder,
    CreateInMember,
    CreateStaging,
    /// Moves a file of the directory into `rearranging`.
    Stage(String),
    /// Makes `rearranging` the folder below `member`.
    EnterMember,
    LeaveMember,
    Unstage(String),
    RemoveStaging,
    GuardWithFile,
    /// Removes a `member` that never had a store.
    RemoveMember,
}

impl DataDir {
    /// The layout for a member of a shared journal whose own level is `level`. An earlier release
    /// may be a member too and hold the level, so a flat directory stays flat until
    /// [`DataDir::announce_nesting`].
    #[must_use]
    pub fn layout_in_cluster(&self, level: Level) -> Layout {
        let is_announced = self.path.join(ETCD_MEMBER).is_dir();
        if self.has_role() && !is_announced { Layout::Flat } else { Layout::of(level) }
    }

    /// Takes the first step to the nested layout, the only one that a running member can take.
    ///
    /// # Errors
    /// If the guards cannot be written.
    pub fn announce_nesting(&self) -> Result<(), StoreError> {
        if self.is_nested() || !self.has_role() {
            return Ok(());
        }
        guard::make_folder(&self.path).map_err(|error| unusable(&self.path, &error))
    }

    /// Brings the files into `layout`, and keeps them where they are while the result is open.
    ///
    /// If they cannot be moved, as on a full disk, that is logged and they stay, because a restart
    /// must not need a free block. They also stay while a process uses them.
    ///
    /// # Errors
    /// If another process is opening the directory, or the files are left in two places.
    pub fn arrange(&self, layout: Layout) -> Result<File, StoreError> {
        let lock = File::open(&self.path).map_err(|error| unusable(&self.path, &error))?;
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(in_use(&self.path));
        }
        // A leftover that stays does no harm until a step needs its name, which then reports it.
        drop(guard::remove_next(&self.path));

        let dir = self.path.display();
        let mut layout = layout;
        if self.has_member_elsewhere() {
            // The store stays on the volume that it is on, and a new one goes where it is expected.
            let present =
                if self.is_flat() && self.has_role() { Layout::Flat } else { Layout::Nested };
            if present != layout {
                let cause = "`member` is a symbolic link or a mount point";
                tracing::warn!(%dir, cause, "cannot rearrange the data directory");
            }
            if present == Layout::Flat {
                return Ok(lock);
            }
            layout = present;
        }

        let had_store = self.has_role();
        let steps = self.steps_to(layout);
        if steps.is_empty() {
            return Ok(lock);
        }
        let Some(_files) = self.lock_files() else {
            return if self.is_rearranging() { Err(in_use(&self.path)) } else { Ok(lock) };
        };

        match self.take(&steps) {
            Ok(()) if had_store => tracing::info!(%dir, ?layout, "rearranged the data directory"),
            Ok(()) => {}
            Err(error) => {
                // The files must not stay in two places. If they do, the next check refuses.
                if !self.is_nested() {
                    drop(self.flatten());
                }
                if self.is_rearranging() {
                    return Err(unusable(&self.path.join(REARRANGING), &error));
                }
                let consequence = match layout {
                    Layout::Nested => "a copy of its folder `member` is no backup",
                    Layout::Flat => "an earlier release cannot start on it",
                };
                tracing::warn!(%dir, %error, consequence, "cannot rearrange the data directory");
            }
        }
        Ok(lock)
    }

    /// Refuses to replace a `member` that is a link or a mount point. What took its place would be
    /// on the volume of the directory, and hidden by the next mount.
    ///
    /// # Errors
    /// If it is one.
    pub fn refuse_member_elsewhere(&self) -> Result<(), StoreError> {
        if !self.has_member_elsewhere() {
            return Ok(());
        }
        Err(StoreError(format!(
            "nothing has changed, because {0} is a symbolic link or a mount point and cannot be \
             replaced: move everything in it into a new folder {0}/data/member, and use {0}/data \
             as --data-dir from now on",
            self.path.join(ETCD_MEMBER).display()
        )))
    }

    fn has_member_elsewhere(&self) -> bool {
        let mount = |path: &Path| {
            let found = statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
            Some((found.stx_dev_major, found.stx_dev_minor, found.stx_mnt_id))
        };
        let member = self.path.join(ETCD_MEMBER);
        member.is_dir() && (member.is_symlink() || mount(&member) != mount(&self.path))
    }

    /// Brings the files into the flat layout, for a caller that has locked them and the directory.
    pub(crate) fn flatten(&self) -> io::Result<()> {
        self.take(&self.steps_to(Layout::Flat))
    }

    /// True if none of the member's files is below `member` or on the way there.
    #[must_use]
    pub fn is_flat(&self) -> bool {
        !self.is_nested() && !self.is_rearranging()
    }

    pub(super) fn is_nested(&self) -> bool {
        self.path.join(ETCD_MEMBER).join(STORE_FOLDER).is_dir()
    }

    pub(crate) fn is_rearranging(&self) -> bool {
        self.path.join(REARRANGING).is_dir()
    }

    /// Takes the locks of whoever might use the files; `None` if one is held.
    fn lock_files(&self) -> Option<Vec<File>> {
        let mut locks = Vec::new();
        for name in [stored::LOCK, stored::JOURNAL_LOCK] {
            let Ok(lock) = File::options().write(true).open(self.file(name)) else { continue };
            lock.try_lock().ok()?;
            locks.push(lock);
        }
        Some(locks)
    }

    pub(super) fn steps_to(&self, layout: Layout) -> Vec<Step> {
        let member = self.path.join(ETCD_MEMBER);
        // A guard says that a store has been here, so a new directory gets it only with its role,
        // or with the lock of a shared journal's member.
        let needs_guard = self.has_role() || self.has_segments() || guard::is_present(&self.path);

        let mut steps = Vec::new();
        match layout {
            Layout::Nested if self.is_nested() => {}
            Layout::Nested => {
                steps.extend(needs_guard.then_some(Step::GuardWithFolder));
                let names = RealDisk.list(&self.path).unwrap_or_default();
                let own = stored::select(&[Place::Scratch, Place::Member], &names, |_| true);
                if own.is_empty() && !self.is_rearranging() {
                    // No rename would reach a `member` that is another volume.
                    steps.push(Step::CreateInMember);
                } else {
                    steps.push(Step::CreateStaging);
                    steps.extend(own.into_iter().map(Step::Stage));
                    steps.push(Step::EnterMember);
                }
            }
            Layout::Flat => {
                let folder = if self.is_nested() {
                    steps.push(Step::LeaveMember);
                    member.join(STORE_FOLDER)
                } else {
                    self.path.join(REARRANGING)
                };
                if let Ok(names) = RealDisk.list(&folder) {
                    steps.extend(names.into_iter().map(Step::Unstage));
                    steps.push(Step::RemoveStaging);
                }
                if member.is_dir() {
                    steps.push(if needs_guard { Step::GuardWithFile } else { Step::RemoveMember });
                }
            }
        }
        steps
    }

    pub(super) fn take(&self, steps: &[Step]) -> io::Result<()> {
        steps.iter().try_for_each(|step| self.take_step(step))
    }

    fn take_step(&self, step: &Step) -> io::Result<()> {
        let dir = &self.path;
        let member = dir.join(ETCD_MEMBER);
        let staging = dir.join(REARRANGING);
        let sync = |folders: [&Path; 2]| folders.iter().try_for_each(|it| RealDisk.sync_dir(it));

        match step {
            Step::GuardWithFolder => guard::make_folder(dir),
            Step::CreateInMember => RealDisk.create_dir(&member.join(STORE_FOLDER)),
            Step::CreateStaging => RealDisk.create_dir(&staging),
            Step::Stage(name) => move_file(name, dir, &staging),
            Step::EnterMember => {
                // A loss of power must not keep the last rename and undo an earlier one.
                sync([&staging, dir])?;
                RealDisk.create_dir(&member)?;
                fs::rename(&staging, member.join(STORE_FOLDER))?;
                sync([&member, dir])
            }
            Step::LeaveMember => {
                // A foreign file would fail the last step, and no copy of `member` would have the
                // store from then on.
                guard::refuse_foreign_files(&member)?;
                fs::rename(member.join(STORE_FOLDER), &staging)?;
                sync([dir, &member])
            }
            Step::Unstage(name) => move_file(name, &staging, dir),
            Step::RemoveStaging => {
                sync([dir, &staging])?;
                fs::remove_dir(&staging)?;
                RealDisk.sync_dir(dir)
            }
            Step::GuardWithFile => guard::make_file(dir),
            Step::RemoveMember => fs::remove_dir(&member),
        }
    }
}

/// Moves a file or folder, but never onto another.
fn move_file(name: &str, from: &Path, to: &Path) -> io::Result<()> {
    let source = from.join(name);
    let target = to.join(name);
    let fail = |why: &str, path: &Path| Err(io::Error::other(format!("{} {why}", path.display())));

    if fs::read_link(&source).is_ok_and(|it| it.is_relative()) {
        return fail("is a relative symbolic link, which a move would break", &source);
    }
    if target.exists() {
        return fail(&format!("is in the way of {}: move one away", source.display()), &target);
    }
    fs::rename(&source, &target)
        .or_else(|error| fail(&format!("cannot be moved: {error}"), &source))
}
