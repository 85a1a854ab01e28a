//! HTTP access control: the Host allow-list against DNS rebinding (CVE-2018-5702), and CORS.

use std::collections::BTreeSet;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Request, Response, StatusCode, header};

use super::error;

/// The hosts and origins that are accepted. By default all are, as in etcd.
#[derive(Clone, Debug, Default)]
pub struct Access {
    hosts: Option<BTreeSet<String>>,
    origins: Option<BTreeSet<String>>,
    /// Serve `/debug/pprof/`.
    pub(super) profiles: bool,
}

impl Access {
    /// Takes `--host-whitelist` and `--cors`. An empty list, or one with `*`, allows all.
    #[must_use]
    pub fn new(hosts: &[String], origins: &[String]) -> Self {
        let list = |names: &[String]| {
            let any = names.iter().all(String::is_empty) || names.iter().any(|name| name == "*");
            (!any).then(|| names.iter().cloned().collect())
        };
        Self { hosts: list(hosts), origins: list(origins), profiles: false }
    }

    /// Enables or disables `/debug/pprof/`.
    #[must_use]
    pub fn with_profiles(self, profiles: bool) -> Self {
        Self { profiles, ..self }
    }

    /// Returns a 421 response if the Host is not allowed. TLS requests need no such check, because
    /// the certificate identifies the server.
    pub(super) fn refusal<B>(&self, request: &Request<B>) -> Option<Response<Bytes>> {
        let hosts = self.hosts.as_ref()?;
        let host = host_name(request);
        if hosts.contains(host) {
            return None;
        }
        tracing::warn!(host, "rejecting HTTP request to prevent DNS rebinding attacks");
        Some(error(StatusCode::MISDIRECTED_REQUEST, &misdirected(host)))
    }

    /// Adds CORS headers if the origin is allowed.
    pub(super) fn allow<B>(&self, request_origin: Option<HeaderValue>, response: &mut Response<B>) {
        let origin = match (&self.origins, request_origin) {
            (None, _) => HeaderValue::from_static("*"),
            (Some(origins), Some(origin))
                if origin.to_str().is_ok_and(|origin| origins.contains(origin)) =>
            {
                origin
            }
            (Some(_), _) => return,
        };
        let headers = response.headers_mut();
        for (name, value) in [
            ("access-control-allow-headers", "accept, content-type, authorization"),
            ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"),
        ] {
            headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
        }
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
}

/// Returns the host without its port. As in Go, a malformed value is returned whole.
fn host_name<B>(request: &Request<B>) -> &str {
    let header = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let host = request.uri().authority().map(http::uri::Authority::as_str).or(header);
    let host = host.unwrap_or_default();
    let Some((name, _)) = host.rsplit_once(':') else { return host };
    match name.strip_prefix('[').map(|name| name.strip_suffix(']')) {
        Some(Some(address)) => address,
        None if !name.contains(':') => name,
        _ => host,
    }
}

fn misdirected(host: &str) -> String {
    format!(
        "\netcd received your request, but the Host header was unrecognized.\n\n\
         To fix this, choose one of the following options:\n\
         - Enable TLS, then any HTTPS request will be allowed.\n\
         - Add the hostname you want to use to the whitelist in settings.\n  \
         - e.g. etcd --host-whitelist {host:?}\n\n\
         This requirement has been added to help prevent \"DNS Rebinding\" attacks \
         (CVE-2018-5702).\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(hosts: &[&str], origins: &[&str]) -> Access {
        let own = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        Access::new(&own(hosts), &own(origins))
    }

    fn request(host: &str) -> Request<()> {
        Request::builder().uri("/version").header("host", host).body(()).unwrap()
    }

    #[test]
    fn unknown_host_gets_the_etcd_response() {
        let access = access(&["localhost", "good.example", "::1"], &["*"]);
        for host in ["localhost", "good.example:99", "[::1]:33"] {
            assert!(access.refusal(&request(host)).is_none(), "{host}");
        }
        for host in ["GOOD.example", "127.0.0.1:1", "a:b:c", ""] {
            let refusal = access.refusal(&request(host)).expect(host);
            assert_eq!(refusal.status(), 421);
        }
        // The length is that of etcd 3.7.1.
        assert_eq!(access.refusal(&request("127.0.0.1:1")).unwrap().body().len(), 371);
    }

    #[test]
    fn empty_list_or_wildcard_allows_any_host() {
        for any in [&[][..], &[""], &["*"], &["a", "*"]] {
            assert!(access(any, any).refusal(&request("x")).is_none());
        }
    }

    #[test]
    fn cors_allows_only_listed_origins() {
        let allowed = |access: Access, origin: Option<&'static str>| {
            let mut response = Response::new(());
            access.allow(origin.map(HeaderValue::from_static), &mut response);
            let header = response.headers().get("access-control-allow-origin");
            header.map(|origin| origin.to_str().unwrap().to_owned())
        };
        let some = || access(&["*"], &["https://a.example:1"]);
        assert_eq!(allowed(some(), Some("https://a.example:1")).unwrap(), "https://a.example:1");
        assert_eq!(allowed(some(), Some("https://c.example:1")), None);
        assert_eq!(allowed(some(), None), None);
        assert_eq!(allowed(Access::default(), None).unwrap(), "*");
    }
}
