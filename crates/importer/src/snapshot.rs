//! Fetches a snapshot of the source into a temporary file.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use observe::progress::Lines;
use offline::restore::Database;
use remote::Failure;
use storage::values::Scratch;
use tokio::time::timeout;
use wire::etcdserverpb::SnapshotResponse;

use super::driver::Link;
use super::halt::Halt;

/// The longest wait for the next piece.
const SILENCE: Duration = Duration::from_secs(60);

/// The file has no name, so nothing is left of it however the importer ends.
pub(super) fn fetch(link: &Link<'_>, lines: &mut Lines<'_>) -> Result<Database, Halt> {
    let mut file =
        tempfile::tempfile_in(Scratch::current().folder).map_err(|error| no_room(&error))?;
    lines.phase("fetching a snapshot", |step| download(link, &mut file, step))?;
    Ok(Database::open(Path::new(&format!("/proc/self/fd/{}", file.as_raw_fd())))?)
}

fn download(link: &Link<'_>, file: &mut File, step: &mut dyn FnMut(u64, u64)) -> Result<(), Halt> {
    let mut channel = link.channel.clone();
    let mut pieces = within(link, channel.stream("etcdserverpb.Maintenance/Snapshot", &()))?;

    let mut hash = Context::new(&SHA256);
    let mut done = 0;
    let mut is_whole = false;
    while let Some(piece) = within(link, pieces.next::<SnapshotResponse>())? {
        // The checksum comes in a message of its own, after the last piece of the database.
        if is_whole && piece.blob.len() == SHA256_OUTPUT_LEN {
            if hash.finish().as_ref() == piece.blob {
                return Ok(());
            }
            break;
        }

        file.write_all(&piece.blob).map_err(|error| no_room(&error))?;
        hash.update(&piece.blob);
        done += piece.blob.len() as u64;
        is_whole = piece.remaining_bytes == 0;
        step(done, done + piece.remaining_bytes);
    }
    Err(Halt::Outage(format!("{}: the snapshot is incomplete or damaged", link.url)))
}

fn within<T>(link: &Link<'_>, call: impl Future<Output = Result<T, Failure>>) -> Result<T, Halt> {
    let answer = link.driver.wait(async { timeout(SILENCE, call).await })?;
    answer.unwrap_or(Err(Failure::Late(SILENCE))).map_err(|failure| link.failed(&failure))
}

pub(super) fn no_room(error: &io::Error) -> Halt {
    Halt::Refused(format!(
        "cannot keep a copy of the source in {}: {error}. Set TMPDIR to a folder with room for it",
        Scratch::current().folder.display()
    ))
}
