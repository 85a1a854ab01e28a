//! Writes a state as an etcd snapshot: the database, followed by its SHA-256.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use aws_lc_rs::digest::{Context, SHA256};
use backup::Progress;
use etcd_db::{Export, Member};
use state::State;
use tempfile::NamedTempFile;

const BUFFER: usize = 1 << 20;

/// A snapshot file that gets its name when it is complete. Only its owner can read it.
pub(super) struct SnapshotFile<'a> {
    path: &'a Path,
    folder: &'a Path,
    temporary: NamedTempFile,
}

impl<'a> SnapshotFile<'a> {
    /// Fails if `path` exists or its folder is not writable.
    pub(super) fn create(path: &'a Path) -> io::Result<Self> {
        if path.exists() {
            return Err(io::Error::other("it already exists; remove it or choose another name"));
        }
        let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let folder = folder.unwrap_or(Path::new("."));
        Ok(Self { path, folder, temporary: NamedTempFile::with_suffix_in(".part", folder)? })
    }

    pub(super) fn write(self, state: &State, progress: Progress<'_>) -> io::Result<()> {
        let export = Export::new(state.checkpoint(), default_member())?;
        let mut file = self.temporary.as_file();
        let mut hashing = HashingWriter {
            file,
            hash: Context::new(&SHA256),
            done: 0,
            total: export.bytes(),
            progress,
        };
        export.write(BufWriter::with_capacity(BUFFER, &mut hashing))?.flush()?;
        file.write_all(hashing.hash.finish().as_ref())?;
        file.sync_all()?;
        self.temporary.persist_noclobber(self.path)?;
        File::open(self.folder)?.sync_all()
    }
}

/// etcd's default member. The state of a file journal lists none, and every restore replaces the
/// members.
fn default_member() -> Member {
    Member {
        id: 0x8e9e_05c5_2164_694d,
        name: "default".to_owned(),
        peer_urls: vec!["http://localhost:2380".to_owned()],
        client_urls: Vec::new(),
        learner: false,
    }
}

struct HashingWriter<'a> {
    file: &'a File,
    hash: Context,
    done: u64,
    total: u64,
    progress: Progress<'a>,
}

impl Write for HashingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.hash.update(&bytes[..written]);
        self.done += written as u64;
        (self.progress)(self.done, self.total);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
