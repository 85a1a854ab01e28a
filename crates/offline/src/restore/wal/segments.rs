//! The files of a write-ahead log: which there are, and which of them are needed.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::restore::StoreError;

/// One file, named after its place among the files and the first entry it was made for.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) path: PathBuf,
    pub(super) file: File,
    pub(super) bytes: u64,
}

/// The parsed name of a file. Names are ordered by their number.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    number: u64,
    /// The first entry that the file was made for.
    first: u64,
    path: PathBuf,
}

/// The files from the last one that can hold entry `index` on.
pub(super) fn from_index(dir: &Path, index: u64) -> Result<Vec<Segment>, StoreError> {
    let names = names(dir)?;
    let Some(&Name { first, .. }) = names.first() else {
        return Err(StoreError(format!(
            "{} holds no file of a write-ahead log (*.wal); if that etcd ran with --wal-dir, give \
             the same one here",
            dir.display()
        )));
    };
    let Some(start) = names.iter().rposition(|name| name.first <= index) else {
        return Err(StoreError(format!(
            "the write-ahead log in {} begins with entry {first}, but entry {index} is needed: \
             files are missing; bring them back, or restore a snapshot instead",
            dir.display()
        )));
    };

    let needed = &names[start..];
    for pair in needed.windows(2) {
        let [before, after] = pair else { continue };
        if before.number + 1 != after.number {
            return Err(StoreError(format!(
                "the write-ahead log has a gap before {}: file number {:#x} is missing; bring it \
                 back, or restore a snapshot instead",
                after.path.display(),
                before.number + 1
            )));
        }
    }
    needed.iter().map(|name| open(&name.path)).collect()
}

fn open(path: &Path) -> Result<Segment, StoreError> {
    let failed = |error| StoreError::io(path, &error);
    let file = File::open(path).map_err(failed)?;
    let bytes = file.metadata().map_err(failed)?.len();
    Ok(Segment { path: path.to_path_buf(), file, bytes })
}

/// The files of the log, in order.
fn names(dir: &Path) -> Result<Vec<Name>, StoreError> {
    let failed = |error| StoreError::io(dir, &error);
    let mut names = Vec::new();
    for file in fs::read_dir(dir).map_err(failed)? {
        names.extend(parse(file.map_err(failed)?.path()));
    }
    names.sort();
    Ok(names)
}

/// `<number, 16 hex digits>-<first entry, 16 hex digits>.wal`
fn parse(path: PathBuf) -> Option<Name> {
    let (number, first) = path.file_name()?.to_str()?.strip_suffix(".wal")?.split_once('-')?;
    if number.len() != 16 || first.len() != 16 {
        return None;
    }
    let number = u64::from_str_radix(number, 16).ok()?;
    let first = u64::from_str_radix(first, 16).ok()?;
    Some(Name { number, first, path })
}
