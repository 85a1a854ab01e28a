//! Objects as files of one folder, which may be mounted by many machines at once. Each file ends
//! with its length and checksum, and gets its name when it is whole and synced.
//!
//! All file operations block the thread that polls.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};
use futures::{FutureExt, TryStreamExt};
use parking_lot::Mutex;
use rand::RngExt;

use crate::{JournalError, Object, Objects, Pieces, Visitor};

const MAGIC: [u8; 4] = *b"MRDO";
/// Length, checksum, magic.
const TRAILER: u64 = 8 + 4 + 4;
/// Bytes that are in memory at a time.
const PIECE: u64 = 256 << 10;
/// The suffix of a temporary file. In an object's file name a tilde is escaped.
const UNFINISHED: &str = "~";
/// A temporary file of this age was left by an interrupted write.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3600);
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);
/// The largest object that is stored as a link to an equal one when the volume is full.
const MAX_LINKED: usize = 16;
/// The longest name a file may have.
const MAX_NAME: usize = 250;

/// Objects in a folder.
#[derive(Clone, Debug)]
pub struct FolderObjects {
    folder: PathBuf,
    last_sweep: Arc<Mutex<Option<Instant>>>,
}

impl FolderObjects {
    /// Opens or creates the folder `name` in `mounted`, which must exist: a missing mount is an
    /// error, not an empty folder on the local disk.
    ///
    /// # Errors
    /// The folder cannot be created or listed.
    pub fn open(mounted: &Path, name: &str) -> Result<Self, JournalError> {
        let folder = Self::subfolder(mounted, name)?;
        let made = match fs::create_dir(&folder) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            made => made.and_then(|()| sync(mounted)),
        };
        made.map_err(|error| failed(&folder, &error))?;
        let this = Self::at(folder);
        this.check_listable()?;
        Ok(this)
    }

    /// Tells whether [`FolderObjects::open`] would succeed, and creates nothing.
    ///
    /// # Errors
    /// As [`FolderObjects::open`].
    pub fn check(mounted: &Path, name: &str) -> Result<(), JournalError> {
        use rustix::fs::{Access, access};

        let folder = Self::subfolder(mounted, name)?;
        if folder.try_exists().map_err(|error| failed(&folder, &error))? {
            return Self::at(folder).check_listable();
        }
        access(mounted, Access::WRITE_OK | Access::EXEC_OK)
            .map_err(|error| failed(&folder, &error.into()))
    }

    /// A handle to a folder, which is neither checked nor created.
    #[must_use]
    pub fn at(folder: PathBuf) -> Self {
        Self { folder, last_sweep: Arc::default() }
    }

    /// The path that [`FolderObjects::open`] uses.
    ///
    /// # Errors
    /// The name is empty or too long.
    pub fn subfolder(mounted: &Path, name: &str) -> Result<PathBuf, JournalError> {
        Ok(mounted.join(file_name(name)?))
    }

    /// The name from which [`FolderObjects::subfolder`] makes this path.
    #[must_use]
    pub fn name_of(subfolder: &Path) -> Option<String> {
        object_name(subfolder.file_name()?.to_str()?)
    }

    fn path(&self, name: &str) -> Result<PathBuf, JournalError> {
        Ok(self.folder.join(file_name(name)?))
    }

    fn entries(
        &self,
    ) -> Result<impl Iterator<Item = Result<fs::DirEntry, JournalError>>, JournalError> {
        let unreadable = |error| failed(&self.folder, &error);
        let entries = fs::read_dir(&self.folder).map_err(unreadable)?;
        Ok(entries.map(move |entry| entry.map_err(unreadable)))
    }

    fn check_listable(&self) -> Result<(), JournalError> {
        self.entries()?.next().transpose().map(drop)
    }

    async fn write(&self, name: &str, mut pieces: Pieces) -> Result<(), JournalError> {
        let path = self.path(name)?;
        if path.exists() {
            return Err(taken(name));
        }
        self.sweep()?;

        let first = pieces.try_next().await?.unwrap_or_default();
        let mut head = vec![first];
        if head[0].len() <= MAX_LINKED {
            head.extend(pieces.try_next().await?);
        }
        let tiny = (head.len() == 1 && head[0].len() <= MAX_LINKED).then(|| head[0].clone());

        let pieces = stream::iter(head).map(Ok).chain(pieces).boxed();
        match (self.write_file(name, &path, pieces).await, tiny) {
            (Err(JournalError::Full(_)), Some(content)) if self.link_twin(&content, &path) => {}
            (written, _) => written?,
        }
        sync(&self.folder).map_err(|error| failed(&self.folder, &error))
    }

    /// Gives a file that has this `content` the further name `path`. Returns false if it cannot.
    ///
    /// A name needs no block. So a full volume still takes the notes that an archiver has to write
    /// before it may delete anything.
    fn link_twin(&self, content: &Bytes, path: &Path) -> bool {
        let is_twin = |entry: &fs::DirEntry| {
            let length = content.len() as u64 + TRAILER;
            let read =
                || FileReader::open(&entry.path(), None).ok()?.collect::<Result<Vec<_>, _>>().ok();
            entry.metadata().is_ok_and(|found| found.len() == length)
                && read().is_some_and(|pieces| pieces.concat() == *content)
        };
        let Ok(entries) = fs::read_dir(&self.folder) else { return false };
        entries.flatten().filter(is_twin).any(|twin| fs::hard_link(twin.path(), path).is_ok())
    }

    async fn write_file(
        &self,
        name: &str,
        path: &Path,
        mut pieces: Pieces,
    ) -> Result<(), JournalError> {
        let random: u64 = rand::rng().random();
        let unfinished = self.folder.join(format!("{random:016x}{UNFINISHED}"));
        let error = |error: &io::Error| failed(&unfinished, error);
        let mut writer = FileWriter::begin(&unfinished).map_err(|e| error(&e))?;
        let written = async {
            while let Some(piece) = pieces.try_next().await? {
                writer.write(&piece).map_err(|e| error(&e))?;
            }
            writer.finish().map_err(|e| error(&e))?;
            publish(&unfinished, path).map_err(|e| match e.kind() {
                ErrorKind::AlreadyExists => taken(name),
                _ => failed(path, &e),
            })
        };
        let written = written.await;
        // After a rename the file is gone. After an error a later sweep removes it.
        drop(fs::remove_file(&unfinished));
        written
    }

    fn read(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Pieces>, JournalError> {
        let path = self.path(name)?;
        match FileReader::open(&path, range) {
            Ok(reader) => Ok(Some(stream::iter(reader).boxed())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(damaged(&path)),
            Err(error) => Err(failed(&path, &error)),
        }
    }

    /// Removes abandoned temporary files, at most once in [`SWEEP_INTERVAL`].
    fn sweep(&self) -> Result<(), JournalError> {
        if self.last_sweep.lock().is_some_and(|last| last.elapsed() < SWEEP_INTERVAL) {
            return Ok(());
        }
        *self.last_sweep.lock() = Some(Instant::now());
        for entry in self.entries()? {
            let entry = entry?;
            let old = || {
                let modified = entry.metadata().and_then(|found| found.modified()).ok()?;
                SystemTime::now().duration_since(modified).ok()
            };
            let unfinished = entry.file_name().to_string_lossy().ends_with(UNFINISHED);
            if unfinished && old().is_some_and(|age| age > ABANDONED_AFTER) {
                fs::remove_file(entry.path()).map_err(|error| failed(&entry.path(), &error))?;
            }
        }
        Ok(())
    }

    fn visit_all(&self, visit: Visitor<'_>) -> Result<(), JournalError> {
        for entry in self.entries()? {
            let entry = entry?;
            let Some(name) = object_name(&entry.file_name().to_string_lossy()) else { continue };
            match entry.metadata() {
                Ok(found) => visit(Object { name, size: found.len().saturating_sub(TRAILER) }),
                // It was deleted meanwhile.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(failed(&entry.path(), &error)),
            }
        }
        Ok(())
    }

    fn remove(&self, name: &str) -> Result<(), JournalError> {
        let path = self.path(name)?;
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(failed(&path, &error)),
            _ => sync(&self.folder).map_err(|error| failed(&self.folder, &error)),
        }
    }
}

