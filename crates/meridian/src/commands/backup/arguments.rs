//! The command line of `meridian backup`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use backup::Selection;
use config::{ArchiveUrl, Listen, command_dashboard};

use crate::commands::selection;

/// The text of `meridian backup --help`.
pub const HELP: &str = include_str!("../../help/backup.txt");

/// A subcommand of `meridian backup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    List,
    Verify,
    Export { file: PathBuf, selection: Selection },
}

/// The parsed arguments of `meridian backup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arguments {
    pub(super) action: Action,
    pub(super) url: ArchiveUrl,
    pub(super) dashboard: Vec<Listen>,
    pub(super) encryption_config: Option<PathBuf>,
}

impl Arguments {
    /// Parses the arguments after `backup`. Returns `None` if they ask for help.
    ///
    /// # Errors
    /// The command line is invalid.
    pub fn parse(arguments: &[OsString]) -> Result<Option<Self>, String> {
        if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
            return Ok(None);
        }
        parse(arguments)
            .map(Some)
            .map_err(|error| format!("{error} (run 'meridian backup --help')"))
    }
}

fn parse(arguments: &[OsString]) -> Result<Arguments, String> {
    let mut words = Vec::new();
    let mut selection = Selection::default();
    let mut encryption_config = None;
    let mut dashboard = Vec::new();
    let mut rest = arguments.iter().map(OsString::as_os_str);
    while let Some(argument) = rest.next() {
        let Some(flag) = argument.as_bytes().strip_prefix(b"--") else {
            words.push(argument);
            continue;
        };
        let mut parts = flag.splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
        let name = &*parts.next().unwrap_or_default().to_string_lossy();
        let value = parts.next().or_else(|| rest.next());
        let value = value.ok_or_else(|| format!("flag needs an argument: --{name}"));
        match name {
            "encryption-config" => encryption_config = Some(value?.into()),
            "listen-dashboard-urls" => {
                dashboard = command_dashboard(&value?.to_string_lossy())
                    .map_err(|error| format!("--{name}: {error}"))?;
            }
            _ if selection::FLAGS.contains(&name) => {
                selection::set(&mut selection, name, &value?.to_string_lossy())
                    .map_err(|error| format!("--{name}: {error}"))?
            }
            _ => return Err(format!("unknown flag: --{name}")),
        }
    }
    let (action, url) = match words[..] {
        [action, url] if action == "list" => (Action::List, url),
        [action, url] if action == "verify" => (Action::Verify, url),
        [action, url, file] if action == "export" => {
            (Action::Export { file: file.into(), selection }, url)
        }
        _ => return Err("expected 'list URL', 'verify URL' or 'export URL FILE'".to_owned()),
    };
    if selection != Selection::default() && !matches!(action, Action::Export { .. }) {
        return Err("--at, --revision and --timeline apply only to export".to_owned());
    }
    let url = ArchiveUrl::parse(&url.to_string_lossy())?;
    Ok(Arguments { action, url, dashboard, encryption_config })
}
