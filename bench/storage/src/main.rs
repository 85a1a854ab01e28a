//! Writes 1 GB of values in revision order, durably in batches of 12 MB, then reads them at random
//! and in order. Prints the CPU time per value, background threads included, and the bytes written.

use std::error::Error;
use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use redb::{ReadableDatabase, ReadableTable, TableDefinition};

const VALUES: u64 = 720_000;
const BATCH: u64 = 8_000;
const VALUE: [u8; 1436] = [7; 1436];
const CACHE: usize = 24 << 20;

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result {
    for candidate in [plain_file, with_redb, with_fjall] {
        candidate(tempfile::tempdir()?.path())?;
    }
    Ok(())
}

fn plain_file(folder: &Path) -> Result {
    const BLOCK: usize = VALUE.len() + 4;
    let file = File::create_new(folder.join("values"))?;
    let write = |batch: Range<u64>| {
        let offset = batch.start * BLOCK as u64;
        let mut blocks = Vec::new();
        for _ in batch {
            blocks.extend(VALUE);
            blocks.extend(crc32c::crc32c(&VALUE).to_le_bytes());
        }
        file.write_all_at(&blocks, offset)?;
        Ok(file.sync_data()?)
    };
    measure("plain file", write, |revision| {
        let mut block = vec![0; BLOCK];
        file.read_exact_at(&mut block, revision * BLOCK as u64)?;
        let (value, checksum) = block.split_at(VALUE.len());
        Ok(crc32c::crc32c(value).to_le_bytes() == checksum)
    })
}

fn with_redb(folder: &Path) -> Result {
    const TABLE: TableDefinition<u64, &[u8]> = TableDefinition::new("values");
    let database = redb::Builder::new().set_cache_size(CACHE).create(folder.join("values"))?;
    let write = |batch| {
        let transaction = database.begin_write()?;
        let mut table = transaction.open_table(TABLE)?;
        for revision in batch {
            table.insert(revision, &VALUE[..])?;
        }
        drop(table);
        Ok(transaction.commit()?)
    };
    let table = std::cell::LazyCell::new(|| database.begin_read().ok()?.open_table(TABLE).ok());
    measure("redb", write, |revision| {
        Ok(table.as_ref().ok_or("no table")?.get(revision)?.is_some())
    })
}

/// Uses bulk ingestion, since the journal makes fjall's own log unnecessary.
fn with_fjall(folder: &Path) -> Result {
    let database = fjall::Database::builder(folder).cache_size(CACHE as u64).open()?;
    let values = database.keyspace("values", fjall::KeyspaceCreateOptions::default)?;
    let write = |batch: Range<u64>| {
        let mut ingestion = values.start_ingestion()?;
        for revision in batch {
            ingestion.write(revision.to_be_bytes(), &VALUE[..])?;
        }
        Ok(ingestion.finish()?)
    };
    measure("fjall", write, |revision| Ok(values.get(revision.to_be_bytes())?.is_some()))
}

fn measure(
    name: &str,
    write: impl Fn(Range<u64>) -> Result,
    read: impl Fn(u64) -> Result<bool>,
) -> Result {
    let find = |revision| if read(revision)? { Ok(()) } else { Err("a value is missing".into()) };
    let before = written_bytes()?;
    let writing =
        cpu_per_value(|| (0..VALUES / BATCH).try_for_each(|n| write(n * BATCH..(n + 1) * BATCH)))?;
    let random = cpu_per_value(|| (0..VALUES).try_for_each(|n| find(n * 444_989 % VALUES)))?;
    let ordered = cpu_per_value(|| (0..VALUES).try_for_each(find))?;
    let written = (written_bytes()? - before) / (VALUES as f64 * VALUE.len() as f64);
    println!(
        "{name}: write {writing:.1} µs, random read {random:.1} µs, read in order {ordered:.1} µs, \
         written {written:.2} ×"
    );
    Ok(())
}

/// In microseconds. Fields 14 and 15 of proc_pid_stat(5) count hundredths of a second.
fn cpu_per_value(work: impl FnOnce() -> Result) -> Result<f64> {
    let ticks =
        || -> Result<f64> { Ok(field("/proc/self/stat", 13)? + field("/proc/self/stat", 14)?) };
    let before = ticks()?;
    work()?;
    Ok((ticks()? - before) * 1e4 / VALUES as f64)
}

/// `wchar` of proc_pid_io(5).
fn written_bytes() -> Result<f64> {
    field("/proc/self/io", 3)
}

fn field(path: &str, index: usize) -> Result<f64> {
    Ok(fs::read_to_string(path)?
        .split_whitespace()
        .nth(index)
        .ok_or("a field is missing")?
        .parse()?)
}
