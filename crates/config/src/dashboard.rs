//! The rules for `--listen-dashboard-urls`: the dashboard is never easier to reach than the API.

use super::Listen;
use super::flags::Flags;
use super::url::{ListenAddress, Scheme, Url};
use crate::error::ConfigError;

/// Returns a server's dashboard URLs. If clients use TLS, a plaintext one needs a plaintext client
/// URL that is reachable from the same places.
pub(super) fn urls(flags: &Flags) -> Result<Vec<Url>, String> {
    let urls = flags.urls("listen-dashboard-urls");
    let clients = flags.urls("listen-client-urls");
    let is_plain = |url: &&Url| !url.scheme().is_secure();
    let uses_tls = clients.iter().any(|url| url.scheme().is_secure());
    for url in urls.iter().filter(is_plain) {
        if uses_tls && !clients.iter().filter(is_plain).any(|client| covers(client, url)) {
            return Err(format!(
                "--listen-dashboard-urls {url} would show the data without the TLS that clients \
                 need at this address: use https://"
            ));
        }
    }
    Ok(urls)
}

fn covers(client: &Url, dashboard: &Url) -> bool {
    match (client.listen_address(), dashboard.listen_address()) {
        (Ok(ListenAddress::Tcp(client)), Ok(ListenAddress::Tcp(dashboard))) => {
            client.ip().is_unspecified() || client.ip() == dashboard.ip()
        }
        _ => !dashboard.is_tcp(),
    }
}

/// Parses the flag of a subcommand, which has no certificate and no users.
pub fn command_dashboard(list: &str) -> Result<Vec<Listen>, ConfigError> {
    let parse = |text| {
        let url = Url::parse(text)?;
        let address = url.listen_address()?;
        let is_local = matches!(address, ListenAddress::Tcp(tcp) if tcp.ip().is_loopback());
        if !is_local || url.scheme() != Scheme::Http || url.port() == 0 {
            return Err("a subcommand has no TLS or users: use a URL like http://127.0.0.1:2382, \
                        and an SSH tunnel from another machine"
                .into());
        }
        Ok(Listen { url, address })
    };
    list.split(',').map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plaintext_is_allowed_only_where_clients_have_it() {
        let mixed = "https://10.0.0.1:1,http://127.0.0.1:1";
        for (clients, dashboard, allowed) in [
            ("http://127.0.0.1:1", "http://127.0.0.1:2", true),
            ("https://127.0.0.1:1", "https://127.0.0.1:2", true),
            ("https://127.0.0.1:1", "http://127.0.0.1:2", false),
            ("https://127.0.0.1:1", "unix://socket", false),
            (mixed, "http://localhost:2", true),
            (mixed, "http://0.0.0.0:2", false),
        ] {
            let mut flags = Flags::default();
            flags.set_os("listen-client-urls", clients.as_ref()).unwrap();
            flags.set_os("listen-dashboard-urls", dashboard.as_ref()).unwrap();
            assert_eq!(urls(&flags).is_ok(), allowed, "{clients} {dashboard}");
        }
    }

    #[test]
    fn a_subcommand_listens_on_loopback_only() {
        assert_eq!(command_dashboard("http://localhost:1,http://[::1]:1").unwrap().len(), 2);
        for url in ["http://0.0.0.0:1", "https://127.0.0.1:1", "unix://socket", "2382"] {
            assert!(command_dashboard(url).is_err(), "{url}");
        }
    }
}
