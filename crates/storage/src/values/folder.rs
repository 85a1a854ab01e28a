//! The value files of one state, from its recovery on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::{io, thread};

use budget::MemoryBudget;
use encryption::Encryption;
use journal::Objects;
use journal::file::{Purpose, Reserve};
use state::{CheckpointLoader, Import, KeyTable, Layout, Move, Sizes};

use super::damage::FailedReads;
use super::downloads::Downloads;
use super::ends::{EndsReader, Source};
use super::file::{FileInfo, OpenFile};
use super::options::ValueOptions;
use super::plan::{Budget, footprint};
use super::scratch::Scratch;
use super::writer::{Destination, NewFile};
use super::{format, machine};
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::space::{self, companion};

/// The threads that load key tables. They keep the disk busy while others decode.
const LOAD_THREADS: usize = 8;

/// Opens, adds and retires the value files of one state. The code that builds the state calls it
/// between steps, so that a store larger than memory can be loaded.
#[derive(Clone)]
pub struct ValueFolder {
    pub(super) destination: Destination,
    pub(super) options: ValueOptions,
    pub(super) budget: Option<MemoryBudget>,
    /// The files that the state refers to.
    pub(super) files: BTreeMap<u64, FileInfo>,
    /// The files that only the last checkpoint still needs, in the order of their replacement.
    pub(super) replaced: Vec<FileInfo>,
    /// The folder may have files of an earlier run that no checkpoint names.
    has_orphans: bool,
    /// A full disk has ended the moves of this start.
    is_out_of_room: bool,
    /// Where awaited files are fetched from while the state is in use. Without it they have to be
    /// there before the state is loaded.
    source: Option<Arc<dyn Objects>>,
    pub(super) downloads: Downloads,
}

impl ValueFolder {
    /// The files of a member, in the folder of its checkpoints. Without a folder, all values stay
    /// in memory.
    pub fn of_member(
        folder: Option<&DiskPath>,
        options: ValueOptions,
        encryption: &Encryption,
    ) -> Self {
        let damage = FailedReads::in_folder(folder);
        Self {
            destination: Destination {
                folder: folder.cloned().unwrap_or_else(|| DiskPath::real("")),
                reserve: Reserve::default(),
                encryption: Some(encryption.clone()),
                damage,
            },
            options: ValueOptions { on_disk: options.on_disk && folder.is_some(), ..options },
            budget: None,
            files: BTreeMap::new(),
            replaced: Vec::new(),
            has_orphans: folder.is_some(),
            is_out_of_room: false,
            source: None,
            downloads: Downloads::default(),
        }
    }

    /// For a state that is not served, in the [`Scratch`] of the process.
    #[must_use]
    pub fn temporary() -> Self {
        // A comparison has two states at a time.
        let Scratch { folder, memory_limit } = Scratch::current();
        Self::scratch(DiskPath::real(folder), memory_limit.map(|limit| limit / 2))
    }

    /// For a state that is not served. Values beyond `memory_limit` go to encrypted files without a
    /// name in `folder`.
    #[must_use]
    pub fn scratch(folder: DiskPath, memory_limit: Option<u64>) -> Self {
        Self {
            destination: Destination {
                folder,
                reserve: Reserve::default(),
                encryption: None,
                damage: FailedReads::default(),
            },
            options: ValueOptions { memory_limit, ..ValueOptions::default() },
            budget: None,
            files: BTreeMap::new(),
            replaced: Vec::new(),
            has_orphans: false,
            is_out_of_room: false,
            source: None,
            downloads: Downloads::default(),
        }
    }

    /// For a state that is not served, within the memory limit of this one.
    pub(crate) fn scratch_in(&self, folder: DiskPath) -> Self {
        Self::scratch(folder, self.options.memory_limit)
    }

    /// The record of failed reads that all files of this state report to.
    pub const fn failed_reads(&self) -> &FailedReads {
        &self.destination.damage
    }

    /// Has the files read first in which the previous run has found damage.
    pub fn resume_checks(&self) {
        self.failed_reads().resume(self.files.keys().copied());
    }

