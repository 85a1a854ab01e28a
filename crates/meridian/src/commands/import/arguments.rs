//! The command line of `meridian import`.

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueHint;
use config::Listen;
use importer::{CutOver, Settings};
use remote::Remote;
use security::ClientTls;

use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::progress::ProgressFlags;
use crate::commands::remote_flags::{RemoteFlags, duration, endpoint};

const DEFAULT_STOP_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// A running kube-apiserver renews its leases every ten seconds.
const DEFAULT_QUIET_FOR: Duration = Duration::from_secs(12);

const EXAMPLES: &str = "\
Examples:
  meridian import --from 10.0.0.1:2379 --to 10.0.0.1:2479
  meridian import --from 10.0.0.1:2379 --to 10.0.0.1:2479 --cut-over";

/// Copy a running etcd or kine, and take over from it
///
/// Fills an empty store or account with the keys, history, leases and users of the source, and then
/// copies new writes until you stop the command. The store serves no clients meanwhile. You may
/// kill the command at any time; the next run continues where it stopped. A second run takes over
/// from the first.
///
/// With --cut-over it catches up, fences etcd so that it refuses writes, and compares the two
/// stores. It then waits until no member of etcd answers any more, and lets the store serve. If
/// anything fails, the fence is lifted.
///
/// The flags of etcdctl, such as --cacert and --user, are for the source.
///
/// Exit code: 0 if the store serves, or if following was ended by a signal or by another run; 1 if
/// not; 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES, mut_arg("endpoints", |flag| flag.hide(true)))]
pub(crate) struct ImportFlags {
    /// Members of the etcd, or the kine, to import
    #[arg(long, value_name = "URL,...", required = true)]
    from: Vec<String>,

    /// Members of the empty store, or the account's address
    #[arg(long, value_name = "URL,...", required = true)]
    to: Vec<String>,

    /// Import only the keys with this prefix: one tenant of a shared etcd
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,

    /// Take over from the source
    #[arg(long)]
    cut_over: bool,

    /// A shell command that stops all members of the source, run during the cut-over
    #[arg(long, value_name = "COMMAND", requires = "cut_over")]
    stop_command: Option<String>,

    /// Assume that all members are gone once --stop-command succeeds
    #[arg(long, requires = "stop_command", hide_short_help = true)]
    trust_stop_command: bool,

    /// Give the cut-over up if the source still answers after this time [default: 5m]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    stop_timeout: Option<String>,

    /// For kine or a prefix: clients count as stopped after this long without a write [default:
    /// 12s]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    quiet_for: Option<String>,

    /// Finish an interrupted cut-over; you confirm the source stopped with no further write
    #[arg(long, requires = "cut_over", hide_short_help = true)]
    trust_fence: bool,

    /// Undo an interrupted cut-over, so that the source takes writes again, and follow the source
    #[arg(long, conflicts_with = "cut_over", hide_short_help = true)]
    undo_cut_over: bool,

    /// Only check both stores, and show what would be imported
    #[arg(long)]
    dry_run: bool,

    /// The CAs of the store [default: --cacert]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, hide_short_help = true)]
    to_cacert: Option<PathBuf>,

    /// The client certificate for the store [default: --cert]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, hide_short_help = true)]
    #[arg(requires = "to_key")]
    to_cert: Option<PathBuf>,

    /// Its private key [default: --key]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, hide_short_help = true)]
    #[arg(requires = "to_cert")]
    to_key: Option<PathBuf>,

    #[command(flatten)]
    progress: ProgressFlags,

    #[command(flatten)]
    remote: RemoteFlags,
}

/// What `meridian import` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(super) settings: Settings,
    pub(super) is_dry_run: bool,
    pub(super) dashboard: Vec<Listen>,
}

impl Subcommand for ImportFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        if self.remote.has_endpoints() {
            return Err("name the source with --from and the store with --to".into());
        }
        if self.prefix.as_deref() == Some("") {
            return Err("--prefix is empty: name the tenant's prefix, or leave the flag out".into());
        }
        if self.prefix.is_some() && self.stop_command.is_some() {
            return Err("--stop-command does not go with --prefix: the other tenants still need \
                        the etcd. Stop this tenant's clients before the cut-over"
                .into());
        }

        let from = self.remote.resolve(&self.from, sources)?;
        let to = self.target(&from)?;
        if to.endpoints.iter().any(|url| from.endpoints.contains(url)) {
            return Err("--from and --to name the same address".into());
        }

        let stop_timeout = duration("stop-timeout", self.stop_timeout.as_deref(), sources)?;
        let quiet_for = duration("quiet-for", self.quiet_for.as_deref(), sources)?;
        let cut_over = self.cut_over.then(|| CutOver {
            stop_command: self.stop_command,
            trusts_stop_command: self.trust_stop_command,
            trusts_fence: self.trust_fence,
            stop_timeout: stop_timeout.unwrap_or(DEFAULT_STOP_TIMEOUT),
            quiet_for: quiet_for.unwrap_or(DEFAULT_QUIET_FOR),
        });
        let dashboard = self.progress.resolve()?;
        let undoes_cut_over = self.undo_cut_over;
        let settings = Settings { from, to, prefix: self.prefix, cut_over, undoes_cut_over };
        Ok(Arguments { settings, is_dry_run: self.dry_run, dashboard })
    }
}

impl ImportFlags {
    /// The way to the store, which has no users before the import ends.
    fn target(&self, from: &Remote) -> Result<Remote, UsageError> {
        let identity = self.to_cert.clone().zip(self.to_key.clone());
        let tls = ClientTls {
            authorities: self.to_cacert.clone().or_else(|| from.tls.authorities.clone()),
            identity: identity.or_else(|| from.tls.identity.clone()),
            skip_verify: from.tls.skip_verify,
        };
        let scheme = if tls == ClientTls::default() { "http" } else { "https" };

        let addresses = self.to.iter().flat_map(|list| list.trim_end_matches(',').split(','));
        let endpoints = addresses.map(|text| endpoint(text, scheme)).collect::<Result<_, _>>();
        let endpoints = endpoints
            .map_err(|_| "--to: write HOST:PORT, http://HOST:PORT or https://HOST:PORT")?;
        Ok(Remote { endpoints, tls, login: None, ..*from })
    }
}
