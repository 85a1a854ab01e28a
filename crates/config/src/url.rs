//! URLs as etcd's flags allow them: a scheme and an address, nothing else.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use percent_encoding::percent_decode_str;

use crate::error::ConfigError;

/// One URL of a list such as `--listen-client-urls`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Url {
    text: String,
    scheme: Scheme,
    host: String,
    port: u16,
}

/// The four schemes etcd knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scheme {
    /// Plaintext over TCP.
    Http,
    /// TLS over TCP.
    Https,
    /// Plaintext over a unix socket.
    Unix,
    /// TLS over a unix socket.
    Unixs,
}

/// Where a listener binds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ListenAddress {
    /// An address and a port; port 0 takes any free one.
    Tcp(SocketAddr),
    /// The path of a unix socket.
    Unix(PathBuf),
}

impl Scheme {
    /// Returns true for the TLS schemes.
    #[must_use]
    pub fn is_secure(self) -> bool {
        matches!(self, Self::Https | Self::Unixs)
    }

    /// Returns true for the schemes of Unix sockets.
    #[must_use]
    pub fn is_unix(self) -> bool {
        matches!(self, Self::Unix | Self::Unixs)
    }
}

/// What an error may show of the text before `://`. Anything but a plain word may be a connection
/// string with a password in it.
pub(crate) fn shown_scheme(scheme: &str) -> &str {
    let is_word = scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
    if is_word { scheme } else { "..." }
}

impl Url {
    /// Parses one URL, with etcd's error messages.
    pub fn parse(input: &str) -> Result<Self, ConfigError> {
        let input = input.trim();
        let (prefix, rest) = input.split_once(':').unwrap_or(("", input));
        let prefix = prefix.to_ascii_lowercase();
        let text = format!("{prefix}:{rest}");
        let authority = rest.strip_prefix("//");
        let scheme = match prefix.as_str() {
            "http" => Scheme::Http,
            "https" => Scheme::Https,
            "unix" => Scheme::Unix,
            "unixs" => Scheme::Unixs,
            _ => {
                return Err(
                    format!("URL scheme must be http, https, unix, or unixs: {input}").into()
                );
            }
        };
        if scheme.is_unix() {
            // gRPC writes unix:/run/etcd.sock, and unix:etcd.sock for a path relative to this
            // directory.
            let path = authority.unwrap_or(rest);
            if path.is_empty() {
                return Err(format!("URL names no socket file: {input}").into());
            }
            let host = percent_decode_str(path).decode_utf8().map_or(path.into(), Cow::into_owned);
            return Ok(Self { text, scheme, host, port: 0 });
        }
        let authority = authority
            .ok_or_else(|| format!("URL address does not have the form \"host:port\": {input}"))?;
        let (host, port) = split_host_port(authority, input)?;
        Ok(Self { text, scheme, host, port })
    }

    /// The URL as text, as etcd gives it back in member lists.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The scheme.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// The host without its port; the whole path for a unix socket.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port; 0 for a unix socket.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The part after the scheme.
    #[must_use]
    pub fn authority(&self) -> &str {
        let rest = self.text.split_once(':').map_or("", |(_, rest)| rest);
        rest.strip_prefix("//").unwrap_or(rest)
    }

    /// Returns true unless the URL names a Unix socket.
    #[must_use]
    pub fn is_tcp(&self) -> bool {
        !self.scheme.is_unix()
    }

    /// Returns the address to bind. The host must be an IP address or `localhost`.
    pub fn listen_address(&self) -> Result<ListenAddress, ConfigError> {
        if self.scheme.is_unix() {
            return Ok(ListenAddress::Unix(PathBuf::from(&self.host)));
        }
        let ip = match self.host.as_str() {
            "localhost" => IpAddr::V4(Ipv4Addr::LOCALHOST),
            host => host
                .parse()
                .map_err(|_| format!("expected IP in URL for binding ({})", self.text))?,
        };
        Ok(ListenAddress::Tcp(SocketAddr::new(ip, self.port)))
    }

    /// Refuses an advertised URL that names no host.
    pub(crate) fn check_host(&self) -> Result<(), String> {
        if self.host.is_empty() && !self.scheme.is_unix() {
            return Err(format!("unexpected empty host ({})", self.text));
        }
        Ok(())
    }
}

