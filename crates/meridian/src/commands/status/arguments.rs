//! The command line of `meridian status`.

use admin::AdminClient;
use diagnosis::Scope;
use remote::Remote;

use crate::commands::admin_flags::AdminFlags;
use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::remote_flags::RemoteFlags;

const PLAIN_DEFAULT: &str = "http://127.0.0.1:2379";

const EXAMPLES: &str = "\
Examples:
  meridian status
  meridian status https://10.0.0.1:2379 --cacert ca.crt --cluster
  meridian status --admin http://127.0.0.1:2383
  meridian status -w json | jq -r .verdict";

/// Show the state of a cluster at a glance
///
/// Prints a verdict on the cluster's health, and the problems behind it. It also shows the members,
/// and the store's size, journal, backup and encryption keys. Changes nothing. With authentication
/// enabled it needs the root role. Without that role, or at a metrics URL, it shows only what
/// /readyz and /metrics report. With --admin it shows a service instead: its hosts, and the number
/// of accounts in each state.
///
/// Exit code: 0 if every member that was asked is ready, 1 if one is not or is unreachable, 2 for
/// wrong usage. For an exit code that follows the verdict, use `meridian doctor`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES, mut_arg("admin", AdminFlags::describe_as_choice))]
pub(crate) struct StatusFlags {
    /// Members to ask, as with --endpoints
    #[arg(value_name = "URL")]
    addresses: Vec<String>,

    /// Also examine the other members
    ///
    /// They are reached at their advertised client URLs. The variable is ETCDCTL_CLUSTER.
    #[arg(long, value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cluster: Option<String>,

    #[command(flatten)]
    admin: AdminFlags,

    #[command(flatten)]
    remote: RemoteFlags,
}

/// What `meridian status` is asked to do.
#[derive(Debug)]
pub(crate) enum Arguments {
    Members(Box<Members>),
    Service(Box<AdminClient>),
}

/// The members to ask.
#[derive(Debug)]
pub(crate) struct Members {
    pub(super) scope: Scope,
    /// The default address without TLS, if nothing but a variable has selected TLS for it. The
    /// variable may be meant for another cluster.
    pub(super) plain_default: Option<Scope>,
}

impl Subcommand for StatusFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        if !self.admin.is_given() {
            return Ok(Arguments::Members(Box::new(self.members(sources)?)));
        }
        let names_members = !self.addresses.is_empty() || self.remote != RemoteFlags::default();
        if names_members || self.cluster.is_some() {
            return Err("flags that name members have no effect with --admin: remove them".into());
        }
        Ok(Arguments::Service(Box::new(self.admin.resolve(sources)?)))
    }
}

impl StatusFlags {
    fn members(mut self, sources: &Sources<'_>) -> Result<Members, UsageError> {
        let proxy_path = match self.addresses.as_mut_slice() {
            [address] => take_path(address),
            _ => None,
        };
        let remote = self.remote.resolve_leniently(&self.addresses, sources)?;
        if proxy_path.is_some() && remote.endpoints.len() > 1 {
            return Err("a URL with a path must be the only endpoint".into());
        }
        let whole_cluster = match sources.switch("cluster", self.cluster.as_deref()) {
            // Like the other variables, one that cannot be used has no effect.
            Err(_) if self.cluster.is_none() => false,
            switch => switch? == Some(true),
        };

        let is_default = self.addresses.is_empty()
            && self.remote == RemoteFlags::default()
            && sources.text("endpoints", None).is_none();
        let mut plain_default = None;
        if is_default && remote.endpoints.iter().all(|url| url.scheme().is_secure()) {
            let plain = self.remote.resolve_leniently(&[PLAIN_DEFAULT.to_owned()], sources)?;
            // A password that was meant to travel with TLS must not be sent without.
            let remote = Remote { login: None, ..plain };
            plain_default = Some(Scope { remote, whole_cluster, proxy_path: None });
        }
        Ok(Members { scope: Scope { remote, whole_cluster, proxy_path }, plain_default })
    }
}

/// Cuts the path off an HTTP URL, and returns it unless it is empty.
fn take_path(address: &mut String) -> Option<String> {
    let rest = address.strip_prefix("http://").or(address.strip_prefix("https://"))?;
    // A comma begins another endpoint. An @ ends credentials, which are refused unseen.
    if rest.contains([',', '@']) {
        return None;
    }
    let start = address.len() - rest.len() + rest.find('/')?;
    let path = address.split_off(start).trim_end_matches('/').to_owned();
    (!path.is_empty()).then_some(path)
}
