//! One HTTP request for a health page or the metrics. It uses HTTP/1.0, which a member answers on
//! all its ports and also while it starts, and whose body is never chunked.

use std::io::{self, ErrorKind};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::failure::{Failure, Port};

/// The largest page, `/metrics`, has some hundred kB.
const MAX_RESPONSE_BYTES: u64 = 16_000_000;
/// The first byte of a TLS alert.
const TLS_ALERT: u8 = 0x15;

/// The response to a `GET`.
#[derive(Debug)]
pub struct Page {
    /// The status code.
    pub status: u16,
    /// Bytes that are not UTF-8 are replaced.
    pub body: String,
}

/// A line `[-]NAME failed: REASON` of `/readyz` or `/livez`.
pub struct FailedCheck<'a> {
    /// The check.
    pub name: &'a str,
    /// Why it has failed.
    pub reason: &'a str,
}

impl Page {
    /// Fails if the response is not HTTP, or says that no page is served in this way.
    pub(super) fn parse(response: &[u8]) -> Result<Self, Failure> {
        match response.first() {
            None => return Err(Failure::Closed),
            Some(&TLS_ALERT) => return Err(Failure::NeedsTls),
            Some(_) => {}
        }

        let response = String::from_utf8_lossy(response);
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or((&response, ""));
        let status = head.strip_prefix("HTTP/").and_then(|rest| rest.split_whitespace().nth(1));
        match status.and_then(|status| status.parse().ok()) {
            None => Err(Failure::WrongPort(Port::Foreign)),
            Some(400) if body.contains("HTTP request to an HTTPS server") => Err(Failure::NeedsTls),
            Some(421) if body.contains("--host-whitelist") => Err(Failure::HostRefused),
            Some(status) => Ok(Self { status, body: body.to_owned() }),
        }
    }

    /// True for the status 200.
    pub const fn is_ok(&self) -> bool {
        self.status == 200
    }

    /// The checks that a page of `/readyz` or `/livez` reports as failed.
    pub fn failed_checks(&self) -> impl Iterator<Item = FailedCheck<'_>> {
        self.body.lines().filter_map(|line| {
            let (name, reason) = line.strip_prefix("[-]")?.split_once(" failed: ")?;
            Some(FailedCheck { name, reason })
        })
    }

    /// What the member is doing, if this page says that it is still starting.
    pub fn starting_step(&self) -> Option<&str> {
        self.failed_checks().find(|check| check.name == "started").map(|check| check.reason)
    }
}

/// Returns the whole response, which ends with the connection.
pub(super) async fn fetch(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    host: &str,
    path: &str,
) -> io::Result<Vec<u8>> {
    let request = format!("GET {path} HTTP/1.0\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    // In TLS 1.3 a server refuses the client certificate after the handshake, and may have closed
    // the connection by now. Its alert is still there to read, and says more than a failed write.
    let written = async {
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await
    };
    let written = written.await;

    let mut response = Vec::new();
    match stream.take(MAX_RESPONSE_BYTES + 1).read_to_end(&mut response).await {
        // Many servers close without TLS's close_notify.
        Err(error) if error.kind() == ErrorKind::UnexpectedEof && !response.is_empty() => {}
        read => drop(read?),
    }
    written?;

    // A page that was cut off would look like one that lacks some lines.
    if response.len() as u64 > MAX_RESPONSE_BYTES {
        return Err(ErrorKind::FileTooLarge.into());
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use tokio::io::{join, repeat, sink};

    use super::*;

    #[tokio::test]
    async fn a_response_is_whole_or_an_error() {
        let large = join(repeat(b'x').take(1_000_000), sink());
        assert_eq!(fetch(large, "host", "/metrics").await.unwrap().len(), 1_000_000);

        let endless = join(repeat(b'x'), sink());
        let error = fetch(endless, "host", "/metrics").await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::FileTooLarge);
    }
}
