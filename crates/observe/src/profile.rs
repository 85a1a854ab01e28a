//! CPU profiles in pprof format. The `pprof` crate samples stacks, only while a profile is
//! requested.
//!
//! The crate's own encoder is not used: it keeps one line number per function, and needs a second
//! protobuf compiler in the build.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;
use pprof::{Frames, ProfilerGuard, ProfilerGuardBuilder, Report, Symbol};
use prost::Message;
use wire::profile::{Function, Label, Line, Location, Mapping, Profile, Sample, ValueType};

/// Samples per second of CPU time, as in Go.
const FREQUENCY: i32 = 100;
const PERIOD: Duration = Duration::from_millis(1000 / FREQUENCY as u64);
/// Libraries whose stacks cannot be unwound safely in a signal handler.
const UNWALKABLE: &[&str] = &["libc", "libgcc", "pthread", "vdso"];

/// A running profile, stopped on drop. At most one exists at a time.
pub struct Profiling {
    guard: ProfilerGuard<'static>,
    began: SystemTime,
    _lock: ProfilerLock,
}

/// The reason why there is no profile.
#[derive(Debug)]
pub enum ProfileError {
    /// Another profile is being taken.
    InUse,
    /// The samples cannot be taken or read.
    Sampling(pprof::Error),
    /// The profile cannot be compressed.
    Compressing(io::Error),
}

impl fmt::Display for ProfileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InUse => f.write_str("cpu profiling already in use"),
            Self::Sampling(error @ pprof::Error::CreatingError) => {
                write!(f, "{error}: samples need a folder for temporary files (TMPDIR)")
            }
            Self::Sampling(error) => error.fmt(f),
            Self::Compressing(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for ProfileError {}

static RUNNING: AtomicBool = AtomicBool::new(false);

/// Exclusive use of the profiler, acquired before its slow initialization.
struct ProfilerLock;

impl ProfilerLock {
    fn take() -> Result<Self, ProfileError> {
        if RUNNING.swap(true, Ordering::AcqRel) {
            return Err(ProfileError::InUse);
        }
        Ok(Self)
    }
}

impl Drop for ProfilerLock {
    fn drop(&mut self) {
        RUNNING.store(false, Ordering::Release);
    }
}

impl Profiling {
    /// Starts sampling.
    ///
    /// # Errors
    /// If another profile is running or the sample file cannot be created.
    pub fn begin() -> Result<Self, ProfileError> {
        let lock = ProfilerLock::take()?;
        let builder = ProfilerGuardBuilder::default().frequency(FREQUENCY).blocklist(UNWALKABLE);
        let guard = builder.build().map_err(ProfileError::Sampling)?;
        Ok(Self { guard, began: SystemTime::now(), _lock: lock })
    }

    /// Stops sampling and returns the gzipped profile. Resolving symbols is slow.
    ///
    /// # Errors
    /// If the samples cannot be read.
    pub fn end(self) -> Result<Vec<u8>, ProfileError> {
        let took = self.began.elapsed().unwrap_or_default();
        let report = self.guard.report().build().map_err(ProfileError::Sampling)?;
        let profile = profile(&report, self.began, took);
        compressed(&profile.encode_to_vec()).map_err(ProfileError::Compressing)
    }
}

fn compressed(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes)?;
    encoder.finish()
}

