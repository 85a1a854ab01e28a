//! The server's flags among those of a subcommand. They have Go's syntax and their own parser.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

use config::{Config, FlagError, Flags};

use super::contract::{Sources, UsageError};

/// The flags without a value that such subcommands have.
const SWITCHES: [&str; 5] = ["-h", "--help", "-wjson", "--dry-run", "--yes"];

/// Moves the server's flags behind `--`. `with_value` has the command's own that take a value.
pub(super) fn move_last(words: Vec<OsString>, with_value: &[&str]) -> Vec<OsString> {
    let mut own = Vec::new();
    let mut of_server = Vec::new();
    let mut words = words.into_iter();
    while let Some(word) = words.next() {
        let name = word.as_bytes().split(|byte| *byte == b'=').next().unwrap_or_default();
        let is_among = |flags: &[&str]| flags.iter().any(|flag| flag.as_bytes() == name);
        let has_value = name.len() < word.len();

        if is_among(with_value) || is_among(&["-w", "--write-out"]) {
            own.push(word);
            own.extend(if has_value { None } else { words.next() });
        } else if is_among(&SWITCHES) {
            own.push(word);
        } else {
            let value = if Flags::takes_next_word(&word) { words.next() } else { None };
            of_server.push(word);
            of_server.extend(value);
        }
    }
    [own, vec!["--".into()], of_server].concat()
}

/// The settings that a server with these flags would have.
pub(super) fn load(words: &[OsString], sources: &Sources<'_>) -> Result<Config, UsageError> {
    let mut flags = Flags::default();
    flags.read_arguments(words).map_err(|error| match error {
        FlagError::Help => UsageError::Help,
        FlagError::Positional(why) | FlagError::Syntax(why) => why.into(),
    })?;
    let loaded = config::load(flags, sources.env, sources.read);
    loaded.map(|(config, _)| config).map_err(UsageError::Settings)
}
