//! Loads a checkpoint file. A second thread reads, verifies and decrypts blocks ahead of the
//! loader.
//!
//! The kind of error matters to the caller. [`OpenError::Checkpoint`] says that the file is
//! damaged, and lets recovery replace it by a copy. A missing key, a missing permission or a newer
//! format says nothing against the file, and is reported as something else.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread;

use bytes::BytesMut;
use encryption::{BlockCipher, Encryption};
use journal::JournalError;
use journal::file::{Access, DiskFile, lacks_descriptors};
use state::{
    CheckpointError, CheckpointLoader, DecodeError, KeyHash, Manifest, State, StoredValues,
};

use super::file::{ENCRYPTED_MAGIC, MAGIC};
use super::parity::Mended;
use crate::disk_path::DiskPath;
use crate::error::{NEWER, OpenError, REPLACE};
use crate::object_blocks::BLOCK_PREFIX;
use crate::values::ValueFolder;

/// A longer block is damage.
const MAX_BLOCK: u32 = 1 << 30;
/// The blocks in memory at a time.
const READ_AHEAD: usize = 4;

/// Reads a checkpoint for a subcommand. An error names the file, and the offset of damage or the
/// missing key.
pub fn read(path: &DiskPath, encryption: &Encryption) -> Result<State, OpenError> {
    let state = load(path, encryption, &mut ValueFolder::temporary(), &mut |_| {})?.state;
    verified(state)
}

/// Reads all values on disk, for a subcommand that needs the whole state and should fail before it
/// writes anything.
pub fn verified(state: State) -> Result<State, OpenError> {
    let found = match state.undecided() {
        Some(undecided) => Some(undecided.to_string()),
        None => StoredValues::of(&state.view()).damaged().next().map(|value| value.to_string()),
    };
    let Some(found) = found else { return Ok(state) };
    let remedy = "use another copy of the store, or run `meridian salvage` on this one first";
    Err(OpenError::damaged_with_remedy(found, remedy))
}

/// The content of a checkpoint file.
pub struct Loaded {
    /// The state at its slot.
    pub state: State,
    /// The offset at which the checkpoint ends.
    pub end: u64,
    /// Present for an incremental checkpoint.
    pub manifest: Option<Manifest>,
    /// Present if the file is damaged, and was read with the help of its parity.
    pub repair: Option<Repair>,
}

/// The damage to a checkpoint, and the pages that mend it.
pub struct Repair {
    /// What was wrong with the file.
    pub damage: String,
    pages: Mended,
}

impl Repair {
    /// Writes the mended pages back to the file at `checkpoint`, durably.
    pub fn write_to(&self, checkpoint: &DiskPath) -> io::Result<()> {
        self.pages.write_to(checkpoint)
    }
}

/// As [`read`]. `values` gets the state's value files, and `progress` the bytes read so far. Does
/// not change the file.
pub fn load(
    path: &DiskPath,
    encryption: &Encryption,
    values: &mut ValueFolder,
    progress: &mut dyn FnMut(u64),
) -> Result<Loaded, OpenError> {
    let no_values = values.clone();
    let mut read = |mended: Option<&Mended>, values: &mut ValueFolder| {
        read_blocks(BlockReader::open(path, mended, encryption)?, values, progress)
    };

    // The parity is read only after the checkpoint's own checks have failed, so an intact file
    // costs nothing more.
    let mut repair = None;
    let Blocks { loader, end } = match read(None, values) {
        Err(OpenError::Checkpoint(fault)) => {
            let Some(pages) = Mended::of(path) else { return Err(OpenError::Checkpoint(fault)) };
            // The files of the first attempt belong to no state.
            *values = no_values;
            let damage = fault.cause;
            read(Some(&repair.insert(Repair { damage, pages }).pages), values)?
        }
        result => result?,
    };

    let manifest = loader.manifest().cloned();
    let state = match &manifest {
        Some(manifest) => {
            loader.finish_incremental(values.load(&path.folder(), &manifest.files, encryption)?)
        }
        None => finish(loader),
    };
    Ok(Loaded { state: state.map_err(|error| unusable(path, end, &error))?, end, manifest, repair })
}

