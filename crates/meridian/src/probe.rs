//! `meridian probe URL`: fetches a health endpoint, for images that contain only this binary. For
//! https it reads etcdctl's `ETCDCTL_CACERT`, `ETCDCTL_CERT` and `ETCDCTL_KEY`.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use security::client_config_from_env;

pub(crate) const HELP: &str = include_str!("help/probe.txt");

const TIMEOUT: Duration = Duration::from_secs(5);
/// Limit on the response size. The largest page, `/metrics`, has some hundred kB.
const MAX_RESPONSE_BYTES: u64 = 16_000_000;

/// Fetches `url` and returns the response body.
///
/// # Errors
/// If the request fails or the status is not 200.
pub fn probe(url: &str) -> Result<String, String> {
    let (is_secure, rest) = match (url.strip_prefix("http://"), url.strip_prefix("https://")) {
        (Some(rest), _) => (false, rest),
        (_, Some(rest)) => (true, rest),
        _ => return Err(format!("{url}: only http:// and https:// can be probed")),
    };
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let path = if path.is_empty() { "/readyz" } else { path };
    let response = if is_secure {
        connect_tls(host).and_then(|stream| fetch(stream, host, path).map_err(describe_tls_error))
    } else {
        connect(host)
            .and_then(|stream| fetch(stream, host, path))
            .map_err(|error| error.to_string())
    };
    let response = response.map_err(|error| format!("{url}: {error}"))?;
    let status = response.lines().next().unwrap_or_default().to_owned();
    let body = response.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    match status.split(' ').nth(1) {
        Some("200") => Ok(body.to_owned()),
        _ => Err(format!("{url}: {status}: {body}")),
    }
}

/// Formats a TLS error, with a hint if the server seems to use plaintext.
fn describe_tls_error(error: io::Error) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    let is_not_tls = matches!(inner, Some(rustls::Error::InvalidMessage(_)));
    if is_not_tls || error.kind() == io::ErrorKind::UnexpectedEof {
        return format!("{error}; does it speak http?");
    }
    error.to_string()
}

fn fetch(mut stream: impl Read + Write, host: &str, path: &str) -> io::Result<String> {
    // With HTTP/1.0 the body is not chunked and ends with the connection.
    let request = format!("GET {path} HTTP/1.0\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut response = Vec::new();
    match stream.take(MAX_RESPONSE_BYTES + 1).read_to_end(&mut response) {
        // Tolerate a missing TLS close_notify.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof && !response.is_empty() => {}
        read => drop(read?),
    }

    // A page that was cut off would look like one that lacks some lines.
    if response.len() as u64 > MAX_RESPONSE_BYTES {
        let limit = basics::human_size(MAX_RESPONSE_BYTES);
        return Err(io::Error::other(format!("the response exceeds {limit}; is this a member?")));
    }
    Ok(String::from_utf8_lossy(&response).into_owned())
}

fn connect_tls(host: &str) -> Result<StreamOwned<ClientConnection, TcpStream>, String> {
    let config = client_config_from_env().map_err(|error| error.to_string())?;
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    let bare = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name);
    let name = ServerName::try_from(bare.to_owned()).map_err(|error| error.to_string())?;
    let client = ClientConnection::new(config, name).map_err(|error| error.to_string())?;
    Ok(StreamOwned::new(client, connect(host).map_err(|error| error.to_string())?))
}

fn connect(host: &str) -> io::Result<TcpStream> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "no such host");
    for address in host.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, TIMEOUT) {
            Ok(stream) => {
                stream.set_read_timeout(Some(TIMEOUT))?;
                stream.set_write_timeout(Some(TIMEOUT))?;
                return Ok(stream);
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection that takes any request and answers with the given bytes.
    struct Answer<R>(R);

    impl<R: Read> Read for Answer<R> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(buffer)
        }
    }

    impl<R> Write for Answer<R> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_response_is_whole_or_an_error() {
        let large = Answer(io::repeat(b'x').take(1_000_000));
        assert_eq!(fetch(large, "host", "/metrics").unwrap().len(), 1_000_000);

        let endless = Answer(io::repeat(b'x'));
        let error = fetch(endless, "host", "/metrics").unwrap_err();
        assert_eq!(error.to_string(), "the response exceeds 16 MB; is this a member?");
    }
}