    /// Reads the header and key table of a file by its name, as the next start will. Returns the
    /// damage, if any. If there is none, a companion that is missing or damaged is written again.
    pub(crate) fn verify_ends(&self, id: u64, encryption: &Encryption) -> Option<OpenError> {
        // The files of a store that returns to full checkpoints are removed while they are still
        // read, and an awaited one has not arrived.
        if !self.options.on_disk || self.downloads.is_pending(id) {
            return None;
        }

        let path = format::path_of(&self.destination.folder, id);
        let ends = match (EndsReader { path: &path, id, encryption }).read() {
            Ok((_, ends)) => ends,
            Err(fault @ OpenError::Checkpoint(_)) => return Some(fault),
            // A lack of descriptors or a KMS that is away says nothing about the file.
            Err(_) => return None,
        };
        if let Source::Second(fault) | Source::Companion(fault) = ends.source {
            return Some(fault);
        }
        let expected = ends.companion();
        if companion::read(&path).is_none_or(|found| found != expected) {
            companion::write(self.reserve(), &path, &expected);
        }
        None
    }

    /// Lets the files use `reserve`.
    pub fn with_reserve(mut self, reserve: &Reserve) -> Self {
        self.destination.reserve = reserve.clone();
        self
    }

    /// Keeps the state within the budget that its store has in a process with many.
    pub fn within(self, budget: Option<MemoryBudget>) -> Self {
        Self { budget, ..self }
    }

    /// Lets the state be loaded before its awaited files have arrived from `objects`.
    pub fn fetching_later(mut self, objects: Arc<dyn Objects>) -> Self {
        // A member that keeps all values in memory removes the files, and so needs them first.
        self.source = self.options.on_disk.then_some(objects);
        self
    }

    /// True if missing files are fetched while the member serves.
    pub const fn fetches_later(&self) -> bool {
        self.source.is_some()
    }

    /// The disk space that is held back for deletes.
    pub const fn reserve(&self) -> &Reserve {
        &self.destination.reserve
    }

    /// Opens the files that a checkpoint in `folder` names, and returns their key tables in the
    /// same order.
    pub(crate) fn load(
        &mut self,
        folder: &DiskPath,
        ids: &[u64],
        encryption: &Encryption,
    ) -> Result<Vec<KeyTable>, OpenError> {
        let damage = &self.destination.damage;
        let mut awaited = BTreeMap::new();
        if let Some(objects) = &self.source {
            (self.downloads, awaited) = Downloads::prepare(folder, objects, encryption, damage);
        }

        let memory = AtomicU64::new(0);
        let load = |id: &u64| {
            let (file, table) =
                OpenFile::load(folder, *id, encryption, damage.clone(), awaited.get(id).cloned())?;
            let keys = memory.fetch_add(table.memory(), Relaxed) + table.memory();
            self.admit(Sizes { keys, ..Sizes::default() }).map(|()| (file, table))
        };
        let loaded: Result<Vec<Vec<_>>, OpenError> = thread::scope(|scope| {
            let shares = ids.chunks(ids.len().div_ceil(LOAD_THREADS).max(1));
            let threads: Vec<_> = shares
                .map(|ids| scope.spawn(|| ids.iter().map(load).collect::<Result<Vec<_>, _>>()))
                .collect();
            threads
                .into_iter()
                .map(|thread| {
                    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                })
                .collect()
        });

        let (files, tables): (Vec<_>, _) = loaded?.into_iter().flatten().unzip();
        self.files.extend(files.into_iter().map(|file| (file.id, file)));
        Ok(tables)
    }

    /// Moves values to disk on this thread, but only once memory runs short: a store that fits is
    /// served first and converted afterwards.
    ///
    /// # Errors
    /// If a file cannot be written, or the other stores of the process leave no room for the keys.
    pub fn make_room(&mut self, mut layout: Layout<'_>) -> Result<(), OpenError> {
        self.admit(layout.sizes())?;
        while let Some(budget) = self.exhausted(layout.sizes()) {
            // Orphans take the space that the new file may need.
            self.remove_orphans()?;
            let moved = layout.begin_move(budget.oldest_in_memory(&layout.segments()));
            // It replaces a file of the last run, whose space has just gone to the reserve.
            let written = self.destination.write(&moved, Purpose::Rewrite);
            if written.is_err() && self.reserve().is_disk_full() {
                // The start goes on, because only a running member can delete anything.
                tracing::warn!("the disk is full; values stay in memory beyond the limit");
                layout.cancel_move();
                self.is_out_of_room = true;
                break;
            }

            let written = written.map_err(|error| {
                let folder = self.destination.folder.display();
                let is_temporary = *self.destination.folder == *Scratch::current().folder;
                let or_else = if is_temporary { ", or set TMPDIR to another folder" } else { "" };
                OpenError::Io(format!(
                    "the values do not fit into memory and cannot be written to {folder}: {error}; \
                     make room there{or_else}"
                ))
            })?;
            self.install(&mut layout, &moved, written);
        }
        Ok(())
    }