/// All blocks of a file, loaded.
struct Blocks {
    loader: CheckpointLoader,
    /// The offset after the last.
    end: u64,
}

fn read_blocks(
    file: BlockReader<'_>,
    values: &mut ValueFolder,
    progress: &mut dyn FnMut(u64),
) -> Result<Blocks, OpenError> {
    let path = file.path;

    // A fixed set of buffers circles between the two threads, which bounds the memory. When the
    // loader fails it drops its ends of both channels, and that ends the reader.
    let (filled, blocks) = mpsc::sync_channel(READ_AHEAD);
    let (loaded, free) = mpsc::sync_channel(READ_AHEAD);
    for _ in 0..READ_AHEAD {
        loaded.send(BytesMut::new()).expect("the channel holds all buffers");
    }

    thread::scope(|scope| {
        let reader = thread::Builder::new().name("read-ahead".to_owned());
        let reading = reader.spawn_scoped(scope, || file.read_ahead(free, filled));
        let reading = reading.map_err(|error| unreadable(path, 0, &error))?;
        let read = load_blocks(path, blocks, loaded, values, progress);
        // The scope waits for the closure only, not until the thread has freed its memory.
        reading.join().unwrap_or_else(|panicked| std::panic::resume_unwind(panicked));
        read
    })
}

/// A verified block in clear text. An empty one ends the file.
struct Block {
    bytes: BytesMut,
    /// The offset after it.
    end: u64,
}

/// An open checkpoint file, and the offset of its next block.
struct BlockReader<'a> {
    path: &'a DiskPath,
    file: Arc<dyn DiskFile>,
    /// Pages to read in place of those of the file.
    mended: Option<&'a Mended>,
    size: u64,
    offset: u64,
    cipher: Option<BlockCipher>,
}

impl<'a> BlockReader<'a> {
    fn open(
        path: &'a DiskPath,
        mended: Option<&'a Mended>,
        encryption: &Encryption,
    ) -> Result<Self, OpenError> {
        let failed = |error| unreadable(path, 0, &error);
        let file = path.open(Access::Read).map_err(failed)?;
        let size = mended.map_or(file.size().map_err(failed)?, Mended::length);
        let offset = MAGIC.len() as u64;
        let mut reader = Self { path, file, mended, size, offset, cipher: None };

        let mut magic = [0; 8];
        reader.read_at(0, &mut magic).map_err(failed)?;
        let header = match magic {
            MAGIC => None,
            ENCRYPTED_MAGIC => Some(reader.next_block(BytesMut::new())?.bytes),
            [.., version @ b'3'..=b'9'] if magic[..7] == MAGIC[..7] => {
                let version = format!("its format at byte 7 is {}", char::from(version));
                return Err(newer(path, &version));
            }
            _ => return Err(damaged(path, 0, "it does not begin like a checkpoint")),
        };

        let cipher = encryption.open_checkpoint(header.as_deref());
        reader.cipher = cipher.map_err(|error| not_decrypted(path, offset, error))?;
        Ok(reader)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        match self.mended {
            Some(mended) => mended.read_at(&*self.file, offset, into),
            None => self.file.read_exact_at(offset, into),
        }
    }

    /// Fills the free buffers until the file ends, a read fails or the loader stops.
    fn read_ahead(
        mut self,
        free: Receiver<BytesMut>,
        filled: SyncSender<Result<Block, OpenError>>,
    ) {
        for buffer in free {
            let block = self.next_block(buffer);
            let last = block.as_ref().map_or(true, |block| block.bytes.is_empty());
            if filled.send(block).is_err() || last {
                return;
            }
        }
    }

