//! Says what is wrong with a command line. clap's own messages repeat values and unknown arguments,
//! any of which may be a password.

use std::error::Error as _;
use std::ffi::OsStr;

use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

use super::definition::{self, Entry};
use crate::commands::contract::Purpose;

/// Commands that etcd's users will try here.
const OF_ETCDCTL: [&str; 13] = [
    "alarm",
    "auth",
    "compaction",
    "defrag",
    "del",
    "endpoint",
    "get",
    "lease",
    "member",
    "put",
    "role",
    "user",
    "watch",
];

/// Describes `error` by the names of flags alone.
pub(super) fn describe(error: &Error, entry: &Entry) -> String {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let argument = context(ContextKind::InvalidArg);
    let flag = name_of(&argument);

    match error.kind() {
        ErrorKind::UnknownArgument if flag.starts_with('-') => {
            let is_of_server =
                config::flag_help().any(|it| flag.strip_prefix("--") == Some(it.name));
            match suggestion(error, ContextKind::SuggestedArg) {
                _ if is_of_server && entry.takes_server_flags => {
                    format!("unknown flag {flag}; the server's flags follow --local")
                }
                Some(similar) => format!("unknown flag {flag}; did you mean {similar}?"),
                None => format!("unknown flag {flag}"),
            }
        }
        ErrorKind::UnknownArgument | ErrorKind::TooManyValues => "unexpected argument".to_owned(),
        ErrorKind::InvalidValue if context(ContextKind::InvalidValue).is_empty() => {
            format!("{flag} needs a value")
        }
        ErrorKind::InvalidValue => {
            format!("{flag}: expected one of {}", context(ContextKind::ValidValue))
        }
        ErrorKind::ValueValidation => match error.source() {
            Some(why) => format!("{flag}: {why}"),
            None => format!("{flag}: invalid value"),
        },
        ErrorKind::ArgumentConflict => {
            format!("give only one of {flag} and {}", name_of(&context(ContextKind::PriorArg)))
        }
        ErrorKind::MissingRequiredArgument => {
            format!("missing {}", argument.replace(['<', '>'], ""))
        }
        ErrorKind::InvalidSubcommand
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            match suggestion(error, ContextKind::SuggestedSubcommand) {
                Some(similar) => format!("unknown command; did you mean '{similar}'?"),
                None => {
                    let command = entry.command("");
                    let actions: Vec<_> =
                        command.get_subcommands().map(|it| it.get_name()).collect();
                    format!("expected a command: {}", actions.join(", "))
                }
            }
        }
        kind => kind.to_string(),
    }
}

/// Takes the name out of `--user <NAME>` or `<SHELL>`, as clap shows an argument.
fn name_of(argument: &str) -> &str {
    argument.split([' ', '=', '[', ']', '<', '>']).find(|part| !part.is_empty()).unwrap_or_default()
}

fn suggestion(error: &Error, kind: ContextKind) -> Option<&str> {
    match error.get(kind)? {
        ContextValue::String(only) => Some(only),
        // clap sorts them by similarity, the best one last.
        ContextValue::Strings(all) => all.last().map(String::as_str),
        _ => None,
    }
}

/// The message for `word` at `position` in the line, where a subcommand's name would be. `None`
/// leaves the line to the server's parser.
pub(super) fn unknown_command(word: &OsStr, position: usize, program: &str) -> Option<String> {
    if word == "gateway" || word == "grpc-proxy" {
        return None;
    }
    // After flags the word is not repeated: it may be the password in `--user root PASSWORD`.
    if position > 0 {
        return Some(format!(
            "unknown command; did you mean '{}'?",
            nearest_command(word, program)?
        ));
    }
    // The message begins as that of etcd.
    Some(format!("{word:?} is not a valid flag or command{}", advice(word, program)))
}

/// The message for `meridian help WORD`.
pub(super) fn unknown_topic(word: &OsStr, program: &str) -> String {
    format!("{word:?} is not a command{}", advice(word, program))
}

fn advice(word: &OsStr, program: &str) -> String {
    let hint = match word.to_str().unwrap_or_default() {
        name if OF_ETCDCTL.contains(&name) => format!("; use 'etcdctl {name}'"),
        "snapshot" => format!("; use 'etcdctl snapshot save' or '{program} restore'"),
        "serve" | "server" | "start" | "run" => "; the server runs without a command".to_owned(),
        _ => nearest_command(word, program)
            .map_or_else(String::new, |name| format!("; did you mean '{name}'?")),
    };
    format!("{hint} (run '{program} -h' for the commands)")
}

fn nearest_command(word: &OsStr, program: &str) -> Option<String> {
    let error = definition::root(program, Purpose::Help)
        .no_binary_name(true)
        .try_get_matches_from([word])
        .err()?;
    suggestion(&error, ContextKind::SuggestedSubcommand).map(str::to_owned)
}

/// Hides the passwords in a message. The server's errors are those of etcd, which
/// repeat the value of a flag.
pub(super) fn without_passwords(message: &str) -> String {
    message.split(' ').map(without_password).collect::<Vec<_>>().join(" ")
}

fn without_password(word: &str) -> String {
    let mut word = word.to_owned();

    // A password may contain any character, so everything up to the last `@` is hidden.
    if let Some((scheme, rest)) = word.split_once("://")
        && let Some((login, host)) = rest.rsplit_once('@')
        && let Some((user, _)) = login.split_once(':')
    {
        word = format!("{scheme}://{user}:***@{host}");
    }
    // These are from the connection strings of PostgreSQL and Azure, which need not be URLs.
    for key in ["password=", "AccountKey="] {
        if let Some((before, _)) = word.split_once(key) {
            word = format!("{before}{key}***");
        }
    }
    word
}
