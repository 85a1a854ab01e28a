//! `meridian version`.

use serde::Serialize;

use super::contract::{Job, Sources, Subcommand, UsageError};
use super::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian version
  meridian version -w json | jq -r .version";

/// Print the version of this program
///
/// The text is that of --version, in the layout of etcd. It names the version of etcd that clients
/// see, that of Meridian, and the commit that it is built from.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct VersionFlags {}

/// The JSON of the command.
#[derive(Serialize)]
struct Document {
    /// The version of Meridian.
    version: &'static str,
    /// The commit that it is built from, if that is known.
    commit: Option<&'static str>,
    /// The version of etcd that clients see.
    etcd_version: &'static str,
    /// The operating system and the architecture, as Go names them.
    platform: String,
}

impl Subcommand for VersionFlags {
    type Job = Self;

    fn resolve(self, _: &Sources<'_>) -> Result<Self, UsageError> {
        Ok(self)
    }
}

impl Job for VersionFlags {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let json = Document {
            version: env!("CARGO_PKG_VERSION"),
            commit: config::commit(),
            etcd_version: config::ETCD_VERSION,
            platform: config::platform(),
        };
        console.result(&config::version(), &json);
        0
    }
}
