//! What a subcommand provides: its flags, which resolve to a job without any effect, and that job.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::Path;

use config::ConfigError;
use text::Cause;

use super::output::{Console, Format};

/// The flags of one subcommand. Its doc comments are its help: the first paragraph for `-h`, all of
/// them for `--help` and the man page.
///
/// The rules of etcdctl apply to every flag without being declared: the last of a repeated flag
/// wins, a value may begin with `-`, and a `bool` may be written `--flag=false`. `-w` is added too.
pub(crate) trait Subcommand: clap::Args {
    /// The exit code for a wrong command line.
    const USAGE_EXIT_CODE: u8 = 2;

    type Job: Job + 'static;

    /// Rewrites the words after the command's name where they have a form that clap cannot read.
    fn respell(words: Vec<OsString>) -> Vec<OsString> {
        words
    }

    /// Checks the flags against each other and completes them from `sources`. Changes nothing.
    fn resolve(self, sources: &Sources<'_>) -> Result<Self::Job, UsageError>;
}

/// The work that a valid command line asks for.
pub trait Job: fmt::Debug {
    /// Does the work, prints its result or its error, and returns the exit code.
    fn run(&self, console: &mut Console<'_>) -> u8;
}

/// The reason why a command line is refused. It never repeats what may be a password.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UsageError {
    /// A flag is wrong, missing, or contradicts another.
    Flags(String),
    /// The server's settings are invalid, which ends a command with 1 as it ends the server.
    Settings(ConfigError),
    /// The help is wanted after all: `--help` is among the server's flags, for example.
    Help,
}

impl From<String> for UsageError {
    fn from(message: String) -> Self {
        Self::Flags(message)
    }
}

impl From<&str> for UsageError {
    fn from(message: &str) -> Self {
        Self::Flags(message.to_owned())
    }
}

/// What a subcommand may draw on besides its flags.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'a> {
    /// The name under which the program was started, which is often `etcd`.
    pub(crate) program: &'a str,
    pub(crate) env: &'a [(OsString, OsString)],
    /// Loads the server's configuration file.
    pub(crate) read: &'a dyn Fn(&Path) -> Result<String, Cause>,
    /// Asks the operator for a password, if there is a terminal.
    pub(crate) ask_password: fn() -> Option<String>,
    /// Makes the definition of the whole program, given its name.
    pub(crate) definition: fn(&str, Purpose) -> clap::Command,
}

/// What the definition of the whole program is made for. It is never used to parse a line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The server's flags are described once.
    Help,
    /// The server's flags are also in each subcommand that takes them.
    Completion,
}

impl Sources<'_> {
    /// The value of one of etcdctl's flags: the `given` one, or else that of its variable, which
    /// for `dial-timeout` is `ETCDCTL_DIAL_TIMEOUT`. An empty value is none, so `--user=` turns
    /// the variable off.
    pub(crate) fn value(&self, flag: &str, given: Option<&OsStr>) -> Option<OsString> {
        let variable = format!("ETCDCTL_{}", flag.to_ascii_uppercase().replace('-', "_"));
        let in_env = self.env.iter().find(|(name, _)| *name == *variable);
        let value = given.or(in_env.map(|(_, value)| value.as_os_str()))?;
        (!value.is_empty()).then(|| value.to_owned())
    }

    /// Like [`Self::value`], for text.
    pub(crate) fn text(&self, flag: &str, given: Option<&str>) -> Option<String> {
        let value = self.value(flag, given.map(OsStr::new))?;
        Some(value.to_string_lossy().into_owned())
    }

    /// The format of `-w`, or else of its variable.
    pub(crate) fn format(&self, given: Option<&str>) -> Format {
        Format::named(self.text("write-out", given).as_deref())
    }

    /// Like [`Self::value`], for true or false.
    pub(crate) fn switch(
        &self,
        flag: &str,
        given: Option<&str>,
    ) -> Result<Option<bool>, UsageError> {
        let Some(text) = self.text(flag, given) else { return Ok(None) };
        let is_on = parse_switch(&text).map_err(|why| format!("--{flag}: {why}"))?;
        Ok(Some(is_on))
    }
}

/// Reads the value of `--flag=VALUE` for a flag that needs none. An empty value is refused, because
/// `--dry-run=$UNSET` must not do the real thing.
pub(crate) fn parse_switch(text: &str) -> Result<bool, &'static str> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "1" => Ok(true),
        "false" | "f" | "0" => Ok(false),
        _ => Err("expected true or false"),
    }
}
