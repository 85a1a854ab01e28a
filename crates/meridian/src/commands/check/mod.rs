//! `meridian check`: verifies the data directory of a stopped server without changing it. See
//! `docs/file-journal.md`.

mod report;

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use observe::jobs::Estimate;
use offline::check::{Finding, Report, Severity};
use offline::restore::StoreError;
use server::keys;
use server::start;

use super::progress::summary;

/// Exit code: no damage. Torn tails and unknown files do not count.
pub const INTACT: u8 = 0;
/// Exit code: a file is damaged, even if no data is lost.
pub const DAMAGED: u8 = 1;
/// Exit code: the directory cannot be checked.
pub const UNREADABLE: u8 = 2;

/// The minimum interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The text of `meridian check --help`.
pub const HELP: &str = include_str!("../../help/check.txt");

/// The arguments of `meridian check`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arguments {
    dir: PathBuf,
    encryption_config: Option<PathBuf>,
}

impl Arguments {
    /// Parses the arguments after `check`. Returns `None` for `--help`.
    ///
    /// # Errors
    /// A message about the wrong argument.
    pub fn parse(arguments: &[OsString]) -> Result<Option<Self>, String> {
        let mut dirs = Vec::new();
        let mut encryption_config = None;
        let mut rest = arguments.iter().map(OsString::as_os_str);
        while let Some(argument) = rest.next() {
            let mut parts = argument.as_bytes().splitn(2, |byte| *byte == b'=');
            let name = parts.next().unwrap_or_default();
            let shown = argument.display();
            let mut value = || {
                let value = parts.next().map(OsStr::from_bytes).or_else(|| rest.next());
                value.map(PathBuf::from).ok_or_else(|| format!("flag needs an argument: {shown}"))
            };
            match name {
                b"--help" | b"-h" => return Ok(None),
                b"--data-dir" | b"--" => dirs.push(value()?),
                b"--encryption-config" => encryption_config = Some(value()?),
                [b'-', ..] => {
                    return Err(format!("unknown flag: {shown} (run 'meridian check --help')"));
                }
                _ => dirs.push(argument.into()),
            }
        }
        let Ok([dir]) = <[PathBuf; 1]>::try_from(dirs) else {
            return Err("check requires exactly one argument: the data directory".to_owned());
        };
        Ok(Some(Self { dir, encryption_config }))
    }
}

/// Writes the report to `out` and progress to `err`. Returns the exit code.
pub fn check(
    arguments: &Arguments,
    out: &mut dyn io::Write,
    err: &mut (dyn io::Write + Send),
) -> u8 {
    let mut last = Instant::now();
    let mut phase = "";
    let mut estimate = Estimate::default();
    let mut progress = |what: &'static str, done: u64, of: u64| {
        if std::mem::replace(&mut phase, what) != what {
            estimate = Estimate::default();
        }
        estimate.update(Instant::now(), done, of);
        if last.elapsed() >= PROGRESS_INTERVAL {
            last = Instant::now();
            // A closed stderr does not stop the check.
            drop(writeln!(err, "{what}: {}", summary(&estimate, last)));
        }
    };
    match examine(arguments, &mut progress) {
        Ok(found) => {
            drop(out.write_all(report::text(&arguments.dir, &found).as_bytes()));
            if found.is_damaged() { DAMAGED } else { INTACT }
        }
        Err(why) => {
            drop(writeln!(err, "Error: {why}"));
            UNREADABLE
        }
    }
}

fn examine(
    arguments: &Arguments,
    progress: offline::check::Progress<'_>,
) -> Result<Report, StoreError> {
    let dir = &arguments.dir;
    let encryption = keys::load(arguments.encryption_config.as_deref())
        .map_err(|error| StoreError(error.to_string()))?;
    let file = dir.join(start::IDENTITY);
    let identity = std::fs::read(&file);
    let text = identity.as_ref().map(|bytes| String::from_utf8_lossy(bytes));
    if text.as_ref().is_ok_and(|text| start::is_shared(text)) {
        return Err(StoreError(format!(
            "{} belongs to a member with a shared journal and holds only copies of \
             checkpoints; if the server reports damage in one, remove the directory",
            dir.display()
        )));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.map_err(|error| StoreError(error.to_string()))?;
    let mut report = runtime.block_on(offline::check::check(dir, &encryption, progress))?;
    let (severity, what) = match text.as_ref().map(|text| start::parse_identity(text)) {
        Ok(Some(_)) => return Ok(report),
        Ok(None) => (
            Severity::Damage,
            "not two lines 'member HEX' and 'cluster HEX', or not their checksum",
        ),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            (Severity::Note, "missing: the next start derives it from the flags")
        }
        Err(error) => return Err(StoreError(format!("cannot read {}: {error}", file.display()))),
    };
    report.findings.push(Finding {
        severity,
        file,
        what: what.to_owned(),
        means: "the file holds the member and cluster ids, and no user data".to_owned(),
        advice: "take the ids from the log of an earlier start, or from a backup".to_owned(),
    });
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Option<PathBuf>, String> {
        let words: Vec<_> = line.split_whitespace().map(OsString::from).collect();
        Ok(Arguments::parse(&words)?.map(|arguments| arguments.dir))
    }

    #[test]
    fn one_directory_is_wanted() {
        for line in ["d", "--data-dir d", "--data-dir=d", "-- d", "--encryption-config f d"] {
            assert_eq!(parse(line), Ok(Some(PathBuf::from("d"))), "{line}");
        }
        assert_eq!(parse("--help"), Ok(None));
        for line in ["", "a b", "--fast", "--data-dir"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