impl Objects for FolderObjects {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        let name = name.to_owned();
        async move { self.write(&name, pieces).await }.boxed()
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let name = name.to_owned();
        async move { self.read(&name, None) }.boxed()
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let name = name.to_owned();
        async move { self.read(&name, Some(range)) }.boxed()
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        async {
            let mut objects = Vec::new();
            self.visit_all(&mut |object| objects.push(object))?;
            objects.sort_unstable_by(|one, other| one.name.cmp(&other.name));
            Ok(objects)
        }
        .boxed()
    }

    fn scan<'a>(&'a self, visit: Visitor<'a>) -> BoxFuture<'a, Result<(), JournalError>> {
        async { self.visit_all(visit) }.boxed()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        let name = name.to_owned();
        async move { self.remove(&name) }.boxed()
    }
}

/// Writes a temporary file and its trailer.
struct FileWriter {
    file: File,
    length: u64,
    sum: u32,
}

impl FileWriter {
    fn begin(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        Ok(Self { file, length: 0, sum: 0 })
    }

    fn write(&mut self, piece: &[u8]) -> io::Result<()> {
        self.length += piece.len() as u64;
        self.sum = crc32c::crc32c_append(self.sum, piece);
        self.file.write_all(piece)
    }

    fn finish(&mut self) -> io::Result<()> {
        self.file.write_all(&self.length.to_le_bytes())?;
        self.file.write_all(&self.sum.to_le_bytes())?;
        self.file.write_all(&MAGIC)?;
        self.file.sync_all()
    }
}

