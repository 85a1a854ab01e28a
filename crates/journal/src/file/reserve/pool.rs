//! The files of the reserve. A piece is named by a number and holds only zeros. Empty folders lie
//! beside the pieces, because a new folder needs a block too.

use std::cmp::Reverse;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::choice::{self, JOURNAL_PIECE, Needs, Purpose, Users};
use crate::file::disk::{Disk, is_full, write_zeros};

/// The space that must be free besides the reserve. Below it, the disk counts as full.
const HEADROOM: u64 = 4 << 20;
/// The least by which a piece is grown on a nearly full disk, or shrunk for a write that failed.
const STEP: u64 = 256 << 10;
/// The turns in which one call moves space from pieces that are too large to those too small.
const RESHAPE_TURNS: usize = 4;

#[derive(Clone, Copy)]
pub(super) struct Piece {
    number: u64,
    size: u64,
}

/// The pieces of one reserve. Every change of a size is made on the disk first.
pub(super) struct Pool {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    users: Users,
    /// Largest first.
    pieces: Vec<Piece>,
    /// Unknown until the member has recovered its state.
    needs: Option<Needs>,
    next_number: u64,
    is_loaded: bool,
}

/// A file in the reserve's folder that still has its old content. A start removes such a file.
pub(super) struct Adopted {
    number: u64,
    path: PathBuf,
}

pub(super) fn looks_full(disk: &dyn Disk, dir: &Path) -> bool {
    // The parent, because the reserve's own folder may not exist yet.
    disk.available(dir.parent().unwrap_or(dir)).is_some_and(|bytes| bytes < HEADROOM)
}