    /// As [`ValueFolder::make_room`], between the blocks of a full checkpoint.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn make_room_in(&mut self, loader: &mut CheckpointLoader) -> Result<(), OpenError> {
        let layout =
            loader.layout_if(|sizes| self.admit(sizes).is_err() || self.exhausted(sizes).is_some());
        layout.map_or(Ok(()), |layout| self.make_room(layout))
    }

    /// As [`ValueFolder::make_room`], between the records of an import.
    pub fn make_room_in_import(&mut self, import: &mut Import) -> Result<(), OpenError> {
        let layout = import.layout_if(|sizes| self.exhausted(sizes).is_some());
        layout.map_or(Ok(()), |layout| self.make_room(layout))
    }

    /// Fails unless the memory for a state that has been loaded this far is free.
    pub fn admit(&self, sizes: Sizes) -> Result<(), OpenError> {
        let fits = self.budget.as_ref().is_none_or(|budget| budget.admit_more(footprint(sizes)));
        if fits { Ok(()) } else { Err(OpenError::NoRoom) }
    }

    /// The budget, if values have to move to disk before more of the state is loaded.
    fn exhausted(&self, sizes: Sizes) -> Option<Budget> {
        // Without a limit, the machine's memory is one: a store that is larger must still load.
        let memory_limit = self.options.memory_limit.or(Some(*machine::MEMORY));
        let shared = self.budget.as_ref().filter(|budget| budget.pool().has_limit());
        let budget = Budget::new(&ValueOptions { memory_limit, ..self.options }, shared, sizes);
        (self.options.on_disk && !self.is_out_of_room && budget.is_exhausted()).then_some(budget)
    }

    /// Puts a new file into the state, and sets aside those that it replaces. They are not removed
    /// here: the last checkpoint names them, and a crash before the next one needs them.
    pub(super) fn install(&mut self, layout: &mut Layout<'_>, moved: &Move, written: NewFile) {
        let (file, table) = written.unzip();
        layout.finish_move(moved, table);

        let needed: BTreeSet<u64> =
            layout.segments().iter().filter_map(|segment| segment.file).collect();
        self.replaced
            .extend(self.files.extract_if(.., |id, _| !needed.contains(id)).map(|(_, file)| file));
        self.files.extend(file.map(|file| (file.id, file)));
    }

    /// Removes the files of an earlier run that the loaded checkpoint does not name. Only the first
    /// call does anything.
    ///
    /// Call it only once `files` has all that the checkpoint names, or for a full checkpoint, which
    /// names none.
    pub fn remove_orphans(&mut self) -> Result<(), OpenError> {
        let folder = &self.destination.folder;
        if !std::mem::take(&mut self.has_orphans) || !folder.exists() {
            return Ok(());
        }

        let remove = || -> io::Result<()> {
            let paths = folder.list()?.into_iter();
            let orphans: BTreeSet<_> = paths
                .map(|path| companion::owner(&path).unwrap_or(path))
                .filter(|path| format::id_of(path).is_some_and(|id| !self.files.contains_key(&id)))
                .map(|path| path.to_path_buf())
                .collect();
            if !orphans.is_empty() {
                // The last run may have ended between the rename of the loaded checkpoint and the
                // sync of the folder. A power loss could then still bring back an older one, which
                // needs these files.
                folder.sync_dir()?;
            }
            orphans
                .iter()
                .try_for_each(|path| space::remove(self.reserve(), &folder.on_same_disk(path)))
        };
        remove().map_err(|error| {
            OpenError::Io(format!(
                "cannot remove unused value files in {}: {error}",
                folder.display()
            ))
        })
    }
}