/// Reads a file in pieces. An error follows the last piece if the checksum does not match.
struct FileReader {
    path: PathBuf,
    file: File,
    left: u64,
    /// The checksum in the trailer; `None` if only a range is read.
    expected: Option<u32>,
    sum: u32,
    finished: bool,
}

impl FileReader {
    fn open(path: &Path, range: Option<Range<u64>>) -> io::Result<Self> {
        let mut file = File::open(path)?;
        let whole = file.metadata()?.len();
        let left = whole.checked_sub(TRAILER).ok_or(ErrorKind::InvalidData)?;
        let mut length = [0; 8];
        let mut sum = [0; 4];
        let mut magic = [0; 4];
        file.seek(SeekFrom::Start(left))?;
        file.read_exact(&mut length)?;
        file.read_exact(&mut sum)?;
        file.read_exact(&mut magic)?;
        if magic != MAGIC || u64::from_le_bytes(length) != left {
            return Err(ErrorKind::InvalidData.into());
        }

        let expected = range.is_none().then_some(u32::from_le_bytes(sum));
        let Range { start, end } = range.unwrap_or(0..left);
        file.seek(SeekFrom::Start(start.min(left)))?;
        let left = end.min(left).saturating_sub(start);
        Ok(Self { path: path.to_owned(), file, left, expected, sum: 0, finished: false })
    }

    fn piece(&mut self) -> Result<Option<Bytes>, JournalError> {
        let mut piece = Vec::new();
        let mut part = Read::by_ref(&mut self.file).take(self.left.min(PIECE));
        part.read_to_end(&mut piece).map_err(|error| failed(&self.path, &error))?;
        if piece.is_empty() {
            let right = self.left == 0 && self.expected.is_none_or(|sum| sum == self.sum);
            return if right { Ok(None) } else { Err(damaged(&self.path)) };
        }
        self.left -= piece.len() as u64;
        self.sum = crc32c::crc32c_append(self.sum, &piece);
        Ok(Some(piece.into()))
    }
}

impl Iterator for FileReader {
    type Item = Result<Bytes, JournalError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.finished {
            return None;
        }
        let piece = self.piece().transpose();
        self.finished = !matches!(piece, Some(Ok(_)));
        piece
    }
}

/// Moves a file to its final name, unless that exists.
fn publish(unfinished: &Path, path: &Path) -> io::Result<()> {
    match fs::hard_link(unfinished, path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists && !path.exists() => {
            // Some shared folders have no links.
            fs::rename(unfinished, path)
        }
        named => named,
    }
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Escapes a leading dot and all bytes except letters, digits, `.`, `-` and `_` as %XX.
fn file_name(name: &str) -> Result<String, JournalError> {
    let mut text = String::new();
    for (at, byte) in name.bytes().enumerate() {
        let plain = byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if plain || (byte == b'.' && at > 0) {
            text.push(char::from(byte));
        } else {
            text += &format!("%{byte:02x}");
        }
    }
    if text.is_empty() || text.len() > MAX_NAME {
        return Err(JournalError::Unavailable(format!("{name:?} cannot be an object's name")));
    }
    Ok(text)
}

/// The inverse of [`file_name`]; `None` for a file that is not an object.
fn object_name(file: &str) -> Option<String> {
    let mut bytes = Vec::new();
    let mut rest = file.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        rest = after;
        if *first == b'%' {
            let (digits, after) = rest.split_at_checked(2)?;
            bytes.push(u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?);
            rest = after;
        } else {
            bytes.push(*first);
        }
    }
    let name = String::from_utf8(bytes).ok()?;
    (file_name(&name).ok()? == file).then_some(name)
}

fn taken(name: &str) -> JournalError {
    JournalError::Occupied(format!("object {name:?} already exists"))
}

fn damaged(path: &Path) -> JournalError {
    JournalError::Damaged(format!(
        "{} is damaged: its length or checksum does not match",
        path.display()
    ))
}

fn failed(path: &Path, error: &io::Error) -> JournalError {
    let text = format!("cannot use {}: {error}", path.display());
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => JournalError::Full(text),
        _ => JournalError::Unavailable(text),
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;

    #[test]
    fn a_link_is_made_only_to_a_file_with_the_same_content() {
        let dir = tempfile::tempdir().unwrap();
        let objects = FolderObjects::at(dir.path().to_owned());
        let put = |name, content| {
            block_on(objects.put(name, stream::iter([Ok(Bytes::from_static(content))]).boxed()))
        };
        let note = Bytes::from_static(b"\n");
        put("other", b"x").unwrap();
        assert!(!objects.link_twin(&note, &dir.path().join("second")));

        put("first", b"\n").unwrap();
        assert!(objects.link_twin(&note, &dir.path().join("second")));
        block_on(objects.delete("first")).unwrap();
        let pieces = block_on(objects.get("second")).unwrap().unwrap();
        assert_eq!(block_on(pieces.try_collect::<Vec<_>>()).unwrap(), [note]);
    }
}
