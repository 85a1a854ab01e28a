//! The command line of `meridian dashboard`.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use admin::AdminClient;
use remote::Remote;

use super::browser::Browser;
use crate::commands::admin_flags::AdminFlags;
use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::remote_flags::RemoteFlags;

const EXAMPLES: &str = "\
Examples:
  meridian dashboard
  meridian dashboard 10.0.0.1:2379 --cacert ca.crt --cert me.crt --key me.key
  meridian dashboard --admin http://127.0.0.1:2383";

/// Open the dashboard of a cluster in a browser
///
/// Connects to a member as etcdctl does, and serves its page on this machine's loopback address
/// until you press Ctrl-C. The member needs no flag for that. If it stops answering, the page moves
/// to another of the endpoints. With --admin the page is that of a service, with its hosts and
/// accounts.
///
/// The printed address contains a secret. Anyone on this machine who knows it can read everything
/// that your credentials allow.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES, mut_arg("admin", AdminFlags::describe_as_choice))]
pub(crate) struct DashboardFlags {
    /// Members to ask, as with --endpoints
    #[arg(value_name = "URL")]
    addresses: Vec<String>,

    /// The port on 127.0.0.1 [default: a free one]
    ///
    /// On a machine with other users, prefer the default. Another user could listen on a fixed port
    /// between two runs, and leave a script in your browser that reads the next run's secret.
    #[arg(long, conflicts_with = "listen")]
    port: Option<u16>,

    /// Another loopback address with its port, such as 127.0.0.2:2382
    #[arg(long, value_name = "ADDRESS", hide_short_help = true)]
    listen: Option<String>,

    /// Only print the address
    ///
    /// Otherwise a browser is opened if the command runs in a terminal: the one that the variable
    /// BROWSER names, or else the desktop's.
    #[arg(long)]
    no_browser: bool,

    #[command(flatten)]
    admin: AdminFlags,

    #[command(flatten)]
    remote: RemoteFlags,
}

/// What `meridian dashboard` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(super) source: Source,
    /// Always on loopback.
    pub(super) listen: SocketAddr,
    pub(super) browser: Option<Browser>,
}

/// What the page shows.
#[derive(Debug)]
pub(super) enum Source {
    Members(Arc<Remote>),
    Service(Arc<AdminClient>),
}

impl Subcommand for DashboardFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let listen = match &self.listen {
            Some(text) => loopback_address(text)?,
            None => (Ipv4Addr::LOCALHOST, self.port.unwrap_or(0)).into(),
        };
        let browser = if self.no_browser { None } else { Browser::find(sources.env) };

        let source = if !self.admin.is_given() {
            Source::Members(Arc::new(self.remote.resolve(&self.addresses, sources)?))
        } else if self.addresses.is_empty() && self.remote == RemoteFlags::default() {
            Source::Service(Arc::new(self.admin.resolve(sources)?))
        } else {
            return Err("flags that name members have no effect with --admin: remove them".into());
        };
        Ok(Arguments { source, listen, browser })
    }
}

fn loopback_address(text: &str) -> Result<SocketAddr, UsageError> {
    let text = text.strip_prefix("http://").unwrap_or(text);
    let address: SocketAddr = text
        .replacen("localhost:", "127.0.0.1:", 1)
        .parse()
        .map_err(|_| "--listen: expected a loopback address and a port, such as 127.0.0.1:2382")?;

    if !address.ip().is_loopback() {
        return Err(
            "--listen: the page has no TLS, so it is served only on loopback. To reach it \
                    from another machine, leave out --listen, and there forward the printed port \
                    with `ssh -L PORT:127.0.0.1:PORT HOST`"
                .into(),
        );
    }
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_accepted() {
        for text in ["127.0.0.2:1", "[::1]:0", "localhost:1", "http://127.0.0.1:1"] {
            assert!(loopback_address(text).is_ok(), "{text}");
        }
        for text in ["0.0.0.0:1", "[::]:1", "192.0.2.1:1", "other.test:1", ":1", "127.0.0.1"] {
            assert!(loopback_address(text).is_err(), "{text}");
        }
    }
}
