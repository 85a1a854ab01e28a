//! The command line: selects the subcommand and parses its arguments.

use std::ffi::OsString;
use std::path::Path;

use text::Cause;

use crate::config::{self, Config, FlagError, Flags, Notice};
use crate::ctl::restore::{self, Options, Refused};
use crate::ctl::{backup, check, cosmos, doctor, repair, rollback, salvage, status};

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
    let mut args = args.into_iter();
    let program = args.next().unwrap_or_default();
    let program = Path::new(&program).file_name().and_then(|name| name.to_str());
    let program = program.unwrap_or("meridian");
    let args: Vec<OsString> = args.collect();
    let env: Vec<(OsString, OsString)> = env.into_iter().collect();
    let refuse = |message| Invocation::Refuse { exit_code: 1, message };
    if let Some(command @ ("gateway" | "grpc-proxy")) =
        args.first().and_then(|first| first.to_str())
    {
        return refuse(format!(
            "'{program} {command}' is not part of Meridian: point clients at the server itself, or \
             run etcd's own '{command}' in front of it"
        ));
    }
    match args.as_slice() {
        [command, flag] if command == "probe" && (flag == "--help" || flag == "-h") => {
            return Invocation::Print(crate::probe::HELP.to_owned());
        }
        [command, url] if command == "probe" => {
            return Invocation::Probe(url.to_string_lossy().into_owned());
        }
        [command, ..] if command == "probe" => {
            return refuse(format!(
                "usage: {program} probe URL, e.g. http://127.0.0.1:2381/readyz"
            ));
        }
        [command, rest @ ..] if command == "restore" => return parse_restore(rest),
        [command, rest @ ..] if command == "backup" => return parse_backup(rest),
        [command, rest @ ..] if command == "check" => return parse_check(rest),
        [command, rest @ ..] if command == "salvage" => return parse_salvage(rest),
        [command, rest @ ..] if command == "repair" => return parse_repair(rest, &env, read),
        [command, rest @ ..] if command == "rollback" => return parse_rollback(rest, &env),
        [command, rest @ ..] if command == "doctor" => return parse_doctor(rest, &env, read),
        [command, rest @ ..] if command == "status" => return parse_status(&texts(rest)),
        [command, rest @ ..] if command == "cosmos" => return parse_cosmos(&texts(rest)),
        _ => {}
    }
    let mut flags = Flags::default();
    match flags.read_arguments(&args) {
        Ok(()) => {}
        Err(FlagError::Help) => return Invocation::Print(config::help(program)),
        Err(FlagError::Positional(why)) => return refuse(why),
        Err(FlagError::Syntax(why)) => {
            let message = format!("{why} (run '{program} --help' for all flags)");
            return Invocation::Refuse { exit_code: 2, message };
        }
    }
    if flags.switch("version") {
        return Invocation::Print(config::version());
    }
    match config::load(flags, &env, read) {
        Ok((config, notices)) => Invocation::Serve(Box::new(config), notices),
        Err(why) => refuse(why),
    }
}

/// Converts arguments that are not paths. Invalid UTF-8 is later rejected as an invalid address.
fn texts(words: &[OsString]) -> Vec<String> {
    words.iter().map(|word| word.to_string_lossy().into_owned()).collect()
}

fn parse_restore(arguments: &[OsString]) -> Invocation {
    match Options::parse(arguments) {
        Ok(options) => Invocation::Restore(Box::new(options)),
        Err(Refused::Help) => Invocation::Print(restore::help().to_owned()),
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
        Err(message) => Invocation::Refuse { exit_code: 1, message },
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
