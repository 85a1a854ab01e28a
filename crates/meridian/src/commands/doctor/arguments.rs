//! The command line and environment of `meridian doctor`. Errors never repeat a possible password.

use std::ffi::OsString;

use account::Name;
use admin::AdminClient;
use config::{Config, FlagError, Flags};
use diagnosis::Scope;

use crate::commands::admin_flags::AdminFlags;
use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::remote_flags::RemoteFlags;

/// Exit code: wrong usage, or nothing could be examined. The codes are those of Nagios plugins.
pub(super) const UNKNOWN: u8 = 3;

const EXAMPLES: &str = "\
Examples:
  meridian doctor 10.0.0.1:2379 --cluster
  meridian doctor --admin http://127.0.0.1:2383 --account shop
  meridian doctor -w json --local --config-file etcd.yaml";

/// Find problems in a cluster, and say how to fix them
///
/// Examines members, their database, certificates, clocks, disks and clients, and prints each
/// problem with its urgency and a remedy. Changes nothing. With authentication enabled it needs the
/// root role. With --admin it examines a service instead: its hosts and their accounts.
///
/// Exit code: 0 for no findings or only notices, 1 for a warning, 2 for a critical finding, 3 for
/// wrong usage or if no member allowed the examination.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES, mut_arg("admin", AdminFlags::describe_as_choice))]
pub(crate) struct DoctorFlags {
    /// Members to examine, as with --endpoints
    #[arg(value_name = "URL")]
    addresses: Vec<String>,

    /// Also examine the other members
    ///
    /// They are reached at their advertised client URLs. The variable is ETCDCTL_CLUSTER.
    #[arg(long, value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cluster: Option<String>,

    /// Examine the server flags that follow instead
    ///
    /// Contacts no member. It examines the database and the files that a server would use with
    /// these flags and the current environment variables.
    #[arg(long, value_name = "FLAGS", num_args = 0..)]
    local: Option<Vec<OsString>>,

    /// Examine only this account of a service
    #[arg(long, value_name = "NAME")]
    account: Option<String>,

    #[command(flatten)]
    admin: AdminFlags,

    #[command(flatten)]
    remote: RemoteFlags,
}

/// What `meridian doctor` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(super) target: Target,
}

#[derive(Debug)]
pub(super) enum Target {
    Remote(Box<Scope>),
    /// A member's settings, or the reason why they are invalid.
    Local(Box<Result<Config, String>>),
    Service {
        admin: Box<AdminClient>,
        account: Option<Name>,
    },
}

impl Subcommand for DoctorFlags {
    const USAGE_EXIT_CODE: u8 = UNKNOWN;

    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let names_members = !self.addresses.is_empty()
            || self.remote != RemoteFlags::default()
            || self.cluster.is_some();
        if self.admin.is_given() || self.account.is_some() {
            if names_members || self.local.is_some() {
                return Err("--admin and --account examine a service, so --local and the flags \
                            that name members have no effect: remove them"
                    .into());
            }
            let account = self.account.map(Name::try_from).transpose();
            let account = account.map_err(|why| format!("--account: {why}"))?;
            let admin = Box::new(self.admin.resolve(sources)?);
            return Ok(Arguments { target: Target::Service { admin, account } });
        }

        let Some(server_flags) = self.local else {
            let remote = self.remote.resolve(&self.addresses, sources)?;
            let cluster = sources.switch("cluster", self.cluster.as_deref())?;
            let scope = Scope { remote, whole_cluster: cluster == Some(true), proxy_path: None };
            return Ok(Arguments { target: Target::Remote(Box::new(scope)) });
        };

        if names_members {
            return Err("flags that name members have no effect with --local: remove them".into());
        }
        let mut flags = Flags::default();
        match flags.read_arguments(&server_flags) {
            Ok(()) => {}
            Err(FlagError::Help) => return Err(UsageError::Help),
            Err(FlagError::Positional(_)) => {
                return Err("--local takes flags such as --journal=URL".into());
            }
            Err(FlagError::Syntax(why)) => {
                return Err(format!("{why}; only server flags follow --local").into());
            }
        }

        let loaded = config::load(flags, sources.env, sources.read);
        let config = loaded.map(|(config, _)| config).map_err(String::from);
        Ok(Arguments { target: Target::Local(Box::new(config)) })
    }
}
