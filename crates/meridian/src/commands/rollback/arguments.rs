//! The command line of `meridian rollback`.

use std::ffi::OsString;

use backup::{Selection, Target};

use crate::commands::remote::{Flags, Given, Remote};
use crate::commands::selection;

/// The text of `meridian rollback --help`.
pub const HELP: &str = "Usage:

  meridian rollback --to TIME [flags]
  meridian rollback --revision N [flags]

Takes a running store back to an earlier state from its --archive. It first shows which keys would change, and
asks. Keys and leases go back; users, roles and members stay. The revision jumps forward and everything before
is compacted, so that clients list again. A second rollback undoes the first.

Flags:
  --to TIME                   the state that was current then, as in 2026-03-01T14:30:00Z
  --revision N                the state at this revision
  --timeline N                the archive's timeline, if several have that state
  --yes                       do not ask; required if standard input is not a terminal
  --dry-run                   only show what would change
  --endpoints URL,...         the members; the first that answers does the work (default 127.0.0.1:2379)
  --cacert FILE               the CAs of the servers (default: the system's)
  --cert FILE                 the client certificate
  --key FILE                  its private key
  --insecure-skip-tls-verify  accept any server certificate
  --insecure-transport        false selects TLS for an endpoint without a scheme, as the four flags above do
  --user NAME[:PASSWORD]      the user to authenticate as, who needs the root role
  --password PASSWORD         the user's password
  --auth-jwt-token TOKEN      a token to use instead
  --dial-timeout DURATION     the time limit to connect (default 2s)
  --command-timeout DURATION  the time limit for a member to begin, and to serve again afterwards (default 30s)

As in etcdctl, the flags from --endpoints on are also environment variables: --password is ETCDCTL_PASSWORD.

Exit code: 0 if the store was rolled back, or after --dry-run; 1 if not, or if that is not known; 2 for wrong usage.
";

const FLAGS: Flags =
    Flags { switches: &["yes", "dry-run"], values: &["to", "revision", "timeline"] };

/// The parsed arguments.
#[derive(Debug, PartialEq)]
pub struct Arguments {
    pub(super) remote: Remote,
    pub(super) selection: Selection,
    pub(super) consent: Consent,
}

/// Whether the operator wants the store changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consent {
    Given,
    ToBeAsked,
    PreviewOnly,
}

impl Arguments {
    /// Parses the arguments after `rollback`. Returns `None` for `--help`.
    ///
    /// # Errors
    /// A message about the wrong argument.
    pub fn parse(
        arguments: &[OsString],
        env: &[(OsString, OsString)],
    ) -> Result<Option<Self>, String> {
        let Some(given) = Given::read(arguments, env, FLAGS)? else { return Ok(None) };
        // What decides over the data never comes from a variable that was set for another purpose.
        let own = given.without_environment();
        if own.text("to").is_some() == own.text("revision").is_some() {
            return Err("give either --to TIME or --revision N".to_owned());
        }

        let mut selection = Selection { target: Target::Latest, timeline: None };
        for (flag, meaning) in [("to", "at"), ("revision", "revision"), ("timeline", "timeline")] {
            let Some(value) = own.text(flag) else { continue };
            if let Err(why) = selection::set(&mut selection, meaning, &value) {
                let why = why.split(", or omit").next().unwrap_or(why);
                return Err(format!("--{flag}={value}: {why}"));
            }
        }

        let consent = match (own.switch("dry-run", false)?, own.switch("yes", false)?) {
            (true, _) => Consent::PreviewOnly,
            (false, true) => Consent::Given,
            (false, false) => Consent::ToBeAsked,
        };
        Ok(Some(Self { remote: given.remote()?, selection, consent }))
    }
}