impl Pool {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: PathBuf, users: Users) -> Self {
        Self { disk, dir, users, pieces: Vec::new(), needs: None, next_number: 0, is_loaded: false }
    }

    /// Finds the pieces of an earlier run and removes all other files. Only the first call
    /// does anything.
    pub(super) fn load(&mut self) -> io::Result<()> {
        if self.is_loaded {
            return Ok(());
        }
        let mut names =
            if self.disk.exists(&self.dir) { self.disk.list(&self.dir)? } else { Vec::new() };
        names.sort_unstable();

        self.pieces.clear();
        for name in names {
            let path = self.dir.join(&name);
            match name.parse::<u32>().map(u64::from) {
                Ok(number) if path == self.path(number) => {
                    self.pieces.push(Piece { number, size: self.disk.open(&path)?.size()? });
                    self.next_number = self.next_number.max(number + 1);
                }
                _ if self.spare_folders().any(|spare| spare == path) => {}
                // Best effort: the reserve works beside a file that is not its own.
                _ => drop(self.disk.remove(&path)),
            }
        }
        self.sort();
        self.is_loaded = true;
        Ok(())
    }

    pub(super) fn bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.size).sum()
    }

    pub(super) fn largest(&self) -> u64 {
        self.pieces.first().map_or(0, |piece| piece.size)
    }

    /// True if the pieces add up to what is needed, whatever their sizes.
    pub(super) fn is_complete(&self) -> bool {
        self.needs.is_some_and(|needs| self.bytes() >= needs.pieces(self.users).iter().sum())
    }

    /// True if somebody has deleted a piece, as an operator may who looks for space.
    pub(super) fn has_lost_pieces(&self) -> bool {
        self.pieces.iter().any(|piece| !self.disk.exists(&self.path(piece.number)))
    }

    /// True if everything in the data directory has been deleted, and not only pieces.
    pub(super) fn is_abandoned(&self) -> bool {
        let is_emptied = |dir| match self.disk.list(dir) {
            Ok(names) => names.is_empty(),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        self.has_lost_pieces() && self.dir.parent().is_some_and(is_emptied)
    }

    fn forget_lost_pieces(&mut self) {
        let mut pieces = std::mem::take(&mut self.pieces);
        pieces.retain(|piece| self.disk.exists(&self.path(piece.number)));
        self.pieces = pieces;
    }

    /// Gives the pieces the sizes that `needs` asks for.
    pub(super) fn reshape(&mut self, needs: Needs) -> io::Result<()> {
        let needs = match self.users {
            Users::One => needs,
            // The member that asks may be the smallest, and the largest may be unloaded just now.
            Users::Many => needs.covering(self.needs.unwrap_or_else(|| self.earlier_needs())),
        };
        self.needs = Some(needs);
        self.forget_lost_pieces();
        for _ in 1..RESHAPE_TURNS {
            // Growing comes first, so that only a true surplus is ever freed.
            let grown = self.grow();
            let freed = self.shed(&needs.pieces(self.users))?;
            if grown.is_ok() || freed == 0 {
                return grown;
            }
        }
        self.grow()
    }

    /// What the pieces of an earlier run were held for, if the disk is full. Space that was given
    /// up then could not be taken back for a larger account that is loaded later.
    fn earlier_needs(&self) -> Needs {
        if !looks_full(&*self.disk, &self.dir) {
            return Needs::default();
        }
        let mut large = self.sizes().into_iter().filter(|size| *size > JOURNAL_PIECE);
        let checkpoint = large.next().unwrap_or(0);
        Needs { checkpoint, expected_checkpoint: 0, value_file: large.next().unwrap_or(0) }
    }

    /// Grows the pieces that are too small, as far as there is space. The journal's come first.
    pub(super) fn grow(&mut self) -> io::Result<()> {
        let wanted = self.needs.map(|needs| needs.pieces(self.users)).unwrap_or_default();
        while self.pieces.len() < wanted.len() {
            self.disk.create_dir(&self.dir)?;
            let number = self.new_number();
            self.disk.create(&self.path(number))?;
            self.pieces.push(Piece { number, size: 0 });
        }

        let mut pieces = wanted.iter().enumerate().rev();
        let grown = pieces.try_for_each(|(index, size)| self.grow_piece(index, *size));
        self.sort();
        grown
    }

    fn grow_piece(&mut self, index: usize, wanted: u64) -> io::Result<()> {
        let mut step = wanted.saturating_sub(self.pieces[index].size);
        if step == 0 {
            return Ok(());
        }
        let file = self.disk.open(&self.path(self.pieces[index].number))?;
        let piece = &mut self.pieces[index];
        while piece.size < wanted {
            let allocated = file.allocate(wanted.min(piece.size + step));
            // Some file systems keep the part that fitted.
            piece.size = file.size()?;
            match allocated {
                Err(error) if is_full(&error) && step > STEP => step /= 2,
                result => result?,
            }
        }
        Ok(())
    }

    /// Frees what the pieces together have beyond `wanted`, from the smallest on. Returns how much.
    fn shed(&mut self, wanted: &[u64]) -> io::Result<u64> {
        let surplus = self.bytes().saturating_sub(wanted.iter().sum());
        let mut freed = 0;
        for index in (0..self.pieces.len()).rev() {
            let keep = wanted.get(index).copied().unwrap_or(0);
            let cut = self.pieces[index].size.saturating_sub(keep).min(surplus - freed);
            if cut > 0 {
                self.shrink(index, cut)?;
                freed += cut;
            }
        }
        self.sort();
        Ok(freed)
    }

    fn shrink(&mut self, index: usize, by: u64) -> io::Result<()> {
        let Piece { number, size } = self.pieces[index];
        if by >= size {
            self.pieces.remove(index);
            return self.disk.remove(&self.path(number));
        }
        self.disk.open(&self.path(number))?.truncate(size - by)?;
        self.pieces[index].size = size - by;
        Ok(())
    }

    /// Fails unless [`HEADROOM`] can be allocated. The free space that a file system reports
    /// ignores disk quotas, and the blocks that only root may use.
    pub(super) fn probe(&self) -> io::Result<()> {
        self.disk.create_dir(&self.dir)?;
        let path = self.dir.join("probe");
        let allocated = self.disk.create(&path)?.allocate(HEADROOM);
        allocated.and(self.disk.remove(&path))
    }

    /// True if the journal can have a piece other than the largest.
    pub(super) fn has_piece_for_journal(&self) -> bool {
        choice::usable(&self.sizes(), self.needs, self.users, Purpose::Journal)
            .iter()
            .any(|index| *index > 0)
    }

    /// Renames a piece to `path`. False if there is none for `purpose`.
    pub(super) fn lend(&mut self, path: &Path, bytes: u64, purpose: Purpose) -> io::Result<bool> {
        self.forget_lost_pieces();
        let sizes = self.sizes();
        let usable = choice::usable(&sizes, self.needs, self.users, purpose);
        let Some(index) = choice::best_fit(&sizes, &usable, bytes) else { return Ok(false) };

        let disk = Arc::clone(&self.disk);
        let dir = self.dir.clone();
        let sync_dir = disk.prepare_sync_dir(&dir)?;
        self.disk.rename(&self.path(self.pieces[index].number), path)?;
        self.pieces.remove(index);
        // If the old name came back after a crash, the file would be lent and overwritten again.
        sync_dir().map(|()| true)
    }

    pub(super) fn create_spare_folders(&self) -> io::Result<()> {
        self.spare_folders().try_for_each(|spare| self.disk.create_dir(&spare))
    }

    /// Renames a spare folder to `path`, unless that exists. False if there is none.
    pub(super) fn lend_folder(&self, path: &Path) -> io::Result<bool> {
        let sync_parent = self.disk.prepare_sync_dir(path.parent().unwrap_or(path))?;
        let sync_own = self.disk.prepare_sync_dir(&self.dir)?;
        if !self.disk.exists(path) {
            let Some(spare) = self.spare_folders().find(|it| self.disk.exists(it)) else {
                return Ok(false);
            };
            self.disk.rename(&spare, path)?;
        }
        // A journal is trimmed behind what the folder gets, so its name must be durable first.
        sync_own().and_then(|()| sync_parent()).map(|()| true)
    }

    fn spare_folders(&self) -> impl Iterator<Item = PathBuf> {
        (0..self.users.spare_folders()).map(|number| self.dir.join(format!("folder-{number}")))
    }

    /// Frees [`STEP`] bytes of the smallest piece that `purpose` may use. False if there is none.
    pub(super) fn release(&mut self, purpose: Purpose) -> io::Result<bool> {
        let usable = choice::usable(&self.sizes(), self.needs, self.users, purpose);
        let Some(index) = usable.last() else { return Ok(false) };
        self.shrink(*index, STEP)?;
        self.sort();
        Ok(true)
    }

    /// Moves `path` into the reserve's folder.
    pub(super) fn adopt(&mut self, path: &Path) -> io::Result<Adopted> {
        let number = self.new_number();
        let adopted = self.path(number).with_extension("used");
        self.disk.rename(path, &adopted)?;
        Ok(Adopted { number, path: adopted })
    }

    /// Adds the result of [`Adopted::wipe`].
    pub(super) fn add(&mut self, piece: Piece) -> io::Result<()> {
        let path = self.path(piece.number);
        self.disk.rename(&path.with_extension("used"), &path)?;
        self.pieces.push(piece);
        self.sort();
        Ok(())
    }

    fn sizes(&self) -> Vec<u64> {
        self.pieces.iter().map(|piece| piece.size).collect()
    }

    fn sort(&mut self) {
        self.pieces.sort_by_key(|piece| Reverse(piece.size));
    }

    fn new_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number - 1
    }

    fn path(&self, number: u64) -> PathBuf {
        self.dir.join(number.to_string())
    }
}

impl Adopted {
    /// Overwrites the content, which may be deleted secrets or data under a retired key. `origin`
    /// is the file's former path. Removes the file on failure.
    pub(super) fn wipe(self, disk: &dyn Disk, origin: &Path) -> io::Result<Piece> {
        let wipe = || {
            // The old name must be gone for good first, or a crash would leave a journal file or a
            // checkpoint that is full of zeros.
            origin.parent().map_or(Ok(()), |folder| disk.sync_dir(folder))?;

            let file = disk.open(&self.path)?;
            let size = file.size()?;
            write_zeros(&*file, 0..size)?;
            file.sync()?;
            Ok(Piece { number: self.number, size })
        };
        // Best effort: the next start removes it too.
        wipe().inspect_err(|_| drop(disk.remove(&self.path)))
    }
}
