//! `meridian account snapshot`, which fetches an account as an etcd snapshot, and the sending of
//! one for `account create --from`.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use account::Name;
use admin::history::model::{Import, Moment, TIMEOUT};
use admin::{AdminClient, ClientError, Download, Request, Transfer};
use basics::human_size;
use clap::ValueHint;
use futures::{StreamExt, stream};
use offline::restore::StoreError;
use recovery::sources::{check_snapshot, unpack};
use remote::block_on;
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::time::timeout;

use super::job;
use crate::commands::admin_task::Task;
use crate::commands::contract::UsageError;
use crate::commands::output::Console;
use crate::commands::progress;
use crate::commands::selection::SelectionFlags;
use crate::commands::snapshot_file::SnapshotFile;

const EXAMPLES: &str = "\
Examples:
  meridian account snapshot shop shop.db
  meridian account snapshot shop yesterday.db --at '1d ago'";

const PIECE_BYTES: u64 = 1 << 20;
/// A host that sends nothing for this long is given up.
const SILENCE: Duration = Duration::from_secs(60);

/// Write an account as a snapshot of etcd
///
/// With --at or --revision, and for a deleted account, the state comes from the hosts' --archive.
/// The file is not encrypted. "etcdutl snapshot restore", "meridian restore" and "account create
/// --from" read it. If no host runs, use "meridian backup export --account".
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct SnapshotFlags {
    /// The account
    name: Name,

    /// The file to write, which must not exist
    #[arg(value_hint = ValueHint::FilePath)]
    file: PathBuf,

    #[command(flatten)]
    selection: SelectionFlags,
}

#[derive(Debug)]
pub(super) struct SnapshotTask {
    name: Name,
    file: PathBuf,
    at: Moment,
}

impl SnapshotFlags {
    pub(super) fn resolve(self) -> Result<SnapshotTask, UsageError> {
        Ok(SnapshotTask { name: self.name, file: self.file, at: self.selection.resolve()?.into() })
    }
}

impl Task for SnapshotTask {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let file = self.file.display().to_string();
        let unwritable = |error: io::Error| format!("cannot write {file}: {error}");
        let target = SnapshotFile::create(&self.file).map_err(unwritable)?;

        let path = format!("/v1/accounts/{}/snapshot", self.name);
        let request = Request::post(path).json(&self.at).within(TIMEOUT);
        let revision =
            progress::open("account", console.err, &[])?.phase("fetching", |report| {
                block_on(async {
                    let Download { revision, file: mut source } = admin.download(request).await?;
                    let mut received = 0;
                    while received < source.bytes {
                        let Ok(Some(Ok(piece))) = timeout(SILENCE, source.pieces.next()).await
                        else {
                            return Err(
                                "the snapshot has broken off, and nothing was kept: see the \
                                    log of the account's host, and try again"
                                    .to_owned(),
                            );
                        };
                        target.file().write_all(&piece).map_err(unwritable)?;
                        received += piece.len() as u64;
                        report(received, source.bytes);
                    }
                    Ok(revision)
                })
            })?;
        target.finish().map_err(unwritable)?;

        let text = format!("Wrote revision {revision} of {} to {file}.", self.name);
        console.result(&text, &json!({ "account": self.name, "revision": revision, "file": file }));
        Ok(())
    }
}

/// A snapshot that is known to be whole.
pub(super) struct Opened {
    file: File,
    bytes: u64,
}

impl Opened {
    /// Unpacks and checks the file, so that a wrong one leaves no account behind.
    pub(super) fn of(path: &Path, quota: u64, err: &mut dyn Write) -> Result<Self, String> {
        let unreadable = |error: io::Error| format!("{}: {error}", path.display());
        let copy = copy_of_pipe(path, quota).map_err(unreadable)?;
        let source = copy.as_ref().map_or(path, NamedTempFile::path);
        let named = |error: StoreError| {
            error.0.replace(&*source.to_string_lossy(), &path.to_string_lossy())
        };

        let mut lines = progress::open("account", err, &[])?;
        let unpacked = unpack(source, &std::env::temp_dir(), &mut lines).map_err(named)?;
        let plain = unpacked.as_ref().map_or(source.to_owned(), |unpacked| unpacked.path());
        check_snapshot(&plain).map_err(|error| match &unpacked {
            Some(unpacked) => named(unpacked.explain(&error)),
            None => named(error),
        })?;

        let file = File::open(plain).map_err(unreadable)?;
        let bytes = file.metadata().map_err(unreadable)?.len();
        if bytes > quota {
            return Err(format!(
                "{} has {}, which is more than the account's quota: give a larger --quota",
                path.display(),
                human_size(bytes)
            ));
        }
        Ok(Self { file, bytes })
    }

    /// Fills the account, which waits for it.
    pub(super) fn send(
        self,
        admin: &AdminClient,
        account: &Name,
        err: &mut dyn Write,
    ) -> Result<Import, String> {
        let Self { file, bytes } = self;
        let next_piece = move || {
            let mut piece = Vec::new();
            let read = (&file).take(PIECE_BYTES).read_to_end(&mut piece);
            read.map(|length| (length > 0).then(|| piece.into())).transpose()
        };
        let file = Transfer { bytes, pieces: stream::iter(std::iter::from_fn(next_piece)).boxed() };

        let request = Request::put(format!("/v1/accounts/{account}/snapshot")).within(TIMEOUT);
        let upload = || {
            block_on(async { Ok(admin.upload(request, file).await) })
                .map_err(ClientError::Unanswered)?
        };
        job::watch(admin, account.as_str(), upload, job::Leaves::Filling, err)
    }
}

/// A snapshot is read more than once, so what comes from a pipe goes to a temporary file first.
fn copy_of_pipe(path: &Path, quota: u64) -> io::Result<Option<NamedTempFile>> {
    if !path.metadata()?.file_type().is_fifo() {
        return Ok(None);
    }
    let mut copy = NamedTempFile::new()?;
    if io::copy(&mut File::open(path)?.take(quota + 1), &mut copy)? > quota {
        return Err(io::Error::other("it is more than the account's quota: give a larger --quota"));
    }
    Ok(Some(copy))
}
