//! Decompresses a snapshot, recognized by its magic number, into an unnamed temporary file on the
//! file system of the new data directory.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use observe::progress::Lines;
use offline::restore::StoreError;
use ruzstd::decoding::StreamingDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use zip::ZipArchive;

use super::CHECKPOINT;

/// The most that is unpacked of one file.
const MAX_BYTES: u64 = 64 << 30;
/// The memory that a zstd file may ask for; `zstd --ultra -22` asks for this.
const MAX_WINDOW: u64 = 128 << 20;
const PIECE: usize = 1 << 20;
/// Where a bolt database has its magic number, and what that is.
const BOLT: (usize, [u8; 4]) = (16, 0xed0c_daed_u32.to_le_bytes());

/// Magic number, format and, for an unsupported format, the command that unpacks it.
const KNOWN: [(&[u8], &str, Option<&str>); 9] = [
    (b"\x1f\x8b", "gzip", None),
    (b"PK\x03\x04", "zip", None),
    (b"PK\x05\x06", "zip", None),
    (b"\x28\xb5\x2f\xfd", "zstd", None),
    (b"\xfd7zXZ\0", "xz", Some("xz -d")),
    (b"BZh", "bzip2", Some("bunzip2")),
    (b"\x04\x22\x4d\x18", "lz4", Some("lz4 -d")),
    (b"7z\xbc\xaf\x27\x1c", "7z", Some("7z x")),
    (b"Rar!", "rar", Some("unrar x")),
];

/// A file that was unpacked.
pub struct Unpacked {
    file: File,
    source: PathBuf,
}

impl Unpacked {
    /// A path that is valid until this is dropped.
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.file.as_raw_fd()).into()
    }

    /// Replaces the temporary path in an error by the operator's.
    pub fn explain(&self, error: &StoreError) -> StoreError {
        let name = format!("{} (unpacked)", self.source.display());
        StoreError(error.0.replace(&*self.path().to_string_lossy(), &name))
    }
}

/// Unpacks `source`, if it is compressed, to where `data_dir` is going to be.
///
/// # Errors
/// [`StoreError`] if it is damaged, holds no snapshot, or cannot be unpacked here.
pub fn unpack(
    source: &Path,
    data_dir: &Path,
    lines: &mut Lines<'_>,
) -> Result<Option<Unpacked>, StoreError> {
    if source.is_dir() {
        return Ok(None);
    }
    let failed = |error| StoreError(format!("cannot read {}: {error}", source.display()));
    let mut file = BufReader::with_capacity(PIECE, File::open(source).map_err(failed)?);
    let head = file.fill_buf().map_err(failed)?;
    let known = KNOWN.iter().find(|(begins, ..)| head.starts_with(begins));
    let format = match known {
        Some((_, format, None)) => *format,
        Some((_, format, Some(command))) => {
            return Err(StoreError(format!(
                "{} is a file of {format}: unpack it with '{command}', and restore what comes out",
                source.display()
            )));
        }
        None if is_tar(head) => return Err(tar(source)),
        None => return Ok(None),
    };
    let folder = data_dir.ancestors().find(|folder| folder.is_dir()).unwrap_or(Path::new("."));
    let target = tempfile::tempfile_in(folder).map_err(|error| {
        StoreError(format!("cannot make a file to unpack into in {}: {error}", folder.display()))
    })?;
    let all = fs::metadata(source).map_err(failed)?.len();
    lines.phase("unpacking", |step| {
        let mut out = Output { source, folder, file: &target, bytes: 0 };
        let read = Cell::new(0);
        let file = Counted { inner: file, read: &read };
        let mut progress = || step(read.get().min(all), all);
        match format {
            "gzip" => out.take(&mut MultiGzDecoder::new(file), &mut progress)?,
            "zstd" => unpack_zstd(file, &mut out, &mut progress)?,
            _ => unpack_zip(source, &mut out, step)?,
        }
        out.check_size()
    })?;
    Ok(Some(Unpacked { file: target, source: source.to_owned() }))
}

/// The temporary file while it is written.
struct Output<'a> {
    source: &'a Path,
    folder: &'a Path,
    file: &'a File,
    bytes: u64,
}

