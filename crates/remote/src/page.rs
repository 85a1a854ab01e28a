//! A health page or the metrics: the request for it, and what the response says.

use bytes::Bytes;
use http::{Request, Response, Version, header};

use super::failure::Failure;

/// The largest page, `/metrics`, has some hundred kB.
pub(super) const MAX_BYTES: usize = 16_000_000;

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
    /// Fails if the response says that no page is served under this host name. etcd says that
    /// only in its text, because a proxy may send the same status for other reasons.
    pub(super) fn of(response: &Response<Bytes>) -> Result<Self, Failure> {
        let status = response.status().as_u16();
        let body = String::from_utf8_lossy(response.body()).into_owned();
        if status == 421 && body.contains("--host-whitelist") {
            return Err(Failure::HostRefused);
        }
        Ok(Self { status, body })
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

/// The request for `path`. A member answers HTTP/1.0 on all its ports, and also while it starts.
pub(super) fn request(host: &str, path: &str) -> Result<Request<Bytes>, Failure> {
    Request::get(path)
        .version(Version::HTTP_10)
        .header(header::HOST, host)
        .header(header::CONNECTION, "close")
        .body(Bytes::new())
        .map_err(|error| Failure::transport(&error))
}
