//! Verifies the SHA-256 at the end of a snapshot on a second thread, so that the file is read from
//! disk only once.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};

use aws_lc_rs::digest::{Context, SHA256};
use offline::restore::{Database, StoreError};

/// The size of a database is a multiple of this, which tells whether a checksum follows it.
const SECTOR: u64 = 512;
const LENGTH: u64 = 32;
const PIECE: usize = 1 << 20;

/// A verification in progress, unless it is skipped.
pub(super) struct Checksum {
    path: PathBuf,
    computing: Option<JoinHandle<io::Result<Compared>>>,
}

struct Compared {
    written: Vec<u8>,
    computed: Vec<u8>,
}

impl Checksum {
    /// Begins to read the file in `path`.
    ///
    /// # Errors
    /// The file has no checksum and `skip` is not set.
    pub(super) fn begin(path: &Path, skip: bool) -> Result<Self, StoreError> {
        let failed = |error: io::Error| StoreError(format!("{}: {error}", path.display()));
        let bytes = path.metadata().map_err(failed)?.len();
        let path = path.to_path_buf();
        if skip {
            return Ok(Self { path, computing: None });
        }
        if bytes % SECTOR != LENGTH {
            // Report an invalid or truncated database first, since --skip-hash-check would not
            // help.
            drop(Database::open(&path)?);
            let path = path.display();
            return Err(StoreError(if bytes % SECTOR == 0 {
                format!(
                    "{path} has no checksum behind it. If it is a copy of member/snap/db, only \
                     `meridian restore --skip-hash-check` takes it; if `etcdctl snapshot save` has \
                     made it, its end is missing: get another copy"
                )
            } else {
                format!(
                    "{path} was changed or cut off: it has {bytes} bytes, and a snapshot has a \
                     multiple of {SECTOR} and {LENGTH} more for its checksum. Get another copy"
                )
            }));
        }
        let of = path.clone();
        let thread = thread::Builder::new().name("checksum".to_owned());
        let computing = thread.spawn(move || compute(&of, bytes - LENGTH));
        Ok(Self { path, computing: Some(computing.map_err(failed_in(bytes))?) })
    }

    /// Waits for the result.
    ///
    /// # Errors
    /// The checksum does not match, or the file cannot be read.
    pub(super) fn end(self) -> Result<(), StoreError> {
        let Some(computing) = self.computing else { return Ok(()) };
        let path = self.path.display();
        let compared = computing.join().unwrap_or_else(|_| Err(io::Error::other("panicked")));
        let compared = compared.map_err(|error| StoreError(format!("{path}: {error}")))?;
        if compared.written == compared.computed {
            return Ok(());
        }
        Err(StoreError(format!(
            "{path} is not what was saved: the checksum behind it is {}, its bytes give {}. It was \
             damaged on its way here, or `etcdutl hashkv` has written to it: get another copy",
            hex(&compared.written),
            hex(&compared.computed)
        )))
    }
}

fn failed_in(bytes: u64) -> impl Fn(io::Error) -> StoreError {
    move |error| StoreError(format!("cannot start a thread to check {bytes} bytes: {error}"))
}

fn compute(path: &Path, bytes: u64) -> io::Result<Compared> {
    let mut file = File::open(path)?;
    let mut context = Context::new(&SHA256);
    let mut piece = vec![0; PIECE];
    let mut left = bytes;
    while left > 0 {
        let wanted = usize::try_from(left).unwrap_or(PIECE).min(PIECE);
        file.read_exact(&mut piece[..wanted])?;
        context.update(&piece[..wanted]);
        left -= wanted as u64;
    }
    let mut written = vec![0; LENGTH as usize];
    file.read_exact(&mut written)?;
    Ok(Compared { written, computed: context.finish().as_ref().to_vec() })
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
