//! Writes a state as an etcd snapshot: the database, followed by its SHA-256.

use std::io::{self, BufWriter, Write};

use aws_lc_rs::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use backup::Progress;
use etcd_db::{Export, Member};
use state::Checkpoint;

const BUFFER: usize = 1 << 20;

/// A snapshot whose size is known, and which has yet to be written.
pub struct Snapshot(Export);

impl Snapshot {
    /// Lays out the snapshot of `state`. Blocks.
    ///
    /// # Errors
    /// If the state does not fit etcd's format.
    pub fn of(state: Checkpoint) -> io::Result<Self> {
        Ok(Self(Export::new(state, default_member())?))
    }

    /// The size of all that [`Snapshot::write`] writes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.bytes() + SHA256_OUTPUT_LEN as u64
    }

    /// Writes it. Blocks.
    ///
    /// # Errors
    /// If a value cannot be read, or `out` fails.
    pub fn write(self, out: &mut dyn Write, progress: Progress<'_>) -> io::Result<()> {
        let total = self.0.bytes();
        let mut hashing =
            HashingWriter { out, hash: Context::new(&SHA256), done: 0, total, progress };
        self.0.write(BufWriter::with_capacity(BUFFER, &mut hashing))?.flush()?;
        hashing.out.write_all(hashing.hash.finish().as_ref())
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
    out: &'a mut dyn Write,
    hash: Context,
    done: u64,
    total: u64,
    progress: Progress<'a>,
}

impl Write for HashingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.hash.update(&bytes[..written]);
        self.done += written as u64;
        (self.progress)(self.done, self.total);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