impl std::fmt::Display for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// The address of a URL. As in etcd a user, a query and a fragment have no effect.
fn split_host_port(rest: &str, input: &str) -> Result<(String, u16), String> {
    let shape = || format!("URL address does not have the form \"host:port\": {input}");
    let rest = rest.split(['?', '#']).next().unwrap_or_default();
    if let Some((address, _)) = rest.split_once('/') {
        // The address is checked first, as in etcd, so that both name the same error.
        split_host_port(address, input)?;
        return Err(format!("URL must not contain a path: {input}"));
    }
    let rest = rest.rsplit_once('@').map_or(rest, |(_, address)| address);
    let is_odd = |letter: &char| letter.is_ascii_control() || " \\^`{|}".contains(*letter);
    if let Some(letter) = rest.chars().find(is_odd) {
        return Err(format!("invalid character {letter:?} in host name: {input}"));
    }
    let (host, port) = rest.rsplit_once(':').ok_or_else(shape)?;
    let host = match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']').ok_or_else(shape)?,
        None if host.contains(':') => return Err(shape()),
        None => host,
    };
    if port.is_empty() {
        return Ok((host.to_owned(), 0));
    }
    let port = port.parse().map_err(|_| format!("invalid port {port:?} in URL: {input}"))?;
    Ok((host.to_owned(), port))
}

/// A comma-separated list: sorted, each once, as etcd keeps it.
pub(crate) fn parse_list(text: &str) -> Result<Vec<Url>, String> {
    let mut urls = text.split(',').map(Url::parse).collect::<Result<Vec<_>, _>>()?;
    urls.sort();
    urls.dedup();
    Ok(urls)
}

/// The parameters of a journal's or an archive's URL, with their `?`. Those URLs hold no secret.
#[must_use]
pub fn query_of(url: &str) -> String {
    url.find('?').map(|at| url[at..].to_owned()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{ListenAddress, parse_list};

    #[test]
    fn lists_are_sorted_and_deduplicated() {
        let urls = parse_list("http://b:2, http://a:1,http://b:2,unix://sock:0").unwrap();
        let texts: Vec<_> = urls.iter().map(|u| u.as_str()).collect();
        assert_eq!(texts, ["http://a:1", "http://b:2", "unix://sock:0"]);
    }

    #[test]
    fn invalid_urls_give_the_etcd_errors() {
        for (text, error) in [
            ("ftp://1", "URL scheme must be http, https, unix, or unixs: ftp://1"),
            ("unix-abstract:a", "URL scheme must be http, https, unix, or unixs: unix-abstract:a"),
            ("unix://", "URL names no socket file: unix://"),
            ("http:/h:1", "URL address does not have the form \"host:port\": http:/h:1"),
            ("127.0.0.1:1", "URL scheme must be http, https, unix, or unixs: 127.0.0.1:1"),
            ("http://h", "URL address does not have the form \"host:port\": http://h"),
            ("http://h:1/x", "URL must not contain a path: http://h:1/x"),
            ("http://h:70000", "invalid port \"70000\" in URL: http://h:70000"),
            ("http://a b:1", "invalid character ' ' in host name: http://a b:1"),
        ] {
            assert_eq!(parse_list(text), Err(error.to_owned()));
        }
    }

    #[test]
    fn only_addresses_and_localhost_can_be_bound() {
        let bind = |text: &str| parse_list(text).unwrap()[0].listen_address();
        let tcp = |text: &str| Ok(ListenAddress::Tcp(text.parse().unwrap()));
        assert_eq!(bind("http://localhost:2379"), tcp("127.0.0.1:2379"));
        assert_eq!(bind("http://[::1]:2379"), tcp("[::1]:2379"));
        assert_eq!(bind("http://0.0.0.0:0"), tcp("0.0.0.0:0"));
        assert_eq!(bind("http://user:secret@127.0.0.1:1?a=/b#c"), tcp("127.0.0.1:1"));
        for (text, path) in [
            ("unix:///run/a.sock", "/run/a.sock"),
            ("unix:/run/a.sock", "/run/a.sock"),
            ("unixs:/run/a%20b.sock", "/run/a b.sock"),
            ("unix://a.sock:0", "a.sock:0"),
            ("unix:a.sock", "a.sock"),
        ] {
            assert_eq!(bind(text), Ok(ListenAddress::Unix(path.into())), "{text}");
            assert_eq!(parse_list(text).unwrap()[0].as_str(), text);
        }
        let refused = bind("http://example.org:1").unwrap_err();
        assert_eq!(refused.to_string(), "expected IP in URL for binding (http://example.org:1)");
    }
}