fn profile(report: &Report, began: SystemTime, took: Duration) -> Profile {
    let mut tables = Tables::default();
    tables.text("");
    let mut of =
        |kind: &str, unit: &str| ValueType { r#type: tables.text(kind), unit: tables.text(unit) };
    let sample_type = vec![of("samples", "count"), of("cpu", "nanoseconds")];
    let period_type = Some(of("cpu", "nanoseconds"));
    let thread = tables.text("thread");
    let program = std::env::args().next().unwrap_or_default();
    let filename = tables.text(&program);
    let mut sample: Vec<Sample> = report
        .data
        .iter()
        .map(|(frames, count)| tables.sample(frames, *count as i64, thread))
        .collect();
    sample.sort_by(|one, other| one.location_id.cmp(&other.location_id));
    let mapping = Mapping {
        id: 1,
        filename,
        has_functions: true,
        has_filenames: true,
        has_line_numbers: true,
        has_inline_frames: true,
    };
    let Tables { strings, functions, locations } = tables;
    Profile {
        sample_type,
        sample,
        mapping: vec![mapping],
        location: in_order(locations, |(function_id, line), id| Location {
            id,
            mapping_id: 1,
            line: vec![Line { function_id, line }],
            ..Location::default()
        }),
        function: in_order(functions, |(name, system_name, filename), id| Function {
            id,
            name,
            system_name,
            filename,
        }),
        string_table: in_order(strings, |text, _| text),
        time_nanos: nanoseconds(began.duration_since(UNIX_EPOCH).unwrap_or_default()),
        duration_nanos: nanoseconds(took),
        period_type,
        period: nanoseconds(PERIOD),
    }
}

/// The interned strings, functions and locations that samples refer to.
#[derive(Default)]
struct Tables {
    strings: BTreeMap<String, u64>,
    /// Keyed by name, mangled name and file.
    functions: BTreeMap<(i64, i64, i64), u64>,
    locations: BTreeMap<(u64, i64), u64>,
}

impl Tables {
    /// Returns the index of `text` in the string table.
    fn text(&mut self, text: &str) -> i64 {
        let next = self.strings.len() as u64;
        let position = match self.strings.get(text) {
            Some(position) => *position,
            None => *self.strings.entry(text.to_owned()).or_insert(next),
        };
        i64::try_from(position).unwrap_or(i64::MAX)
    }

    fn sample(&mut self, frames: &Frames, count: i64, thread: i64) -> Sample {
        let symbols = frames.frames.iter().flatten();
        let location_id = symbols.map(|symbol| self.location(symbol)).collect();
        let str = self.text(&frames.thread_name_or_id());
        let label = vec![Label { key: thread, str }];
        Sample { location_id, value: vec![count, count * nanoseconds(PERIOD)], label }
    }

    /// Function and location ids start at 1.
    fn location(&mut self, symbol: &Symbol) -> u64 {
        let name = self.text(&qualified(symbol.name(), &symbol.filename()));
        let names = (name, self.text(&symbol.sys_name()), self.text(&symbol.filename()));
        let next = self.functions.len() as u64 + 1;
        let function = *self.functions.entry(names).or_insert(next);
        let next = self.locations.len() as u64 + 1;
        *self.locations.entry((function, i64::from(symbol.lineno()))).or_insert(next)
    }
}

/// Qualifies a bare function name with the module path of its file. Without full debug info,
/// inlined functions have only bare names: `poll` in `h2-0.4.1/src/proto/connection.rs` becomes
/// `h2::proto::connection::poll`.
fn qualified(name: String, file: &str) -> String {
    if name.contains("::") {
        return name;
    }
    let Some((folder, module)) = file.rsplit_once("/src/") else { return name };

    let package = folder.rsplit('/').next().unwrap_or_default();
    let versioned = package.rsplit_once('-').filter(|(_, version)| version.contains('.'));
    let package = versioned.map_or(package, |(package, _)| package).replace('-', "_");
    let module = module.strip_suffix(".rs").unwrap_or(module);
    let parts = module.split('/').filter(|part| !["lib", "main", "mod"].contains(part));
    let parts: Vec<&str> =
        [package.as_str()].into_iter().chain(parts).chain([name.as_str()]).collect();
    parts.join("::")
}

/// Returns the rows of a table, sorted by id.
fn in_order<K, T>(table: BTreeMap<K, u64>, row: impl Fn(K, u64) -> T) -> Vec<T> {
    let mut rows: Vec<(K, u64)> = table.into_iter().collect();
    rows.sort_by_key(|(_, number)| *number);
    rows.into_iter().map(|(key, number)| row(key, number)).collect()
}

fn nanoseconds(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::qualified;

    #[test]
    fn bare_names_get_the_module_path_of_their_file() {
        let cases = [
            ("{closure#0}", "/x/crates/grpc/src/io.rs", "grpc::io::{closure#0}"),
            ("poll", "/r/h2-0.4.20/src/proto/mod.rs", "h2::proto::poll"),
            ("put", "/r/hyper-util-0.1.2/src/lib.rs", "hyper_util::put"),
            (
                "atomic_load",
                "/rustc/59/library/core/src/sync/atomic.rs",
                "core::sync::atomic::atomic_load",
            ),
            ("<a::B>::c", "/x/crates/server/src/a.rs", "<a::B>::c"),
            ("memcpy", "Unknown", "memcpy"),
        ];
        for (name, file, expected) in cases {
            assert_eq!(qualified(name.to_owned(), file), expected);
        }
    }
}
