//! The command line: selects the subcommand and parses its arguments.

use std::ffi::OsString;
use std::path::Path;

use config::{Config, FlagError, Flags, Notice, Parsed};
use text::Cause;

use crate::commands::restore::{self, Options, Refused};
use crate::commands::{backup, check, cosmos, doctor, repair, rollback, salvage, status};
use crate::probe;

/// The action that the command line asks for. `main` executes it.
#[derive(Debug, PartialEq)]
pub enum Invocation {
    /// Log the notices and run a member.
    Serve(Box<Config>, Vec<Notice>),
    /// Fetch this health URL and exit with 0 on status 200.
    Probe(String),
    /// Create a data directory from a snapshot or another data directory.
    Restore(Box<Options>),
    /// List, verify or export an archive.
    Backup(backup::Arguments),
    /// Repair a journal whose database has lost entries.
    Repair(Box<repair::Options>),
    /// Take a running store back to an earlier state.
    Rollback(Box<rollback::Arguments>),
    /// Verify a data directory.
    Check(check::Arguments),
    /// Give up the damaged values of a data directory.
    Salvage(salvage::Arguments),
    /// Examine members, or the settings of one.
    Doctor(doctor::Arguments),
    /// Print the status of the server at this address.
    Status(String),
    /// Create a Cosmos DB container for a journal.
    Cosmos(Box<cosmos::Options>),
    /// Print to standard output and exit with 0.
    Print(String),
    /// Print to standard error and exit.
    Refuse {
        /// 2 for a command line that cannot be read, else 1, as in etcd.
        exit_code: u8,
        /// The cause and the remedy.
        message: String,
    },
}

/// Parses `args`, which start with the program name. `read` loads the configuration file, if any.
pub fn from_process(
    args: impl IntoIterator<Item = OsString>,
    env: impl IntoIterator<Item = (OsString, OsString)>,
    read: impl FnOnce(&Path) -> Result<String, Cause>,
) -> Invocation {
    let line: Vec<OsString> = args.into_iter().collect();
    let env: Vec<(OsString, OsString)> = env.into_iter().collect();

    let [program, command, rest @ ..] = line.as_slice() else {
        return config::from_process(line, env, read).into();
    };
    match command.to_str() {
        Some("probe") => parse_probe(config::program_name(program), rest),
        Some("restore") => parse_restore(rest),
        Some("backup") => parse_backup(rest),
        Some("check") => parse_check(rest),
        Some("salvage") => parse_salvage(rest),
        Some("repair") => parse_repair(rest, &env, read),
        Some("rollback") => parse_rollback(rest, &env),
        Some("doctor") => parse_doctor(rest, &env, read),
        Some("status") => parse_status(&texts(rest)),
        Some("cosmos") => parse_cosmos(&texts(rest)),
        _ => config::from_process(line, env, read).into(),
    }
}

impl From<Parsed> for Invocation {
    fn from(parsed: Parsed) -> Self {
        match parsed {
            Parsed::Serve(config, notices) => Self::Serve(config, notices),
            Parsed::Print(text) => Self::Print(text),
            Parsed::Refuse { exit_code, message } => Self::Refuse { exit_code, message },
        }
    }
}

fn parse_probe(program: &str, arguments: &[OsString]) -> Invocation {
    match arguments {
        [flag] if flag == "--help" || flag == "-h" => Invocation::Print(probe::HELP.to_owned()),
        [url] => Invocation::Probe(url.to_string_lossy().into_owned()),
        _ => Invocation::Refuse {
            exit_code: 1,
            message: format!("usage: {program} probe URL, e.g. http://127.0.0.1:2381/readyz"),
        },
    }
}

/// Converts arguments that are not paths. Invalid UTF-8 is later rejected as an invalid address.
fn texts(words: &[OsString]) -> Vec<String> {
    words.iter().map(|word| word.to_string_lossy().into_owned()).collect()
}

fn parse_restore(arguments: &[OsString]) -> Invocation {
    match Options::parse(arguments) {
        Ok(options) => Invocation::Restore(Box::new(options)),
        Err(Refused::Help) => Invocation::Print(restore::HELP.to_owned()),
        // The exit code of etcdutl.
        Err(Refused::Wrong(message)) => Invocation::Refuse { exit_code: 128, message },
    }
}

