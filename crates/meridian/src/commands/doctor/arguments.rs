//! The command line and environment of `meridian doctor`. Errors never repeat a possible password.

use std::ffi::OsString;
use std::path::Path;

use config::{Config, FlagError, Flags};
use text::Cause;

use crate::commands::remote::{self, Given, Remote};

/// The text of `meridian doctor --help`.
pub const HELP: &str = include_str!("../../help/doctor.txt");

const FLAGS: remote::Flags = remote::Flags { switches: &["cluster"], values: &["write-out"] };

/// The parsed arguments.
#[derive(Debug, PartialEq)]
pub struct Arguments {
    pub(super) target: Target,
    pub(super) json: bool,
}

#[derive(Debug, PartialEq)]
pub(super) enum Target {
    /// With `--cluster`, the other members are examined too.
    Remote { remote: Box<Remote>, cluster: bool },
    /// A member's settings, or the reason why they are invalid.
    Local(Box<Result<Config, String>>),
}

impl Arguments {
    /// Parses the arguments after `doctor`. Returns `None` for `--help`. `read` loads the server's
    /// configuration file.
    ///
    /// # Errors
    /// A message about the wrong argument.
    pub fn parse(
        arguments: &[OsString],
        env: &[(OsString, OsString)],
        read: impl FnOnce(&Path) -> Result<String, Cause>,
    ) -> Result<Option<Self>, String> {
        let mut parts = arguments.splitn(2, |word| word == "--local");
        let Some(given) =
            Given::read(parts.next().unwrap_or_default(), env, FLAGS).map_err(hint)?
        else {
            return Ok(None);
        };
        let json = match given.text("write-out").as_deref() {
            None | Some("simple" | "table") => false,
            Some("json") => true,
            Some(other) => return Err(format!("--write-out={other}: expected simple or json")),
        };
        let Some(server_flags) = parts.next() else {
            let remote = Box::new(given.remote()?);
            let target = Target::Remote { remote, cluster: given.switch("cluster", false)? };
            return Ok(Some(Self { target, json }));
        };
        if let Some(name) = given.names().find(|name| *name != "write-out") {
            return Err(format!("--{name} has no effect with --local: remove one of them"));
        }
        let mut flags = Flags::default();
        match flags.read_arguments(server_flags) {
            Ok(()) => {}
            Err(FlagError::Help) => return Ok(None),
            Err(FlagError::Positional(_)) => {
                return Err("--local takes flags such as --journal=URL".into());
            }
            Err(FlagError::Syntax(why)) => {
                return Err(format!("{why}; only server flags follow --local"));
            }
        }
        let config = config::load(flags, env, read).map(|(config, _)| config).map_err(String::from);
        Ok(Some(Self { target: Target::Local(Box::new(config)), json }))
    }
}

fn hint(why: String) -> String {
    if why.starts_with("unknown flag") {
        format!("{why}; server flags follow --local")
    } else {
        why
    }
}