    fn next_block(&mut self, mut bytes: BytesMut) -> Result<Block, OpenError> {
        let path = self.path;
        let offset = self.offset;
        let mut prefix = [0; BLOCK_PREFIX];
        self.read_at(offset, &mut prefix).map_err(|error| unreadable(path, offset, &error))?;
        let [a, b, c, d, checksum @ ..] = prefix;
        let length = u32::from_le_bytes([a, b, c, d]);
        if length > MAX_BLOCK {
            return Err(damaged(path, offset, "a block is longer than any that is written"));
        }

        // Checked before the allocation: a damaged length can ask for a gigabyte.
        self.offset += BLOCK_PREFIX as u64 + u64::from(length);
        if self.offset > self.size {
            return Err(damaged(path, offset, "a block is longer than the rest of the file"));
        }

        bytes.resize(length as usize, 0);
        self.read_at(offset + BLOCK_PREFIX as u64, &mut bytes)
            .map_err(|error| unreadable(path, offset, &error))?;

        // The checksum covers the stored bytes, so damage is found without the key.
        if crc32c::crc32c(&bytes) != u32::from_le_bytes(checksum) {
            return Err(damaged(path, offset, "a block's checksum does not match"));
        }
        if length > 0
            && let Some(cipher) = &mut self.cipher
        {
            cipher.open(&mut bytes).map_err(|error| not_decrypted(path, offset, error))?;
        }
        Ok(Block { bytes, end: self.offset })
    }
}

fn load_blocks(
    path: &DiskPath,
    blocks: Receiver<Result<Block, OpenError>>,
    loaded: SyncSender<BytesMut>,
    values: &mut ValueFolder,
    progress: &mut dyn FnMut(u64),
) -> Result<Blocks, OpenError> {
    let mut loader = CheckpointLoader::with_hash(unforeseeable_hash());
    for block in blocks {
        let Block { bytes, end } = block?;
        if bytes.is_empty() {
            return Ok(Blocks { loader, end });
        }

        let bytes = bytes.freeze();
        loader.push_owned(bytes.clone()).map_err(|error| unusable(path, end, &error))?;
        // A full checkpoint may hold more values than fit into memory.
        values.make_room_in(&mut loader)?;
        progress(end);
        // The buffer is reused unless the state refers to it. The reader may have ended already.
        loaded.send(bytes.try_into_mut().unwrap_or_default()).unwrap_or_default();
    }
    Err(OpenError::Io(format!("the thread that reads {} has stopped", path.display())))
}

/// Hashes the records on a second thread while the index is built.
fn finish(loader: CheckpointLoader) -> Result<State, CheckpointError> {
    let newer = loader.recent_records();
    thread::scope(|scope| {
        let summing = thread::Builder::new().name("digest".to_owned());
        let summing = summing.spawn_scoped(scope, || newer.hash());
        let joined = || summing.ok().and_then(|summing| summing.join().ok());
        loader.finish_with(|| joined().unwrap_or_else(|| newer.hash()))
    })
}

/// A randomly seeded hash, so that clients cannot choose keys that collide.
pub fn unforeseeable_hash() -> KeyHash {
    let hasher = RandomState::new();
    Box::new(move |key| hasher.hash_one(key))
}

fn not_decrypted(path: &Path, offset: u64, error: encryption::Error) -> OpenError {
    match error {
        encryption::Error::Damaged(what) => damaged(path, offset, &what),
        encryption::Error::Key(why) => {
            JournalError::Encrypted(format!("cannot read {}: {why}", path.display())).into()
        }
    }
}

fn unreadable(path: &Path, offset: u64, error: &io::Error) -> OpenError {
    let what = format!("cannot read {} at byte {offset}: {error}", path.display());
    // Neither says anything about the file, which must not be replaced for it.
    if error.kind() == io::ErrorKind::PermissionDenied || lacks_descriptors(error) {
        return OpenError::Io(what);
    }
    OpenError::damaged_with_remedy(what, REPLACE)
}

fn unusable(path: &Path, offset: u64, error: &CheckpointError) -> OpenError {
    match error {
        CheckpointError::Block(error @ DecodeError::Newer { .. }) => {
            newer(path, &error.to_string())
        }
        error => damaged(path, offset, &error.to_string()),
    }
}

fn newer(path: &Path, what: &str) -> OpenError {
    OpenError::Newer(format!(
        "{} was written by a newer version ({what}) and is left as it is: {NEWER}",
        path.display()
    ))
}

fn damaged(path: &Path, offset: u64, what: &str) -> OpenError {
    let cause = format!("{} is damaged at byte {offset}: {what}", path.display());
    OpenError::damaged_with_remedy(cause, REPLACE)
}