impl Output<'_> {
    /// Appends all of `from`.
    fn take(&mut self, from: &mut dyn Read, progress: &mut dyn FnMut()) -> Result<(), StoreError> {
        let mut piece = Vec::with_capacity(PIECE);
        loop {
            piece.clear();
            let read = from.take(PIECE as u64).read_to_end(&mut piece);
            if self.bytes == 0 {
                self.check_kind(&piece)?;
            }
            read.map_err(|error| self.damaged(&error))?;
            if piece.is_empty() {
                return Ok(());
            }
            self.bytes += piece.len() as u64;
            if self.bytes > MAX_BYTES {
                return Err(StoreError(format!(
                    "{} unpacks to more than {} GiB: unpack it yourself, and restore what comes \
                     out",
                    self.source.display(),
                    MAX_BYTES >> 30
                )));
            }
            self.file.write_all(&piece).map_err(|error| {
                StoreError(format!(
                    "cannot unpack {} into {}: {error} after {}",
                    self.source.display(),
                    self.folder.display(),
                    basics::human_size(self.bytes)
                ))
            })?;
            progress();
        }
    }

    fn damaged(&self, error: &dyn std::fmt::Display) -> StoreError {
        StoreError(format!(
            "{} cannot be unpacked: {error}. It is damaged or cut off: get another copy",
            self.source.display()
        ))
    }

    /// Checks the first bytes, so that a large file of another kind is refused early.
    fn check_kind(&self, head: &[u8]) -> Result<(), StoreError> {
        let is_bolt = head.get(BOLT.0..).is_some_and(|rest| rest.starts_with(&BOLT.1));
        if is_bolt || head.starts_with(CHECKPOINT) || head.is_empty() {
            return Ok(());
        }
        if is_tar(head) {
            return Err(tar(self.source));
        }
        Err(StoreError(format!(
            "{} holds neither an etcd's snapshot nor a checkpoint of Meridian: is it the right \
             file?",
            self.source.display()
        )))
    }

    fn check_size(&self) -> Result<(), StoreError> {
        if self.bytes > 0 {
            return Ok(());
        }
        Err(StoreError(format!("{} holds an empty file: get another copy", self.source.display())))
    }
}

/// Frame by frame: `pzstd` writes many, and joined files have many.
fn unpack_zstd(
    mut file: impl BufRead,
    out: &mut Output<'_>,
    progress: &mut dyn FnMut(),
) -> Result<(), StoreError> {
    while !file.fill_buf().map_err(|error| out.damaged(&error))?.is_empty() {
        match StreamingDecoder::new_with_max_window_size(&mut file, MAX_WINDOW) {
            Ok(mut frame) => {
                out.take(&mut frame, progress)?;
                let written = frame.decoder.get_checksum_from_data();
                if written.is_some() && written != frame.decoder.get_calculated_checksum() {
                    return Err(out.damaged(&"a checksum is another than the data's"));
                }
            }
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length,
                ..
            })) => {
                let skipped = io::copy(&mut (&mut file).take(length.into()), &mut io::sink());
                skipped.map_err(|error| out.damaged(&error))?;
            }
            Err(error) => return Err(out.damaged(&error)),
        }
    }
    Ok(())
}

/// The one file of an archive.
fn unpack_zip(
    source: &Path,
    out: &mut Output<'_>,
    step: &mut dyn FnMut(u64, u64),
) -> Result<(), StoreError> {
    let file = File::open(source).map_err(|error| out.damaged(&error))?;
    let mut archive = ZipArchive::new(BufReader::new(file)).map_err(|error| out.damaged(&error))?;
    let names: Vec<(usize, String)> = archive
        .file_names_raw()
        .enumerate()
        .map(|(at, name)| (at, String::from_utf8_lossy(name).into_owned()))
        // macOS adds metadata files.
        .filter(|(_, name)| !name.ends_with('/') && !name.starts_with("__MACOSX/"))
        .collect();
    let [(at, _)] = names.as_slice() else {
        let names: Vec<_> = names.iter().take(5).map(|(_, name)| name.as_str()).collect();
        return Err(StoreError(format!(
            "{} should hold one file, the snapshot, and holds {}: unpack it, and restore the \
             snapshot",
            source.display(),
            if names.is_empty() { "none".to_owned() } else { names.join(", ") }
        )));
    };
    let mut entry = archive.by_index(*at).map_err(|error| {
        StoreError(format!(
            "{} cannot be unpacked here: {error}. Unpack it yourself, and restore what comes out",
            source.display()
        ))
    })?;
    let all = entry.size();
    let done = Cell::new(0);
    let mut counted = Counted { inner: &mut entry, read: &done };
    out.take(&mut counted, &mut || step(done.get(), all))
}

fn is_tar(head: &[u8]) -> bool {
    head.get(257..).is_some_and(|rest| rest.starts_with(b"ustar"))
}

fn tar(source: &Path) -> StoreError {
    let source = source.display();
    StoreError(format!(
        "{source} holds a tar archive: unpack it with 'tar -xf {source}', and restore the snapshot \
         or directory in it"
    ))
}

/// Counts the bytes read.
struct Counted<'a, R> {
    inner: R,
    read: &'a Cell<u64>,
}

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(into)?;
        self.read.set(self.read.get() + count as u64);
        Ok(count)
    }
}

impl<R: BufRead> BufRead for Counted<'_, R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.inner.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.read.set(self.read.get() + count as u64);
        self.inner.consume(count);
    }
}
