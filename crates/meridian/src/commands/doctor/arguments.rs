//! The command line and environment of `meridian doctor`. Errors never repeat a possible password.

use std::ffi::OsString;
use std::path::Path;

use config::{Config, FlagError, Flags};
use text::Cause;

use crate::commands::remote::{self, Given, Remote};

/// The text of `meridian doctor --help`.
pub const HELP: &str = "Usage:

  meridian doctor [flags]
  meridian doctor [-w json] --local SERVER_FLAGS

Examines members, their database, certificates, clocks, disks and clients, and prints each problem with its
urgency and a remedy. Changes nothing. With authentication enabled it needs the root role.

Flags:
  --endpoints URL,...         the members to examine (default 127.0.0.1:2379)
  --cluster                   also examine the other members, at their advertised client URLs
  --cacert FILE               the CAs of the servers (default: the system's)
  --cert FILE                 the client certificate
  --key FILE                  its private key
  --insecure-skip-tls-verify  accept any server certificate
  --insecure-transport        false selects TLS for an endpoint without a scheme, as the four flags above do
  --user NAME[:PASSWORD]      the user to authenticate as
  --password PASSWORD         the user's password
  --auth-jwt-token TOKEN      a token to use instead
  --dial-timeout DURATION     the time limit to connect (default 2s)
  --command-timeout DURATION  the time limit for each member's response (default 30s)
  -w, --write-out FORMAT      simple or json
  --local                     contact no member: examine the database and files that the following server
                              flags and the server's environment variables name

As in etcdctl, each flag but --local is also an environment variable: --password is ETCDCTL_PASSWORD.

Exit code: 0 for no findings or only notices, 1 for a warning, 2 for a critical finding, 3 for wrong usage or
if no member allowed the examination.
";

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
