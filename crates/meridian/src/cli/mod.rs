//! The command line: selects the subcommand and parses its arguments.
//!
//! A line without a subcommand belongs to the server. Its flags have Go's syntax and etcd's errors,
//! so `config` parses them and not clap.

mod definition;
mod help;
mod host;
mod mistake;
mod password;
#[cfg(test)]
mod tests;
mod words;

use std::ffi::OsString;
use std::path::Path;

use config::{Config, HostSettings, Notice, Parsed};
use text::Cause;

use self::definition::Entry;
pub use self::help::Help;
use self::help::Length;
use crate::commands::contract::{Job, Sources, UsageError};
use crate::commands::output::Format;

/// The exit code of etcd for a word that is no flag.
const UNKNOWN_COMMAND: u8 = 1;

/// The action that the command line asks for. `main` executes it.
#[derive(Debug)]
pub enum Invocation {
    /// Log the notices and run a member.
    Serve(Box<Config>, Vec<Notice>),
    /// Log the notices and run a host.
    Host(Box<HostSettings>, Vec<Notice>),
    /// Run a subcommand.
    Run(Box<dyn Job>, Format),
    /// Print to standard output and exit with 0.
    Help(Help),
    /// The same, for text that does not depend on the terminal.
    Print(String),
    /// Print to standard error and exit.
    Refuse {
        /// That of the subcommand for wrong usage. For the server it is 2 for a command line that
        /// cannot be read, else 1, as in etcd.
        exit_code: u8,
        /// The cause and the remedy.
        message: String,
        /// The format that the line seems to ask for.
        format: Format,
    },
}

impl Invocation {
    fn refuse(exit_code: u8, message: &str, format: Format) -> Self {
        Self::Refuse { exit_code, message: mistake::without_passwords(message), format }
    }
}

/// Like [`from_process`], with the real arguments, environment, file system and terminal.
#[must_use]
pub fn this_process() -> Invocation {
    let read = |path: &Path| text::read(path).map_err(|error| error.cause);
    interpret(std::env::args_os(), std::env::vars_os(), read, password::ask)
}

/// Parses `args`, which start with the program name. `read` loads the configuration file, if any.
pub fn from_process(
    args: impl IntoIterator<Item = OsString>,
    env: impl IntoIterator<Item = (OsString, OsString)>,
    read: impl Fn(&Path) -> Result<String, Cause>,
) -> Invocation {
    interpret(args, env, read, || None)
}

fn interpret(
    args: impl IntoIterator<Item = OsString>,
    env: impl IntoIterator<Item = (OsString, OsString)>,
    read: impl Fn(&Path) -> Result<String, Cause>,
    ask_password: fn() -> Option<String>,
) -> Invocation {
    let mut args = args.into_iter();
    let path = args.next().unwrap_or_default();
    let line: Vec<OsString> = args.collect();
    let env: Vec<(OsString, OsString)> = env.into_iter().collect();
    let sources = &Sources {
        program: config::program_name(&path),
        env: &env,
        read: &read,
        ask_password,
        definition: definition::root,
    };

    // etcdctl's flags may stand before the command. That takes no line from the server, which
    // refuses every word that is neither a flag nor a value.
    let Some(position) = words::first_argument(&line, &definition::leading_flags()) else {
        return serve(&line, sources);
    };
    let mut rest = line.clone();
    let name = rest.remove(position);

    if name == "help" {
        return explain(&line[position + 1..], sources);
    }
    if name == host::NAME && position == 0 && !host::has_action(&rest, sources.program) {
        return serve_host(&rest, sources);
    }
    match definition::find(&name) {
        Some(entry) => parse(entry, rest, sources),
        None => match mistake::unknown_command(&name, position, sources.program) {
            Some(message) => Invocation::refuse(UNKNOWN_COMMAND, &message, Format::Text),
            None => serve(&line, sources),
        },
    }
}

fn serve(line: &[OsString], sources: &Sources<'_>) -> Invocation {
    let args = std::iter::once(sources.program.into()).chain(line.iter().cloned());
    match config::from_process(args, sources.env.to_vec(), sources.read) {
        Parsed::Serve(config, notices) => Invocation::Serve(config, notices),
        Parsed::Help => Invocation::Help(help::of_server(line, sources.program)),
        Parsed::Print(text) => Invocation::Print(text),
        Parsed::Refuse { exit_code, message } => {
            Invocation::refuse(exit_code, &message, Format::Text)
        }
    }
}

/// `meridian host [FLAGS]`.
fn serve_host(line: &[OsString], sources: &Sources<'_>) -> Invocation {
    match config::host_from_process(sources.program, line, sources.env) {
        Parsed::Serve(settings, notices) => Invocation::Host(settings, notices),
        Parsed::Help => {
            let length = Length::asked_in(line).unwrap_or(Length::Long);
            Invocation::Help(host::help(length, sources.program))
        }
        Parsed::Print(text) => Invocation::Print(text),
        Parsed::Refuse { exit_code, message } => {
            Invocation::refuse(exit_code, &message, Format::Text)
        }
    }
}

/// `meridian help [COMMAND]`.
fn explain(line: &[OsString], sources: &Sources<'_>) -> Invocation {
    let program = sources.program;
    let is_topic = |word: &&OsString| !words::is_flag(word) && *word != "help";
    let Some(name) = line.first().filter(is_topic) else {
        return Invocation::Help(help::overview(program).into());
    };

    if name == host::NAME && line.len() == 1 {
        return Invocation::Help(host::help(Length::Long, program));
    }
    match definition::find(name) {
        Some(entry) => Invocation::Help(help::of_command(entry, &line[1..], Length::Long, program)),
        None => {
            let message = mistake::unknown_topic(name, program);
            Invocation::refuse(UNKNOWN_COMMAND, &message, Format::Text)
        }
    }
}

/// Parses the words of a subcommand, without its name.
fn parse(entry: &Entry, mut line: Vec<OsString>, sources: &Sources<'_>) -> Invocation {
    let program = sources.program;
    let command = entry.command(program);
    if command.has_subcommands() {
        words::move_action_first(&mut line, &command);
        if line.first().is_some_and(|action| action == "help") {
            return Invocation::Help(help::of_command(entry, &line[1..], Length::Long, program));
        }
    }

    let asked_length = Length::asked_in(&line);
    let help = || {
        let length = asked_length.unwrap_or(Length::Long);
        Invocation::Help(help::of_command(entry, &line, length, program))
    };
    // `-w` is looked for in the words, because it may stand where clap has not read it.
    let refuse = |why: String| {
        let format = sources.format(words::write_out(&line));
        let message = format!("{why} (run '{program} {} --help')", entry.name);
        Invocation::refuse(entry.usage_exit_code, &message, format)
    };

    let matches = match entry.parse(line.clone(), program) {
        Ok(matches) if matches.get_flag("help") => return help(),
        Ok(matches) => matches,
        // Who asks for help need not get the rest of the line right.
        Err(_) if asked_length.is_some() => return help(),
        Err(error) => return refuse(mistake::describe(&error, entry)),
    };

    let write_out = matches.get_one::<String>("write_out").map(String::as_str);
    let format = sources.format(write_out);
    match (entry.resolve)(&matches, sources) {
        Ok(job) => Invocation::Run(job, format),
        Err(UsageError::Flags(why)) => refuse(why),
        Err(UsageError::Settings(why)) => Invocation::refuse(1, &why.to_string(), format),
        Err(UsageError::Help) => help(),
    }
}
