//! Keeps web pages from calling the API through the operator's browser.
//!
//! On loopback the API asks for no credentials, and a browser that has a client certificate shows
//! it whichever page causes the request. So nothing that comes from a browser is served. Each check
//! covers what an older browser leaves of the one before.

use std::net::IpAddr;

use http::uri::Authority;
use http::{HeaderMap, Method, header};

use crate::error::{ApiError, Code};
use crate::transfer::is_upload;

/// A page can neither set nor remove these. `Sec-Fetch-Mode` is not among them, because the `fetch`
/// of Node.js sends it too.
const BROWSER_HEADERS: [&str; 3] = ["origin", "sec-fetch-site", "sec-fetch-dest"];

/// Whether the client has verified the name by which it reached this host.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    /// Any name that resolves to loopback leads here, also that of a web site (DNS rebinding).
    PlainTcp,
    /// TLS, or a way that no browser can take.
    Protected,
}

pub(crate) fn check(
    method: &Method,
    headers: &HeaderMap,
    transport: Transport,
) -> Result<(), ApiError> {
    if let Some(name) = BROWSER_HEADERS.iter().find(|name| headers.contains_key(**name)) {
        return Err(ApiError::forbidden(format!(
            "the header {name} shows that a browser has sent this request, and no web page may \
             call the admin API: use 'meridian account' or curl"
        )));
    }
    if transport == Transport::PlainTcp && !has_fixed_host(headers) {
        return Err(ApiError::forbidden(
            "this host name is refused to prevent DNS rebinding: use the IP address or localhost",
        ));
    }

    // Without a CORS preflight, which is never granted, a page can send only GET, HEAD and POST,
    // and cannot declare JSON.
    if matches!(*method, Method::POST | Method::PUT)
        && !is_json(headers)
        && !is_upload(method, headers)
    {
        let message = "send the header 'Content-Type: application/json', also without a body";
        return Err(ApiError::new(Code::WrongContentType, message));
    }
    Ok(())
}

/// True if no DNS record decides where the request's `Host` leads.
fn has_fixed_host(headers: &HeaderMap) -> bool {
    let authority = headers.get(header::HOST).map(|host| Authority::try_from(host.as_bytes()));
    let Some(Ok(authority)) = authority else { return false };
    let host = authority.host();
    host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || host.eq_ignore_ascii_case("localhost")
}

fn is_json(headers: &HeaderMap) -> bool {
    // A browser goes by the last of several types, so `application/json; a, text/plain` would need
    // no preflight.
    let mut values = headers.get_all(header::CONTENT_TYPE).iter();
    let (Some(value), None) = (values.next(), values.next()) else { return false };
    let value = value.to_str().unwrap_or_default();
    let media_type = value.split(';').next().unwrap_or_default();
    !value.contains(',') && media_type.trim().eq_ignore_ascii_case("application/json")
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};

    use super::*;

    fn refusal(name: &'static str, value: &'static str, transport: Transport) -> Option<Code> {
        let mut headers = HeaderMap::new();
        let usual = [("host", "127.0.0.1:2383"), ("content-type", "application/json")];
        for (name, value) in usual.into_iter().chain([(name, value)]) {
            headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
        }
        check(&Method::POST, &headers, transport).err().map(|error| error.code)
    }

    #[test]
    fn whatever_a_page_can_send_is_refused() {
        for (name, value, expected) in [
            ("host", "localhost:2383", None),
            ("host", "[::1]:2383", None),
            ("content-type", "Application/JSON; charset=utf-8", None),
            ("sec-fetch-mode", "cors", None),
            ("origin", "null", Some(Code::Forbidden)),
            ("sec-fetch-site", "same-origin", Some(Code::Forbidden)),
            ("host", "127.0.0.1.example.test:2383", Some(Code::Forbidden)),
            ("content-type", "text/plain; application/json", Some(Code::WrongContentType)),
            ("content-type", "application/json; a, text/plain", Some(Code::WrongContentType)),
        ] {
            assert_eq!(refusal(name, value, Transport::PlainTcp), expected, "{name}: {value}");
        }
        assert_eq!(refusal("host", "admin.example.test", Transport::Protected), None);
        assert_eq!(refusal("origin", "null", Transport::Protected), Some(Code::Forbidden));
    }
}