fn parse_repair(
    arguments: &[OsString],
    env: &[(OsString, OsString)],
    read: impl FnOnce(&Path) -> Result<String, Cause>,
) -> Invocation {
    let usage_error = |message| Invocation::Refuse { exit_code: 2, message };
    let (keep, rest) = match repair::arguments(arguments) {
        Ok(Some(found)) => found,
        Ok(None) => return Invocation::Print(repair::HELP.to_owned()),
        Err(message) => return usage_error(message),
    };
    let mut flags = Flags::default();
    match flags.read_arguments(&rest) {
        Ok(()) => {}
        Err(FlagError::Help) => return Invocation::Print(repair::HELP.to_owned()),
        Err(FlagError::Positional(why) | FlagError::Syntax(why)) => {
            return usage_error(format!("{why} (run 'meridian repair --help')"));
        }
    }
    match config::load(flags, env, read) {
        Ok((config, _)) => Invocation::Repair(Box::new(repair::Options { keep, config })),
        Err(error) => Invocation::Refuse { exit_code: 1, message: error.to_string() },
    }
}

fn parse_doctor(
    arguments: &[OsString],
    env: &[(OsString, OsString)],
    read: impl FnOnce(&Path) -> Result<String, Cause>,
) -> Invocation {
    match doctor::Arguments::parse(arguments, env, read) {
        Ok(Some(arguments)) => Invocation::Doctor(arguments),
        Ok(None) => Invocation::Print(doctor::HELP.to_owned()),
        Err(why) => {
            let message = format!("{why} (run 'meridian doctor --help')");
            Invocation::Refuse { exit_code: doctor::UNKNOWN, message }
        }
    }
}

fn parse_rollback(arguments: &[OsString], env: &[(OsString, OsString)]) -> Invocation {
    match rollback::Arguments::parse(arguments, env) {
        Ok(Some(arguments)) => Invocation::Rollback(Box::new(arguments)),
        Ok(None) => Invocation::Print(rollback::HELP.to_owned()),
        Err(why) => {
            let message = format!("{why} (run 'meridian rollback --help')");
            Invocation::Refuse { exit_code: 2, message }
        }
    }
}

fn parse_backup(arguments: &[OsString]) -> Invocation {
    match backup::Arguments::parse(arguments) {
        Ok(Some(arguments)) => Invocation::Backup(arguments),
        Ok(None) => Invocation::Print(backup::HELP.to_owned()),
        Err(message) => Invocation::Refuse { exit_code: 2, message },
    }
}

fn parse_check(arguments: &[OsString]) -> Invocation {
    match check::Arguments::parse(arguments) {
        Ok(Some(parsed)) => Invocation::Check(parsed),
        Ok(None) => Invocation::Print(check::HELP.to_owned()),
        Err(message) => Invocation::Refuse { exit_code: check::UNREADABLE, message },
    }
}

fn parse_salvage(arguments: &[OsString]) -> Invocation {
    match salvage::Arguments::parse(arguments) {
        Ok(Some(parsed)) => Invocation::Salvage(parsed),
        Ok(None) => Invocation::Print(salvage::HELP.to_owned()),
        Err(error) => Invocation::Refuse { exit_code: salvage::FAILED, message: error.to_string() },
    }
}

fn parse_status(arguments: &[String]) -> Invocation {
    match status::address(arguments) {
        Ok(Some(url)) => Invocation::Status(url),
        Ok(None) => Invocation::Print(status::HELP.to_owned()),
        Err(message) => Invocation::Refuse { exit_code: 2, message },
    }
}

fn parse_cosmos(arguments: &[String]) -> Invocation {
    match cosmos::Options::parse(arguments) {
        Ok(Some(options)) => Invocation::Cosmos(Box::new(options)),
        Ok(None) => Invocation::Print(cosmos::HELP.to_owned()),
        Err(message) => Invocation::Refuse { exit_code: 2, message },
    }
}

/// Calls [`from_process`] with the real arguments, environment and file system.
#[must_use]
pub fn this_process() -> Invocation {
    let read = |path: &Path| text::read(path).map_err(|error| error.cause);
    from_process(std::env::args_os(), std::env::vars_os(), read)
}
