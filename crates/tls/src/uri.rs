//! URIs among the alternative names, such as SPIFFE's. A certificate with a malformed one is
//! malformed, and constraints of a CA are compared with the host.

use std::net::Ipv6Addr;

use crate::domain::is_domain;

/// Returns true if an ASCII URI is well-formed and its host, if any, is a valid domain.
pub(crate) fn is_valid(uri: &str) -> bool {
    authority(uri).is_some_and(|host| is_domain(&host))
}

/// The name of the host, in lower case, without its port; `None` if there is no host, or it is an
/// address.
pub(crate) fn host(uri: &str) -> Option<String> {
    let host = authority(uri)?.to_ascii_lowercase();
    let name = match host.split_once(':') {
        Some(_) if host.ends_with(']') => &host,
        Some((name, port)) if !port.contains(':') => name,
        Some(_) => return None,
        None => &host,
    };
    let is_address = name.starts_with('[') || name.parse::<std::net::IpAddr>().is_ok();
    (!name.is_empty() && !is_address && is_domain(name)).then(|| name.to_owned())
}

/// Host and port; empty where there is none, `None` if the URI is malformed.
fn authority(uri: &str) -> Option<String> {
    let (uri, fragment) = uri.split_once('#').unwrap_or((uri, ""));
    if uri.bytes().any(|byte| byte.is_ascii_control()) || !is_escaped(fragment) {
        return None;
    }
    let (scheme, rest) = scheme(uri)?;
    let rest = rest.split('?').next().unwrap_or_default();
    if !rest.starts_with('/') {
        let segment = rest.split('/').next().unwrap_or_default();
        let is_plain = !segment.contains(':') && is_escaped(rest);
        return (!scheme.is_empty() || is_plain).then(String::new);
    }

    let may_have_host = !scheme.is_empty() || !rest.starts_with("///");
    let suffix = match rest.strip_prefix("//") {
        Some(suffix) if may_have_host => suffix,
        _ => return is_escaped(rest).then(String::new),
    };

    let (authority, path) = suffix.split_at(suffix.find('/').unwrap_or(suffix.len()));
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    let is_user = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:~!$&'()*+,;=%@".contains(&byte);
    let well_formed = is_escaped(path) && is_escaped(user) && user.bytes().all(is_user);
    let is_web = ["http", "https"].iter().any(|web| scheme.eq_ignore_ascii_case(web));
    well_formed.then(|| host_and_port(host, is_web)).flatten()
}

fn scheme(uri: &str) -> Option<(&str, &str)> {
    let is_scheme = |text: &str| {
        text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
    };
    match uri.split_once(':') {
        Some(("", _)) => None,
        Some((scheme, rest)) if is_scheme(scheme) => Some((scheme, rest)),
        _ => Some(("", uri)),
    }
}

/// Returns true if two hexadecimal digits follow each `%`.
fn is_escaped(text: &str) -> bool {
    let is_code = |part: &str| {
        part.as_bytes().get(..2).is_some_and(|code| code.iter().all(u8::is_ascii_hexdigit))
    };
    text.split('%').skip(1).all(is_code)
}

fn host_and_port(host: &str, is_web: bool) -> Option<String> {
    let is_port = |text: &str| match text.strip_prefix(':') {
        Some(digits) => digits.bytes().all(|byte| byte.is_ascii_digit()),
        None => text.is_empty(),
    };
    let is_letter =
        |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~!$&'()*+,;=:[]<>\"%".contains(&byte);
    if !host.bytes().all(is_letter) {
        return None;
    }
    if let Some(literal) = host.strip_prefix('[') {
        let (address, port) = literal.rsplit_once(']')?;
        let (address, zone) = address.split_once("%25").unwrap_or((address, "-"));
        let is_zone = !zone.is_empty() && !zone.contains('%');
        let well_formed = is_port(port) && is_zone && address.parse::<Ipv6Addr>().is_ok();
        return well_formed.then(|| host.replace("%25", "%"));
    }
    let colon = if is_web { host.find(':') } else { host.rfind(':') };
    let port = colon.map_or("", |at| &host[at..]);
    // The only ASCII character that may be escaped is `%`, and non-ASCII hosts are invalid.
    let well_formed =
        !host.contains('[') && is_port(port) && !host.replace("%25", "").contains('%');
    well_formed.then(|| host.replace("%25", "%"))
}

#[cfg(test)]
mod tests {
    use super::{host, is_valid};

    #[test]
    fn uris_parse_as_in_go() {
        for (uri, valid, name) in [
            ("spiffe://example.org/ns/default", true, Some("example.org")),
            ("https://User:pw@Example.org:8443/a?b#c", true, Some("example.org")),
            ("urn:uuid:1234", true, None),
            ("mailto:a@b", true, None),
            ("", true, None),
            ("relative/path", true, None),
            ("///path", true, None),
            ("https://[fd00::1]:1/", true, None),
            ("https://10.0.0.1/", true, None),
            ("postgres://a:1,b:2/", true, None),
            ("https://a:1,b:2/", false, None),
            (":no-scheme", false, None),
            ("1a:b/c", false, None),
            ("https://a b/", false, None),
            ("https://a.b./", false, None),
            ("https://a/%zz", false, None),
            ("https://a/#%z", false, None),
            ("https://a:port/", false, None),
            ("https://%41/", false, None),
            ("https://[10.0.0.1]/", false, None),
            ("https://a[::1]/", false, None),
            ("https://<u>@a/", false, None),
            ("https://a/\u{7f}", false, None),
        ] {
            assert_eq!(is_valid(uri), valid, "{uri}");
            assert_eq!(host(uri).as_deref(), name, "{uri}");
        }
    }
}
