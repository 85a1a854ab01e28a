//! `meridian salvage`: lists the damaged values of a stopped server, and gives them up. See
//! `docs/damage.md`.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use offline::restore::{ARCHIVE, StoreError};
use offline::salvage::{Loss, Salvage};
use server::keys;
use server::start;

/// Exit code: no damaged value is left.
const CLEAN: u8 = 0;
/// Exit code: there are damaged values, and nothing was changed.
const DAMAGED: u8 = 1;
/// Exit code: the arguments are wrong, or the directory cannot be used.
pub const FAILED: u8 = 2;

/// The text of `meridian salvage --help`.
pub const HELP: &str = include_str!("../help/salvage.txt");

/// The arguments of `meridian salvage`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arguments {
    dir: PathBuf,
    encryption_config: Option<PathBuf>,
    confirmed: bool,
    assume: Option<bool>,
}

impl Arguments {
    /// Parses the arguments after `salvage`. Returns `None` for `--help`.
    ///
    /// # Errors
    /// A message about the wrong argument.
    pub fn parse(arguments: &[OsString]) -> Result<Option<Self>, StoreError> {
        let wrong = |what: String| StoreError(format!("{what} (run 'meridian salvage --help')"));
        let mut parsed = Self::default();
        let mut dirs = Vec::new();
        let mut rest = arguments.iter().map(OsString::as_os_str);
        while let Some(argument) = rest.next() {
            let mut parts = argument.as_bytes().splitn(2, |byte| *byte == b'=');
            let name = parts.next().unwrap_or_default();
            let mut value = || {
                let value = parts.next().map(OsStr::from_bytes).or_else(|| rest.next());
                value
                    .ok_or_else(|| wrong(format!("flag needs an argument: {}", argument.display())))
            };
            match name {
                b"--help" | b"-h" => return Ok(None),
                // `--yes=false` must not count as consent.
                b"--yes" if argument == "--yes" => parsed.confirmed = true,
                b"--data-dir" | b"--" => dirs.push(value()?.into()),
                b"--encryption-config" => parsed.encryption_config = Some(value()?.into()),
                b"--assume" => {
                    let assumed = value()?.to_str().and_then(|text| text.parse().ok());
                    let invalid = || wrong("--assume is true or false".to_owned());
                    parsed.assume = Some(assumed.ok_or_else(invalid)?);
                }
                [b'-', ..] => return Err(wrong(format!("unknown flag: {}", argument.display()))),
                _ => dirs.push(argument.into()),
            }
        }

        let Ok([dir]) = <[PathBuf; 1]>::try_from(dirs) else {
            return Err(wrong("salvage requires exactly one data directory".to_owned()));
        };
        Ok(Some(Self { dir, ..parsed }))
    }
}

/// Writes the list of what is lost to `out`. Returns the exit code.
pub fn salvage(arguments: &Arguments, out: &mut dyn io::Write, err: &mut dyn io::Write) -> u8 {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(run(arguments, out)),
        Err(error) => Err(StoreError(error.to_string())),
    };
    result.unwrap_or_else(|error| {
        drop(writeln!(err, "Error: {error}"));
        FAILED
    })
}

async fn run(arguments: &Arguments, out: &mut dyn io::Write) -> Result<u8, StoreError> {
    let dir = &arguments.dir;
    if std::fs::read_to_string(dir.join(start::IDENTITY)).is_ok_and(|text| start::is_shared(&text))
    {
        return Err(StoreError(format!(
            "{} belongs to a member with a shared journal, which fetches good copies when it \
             starts",
            dir.display()
        )));
    }
    let encryption = keys::load(arguments.encryption_config.as_deref())
        .map_err(|error| StoreError(error.to_string()))?;
    let salvage = Salvage::open(dir, &encryption, arguments.assume).await?;

    // Nothing is given up unless the list has reached the operator.
    let mut print = |text: &str| {
        let printed = writeln!(out, "{text}").and_then(|()| out.flush());
        printed.map_err(|error| StoreError(format!("cannot print the report: {error}")))
    };
    if salvage.loss().compact.is_none() {
        return print("No value is damaged.").map(|()| CLEAN);
    }
    if dir.join(ARCHIVE).exists() {
        print("This store has had an archive. Started with --archive, it heals what is archived.")?;
    }
    if let Some(undecided) = &salvage.loss().undecided {
        print(&format!("The replay stops: {undecided}."))?;
    }
    if salvage.needs_assumption() {
        return print(ASK).map(|()| DAMAGED);
    }

    describe(salvage.loss()).iter().try_for_each(|line| print(line))?;
    if !arguments.confirmed {
        return print("Nothing was given up. To do so, add --yes.").map(|()| DAMAGED);
    }
    salvage.give_up().await?;
    print("The values were given up. Start the server.").map(|()| CLEAN)
}

const ASK: &str = "\
The outcome of that command is unknown, and later ones may depend on it. Run this command again with
--assume=true if comparisons with the lost value held, or with --assume=false if they did not. A put
with ignore_value does not depend on the choice. Nothing was given up.";

fn describe(loss: &Loss) -> Vec<String> {
    let mut lines = Vec::new();
    for value in &loss.current {
        let key = value.key.escape_ascii();
        lines.push(format!("delete  \"{key}\": its value of revision {} is lost", value.at.main));
    }
    for key in &loss.rewritten {
        lines.push(format!("delete  \"{}\": it has kept a value that is lost", key.escape_ascii()));
    }
    for value in &loss.old {
        let key = value.key.escape_ascii();
        lines.push(format!(
            "forget  \"{key}\": its old value of revision {} is lost",
            value.at.main
        ));
    }
    if let Some(revision) = loss.compact {
        lines.push(format!("compact at revision {revision}: earlier revisions become unreadable"));
    }
    if loss.undecided.is_some() {
        lines.push("If the assumption is wrong, so are the writes that depend on it.".to_owned());
    }
    lines
}
