//! Subject alternative names, and host name verification by Go's rules: the common name is ignored,
//! and an IP address matches only IP SANs.

use std::fmt;
use std::net::IpAddr;

use crate::der::{self, Der, context};
use crate::uri;

/// The subject's alternative names.
#[derive(Clone, Debug, Default)]
pub struct AlternativeNames<'a> {
    /// The extension as it is encoded; `None` where there is none.
    pub(crate) encoded: Option<&'a [u8]>,
    pub(crate) dns: Vec<&'a str>,
    pub(crate) emails: Vec<&'a str>,
    pub(crate) uris: Vec<&'a str>,
    /// Four bytes each, or sixteen.
    pub(crate) addresses: Vec<&'a [u8]>,
}

impl<'a> AlternativeNames<'a> {
    pub(crate) fn parse(value: Der<'a>) -> Result<Self, &'static str> {
        const MALFORMED: &str = "malformed subject alternative name";
        let mut all = Self { encoded: Some(value.0), ..Self::default() };
        let mut list = { value }.read(der::SEQUENCE).ok_or(MALFORMED)?;
        while !list.is_empty() {
            let name = list.element().ok_or(MALFORMED)?;
            let text = || std::str::from_utf8(name.value).ok().filter(|text| text.is_ascii());
            match name.tag {
                EMAIL => all.emails.push(text().ok_or(MALFORMED)?),
                DNS => all.dns.push(text().ok_or(MALFORMED)?),
                URI => {
                    let text = text().filter(|text| uri::is_valid(text)).ok_or(MALFORMED)?;
                    all.uris.push(text);
                }
                ADDRESS if matches!(name.value.len(), 4 | 16) => all.addresses.push(name.value),
                ADDRESS => return Err(MALFORMED),
                _ => {}
            }
        }
        Ok(all)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The number of names of supported types.
    pub(crate) fn len(&self) -> usize {
        self.dns.len() + self.emails.len() + self.uris.len() + self.addresses.len()
    }

    /// The DNS names.
    #[must_use]
    pub fn dns(&self) -> &[&'a str] {
        &self.dns
    }

    /// Returns true if there is neither a DNS name nor an IP address.
    #[must_use]
    pub fn has_no_host(&self) -> bool {
        self.dns.is_empty() && self.addresses.is_empty()
    }

    /// Matches a DNS name or an IP address, which may be in brackets.
    #[must_use]
    pub fn are_valid_for(&self, host: &str) -> bool {
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        if let Ok(wanted) = bare.parse::<IpAddr>() {
            return self.addresses().any(|address| address == wanted.to_canonical());
        }
        let host = host.to_ascii_lowercase();
        let host_is_valid = is_host(host.strip_suffix('.').unwrap_or(&host));
        self.dns.iter().any(|pattern| {
            if host_is_valid && is_pattern(pattern) {
                matches(pattern, &host)
            } else {
                !matches!(*pattern, "" | ".") && pattern.eq_ignore_ascii_case(&host)
            }
        })
    }

    /// The IP addresses, with IPv4-mapped ones converted to IPv4.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter_map(|bytes| address(bytes))
    }
}

pub(crate) const EMAIL: u8 = context(1);
pub(crate) const DNS: u8 = context(2);
pub(crate) const URI: u8 = context(6);
pub(crate) const ADDRESS: u8 = context(7);

impl fmt::Display for AlternativeNames<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.dns.iter().map(|name| name.escape_debug().to_string());
        let all: Vec<_> = names.chain(self.addresses().map(|ip| ip.to_string())).collect();
        if all.is_empty() { f.write_str("no names") } else { f.write_str(&all.join(", ")) }
    }
}

/// From four bytes or sixteen.
pub(crate) fn address(bytes: &[u8]) -> Option<IpAddr> {
    let found = match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).map(IpAddr::from),
        _ => <[u8; 16]>::try_from(bytes).map(IpAddr::from),
    };
    found.ok().map(|ip| ip.to_canonical())
}

/// Letters, digits, `-` (not first), `_`, in labels that are not empty.
fn is_host(name: &str) -> bool {
    let is_letter = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let is_label =
        |label: &str| !label.is_empty() && !label.starts_with('-') && label.chars().all(is_letter);
    name.split('.').all(is_label)
}

/// A host, whose first label may be `*` if others follow.
fn is_pattern(name: &str) -> bool {
    is_host(name.strip_prefix("*.").unwrap_or(name))
}

fn matches(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    let mut patterns = pattern.split('.');
    let mut labels = host.split('.');
    let mut first = true;
    loop {
        match (patterns.next(), labels.next()) {
            (None, None) => return true,
            (Some("*"), Some(_)) if first => {}
            (Some(pattern), Some(label)) if pattern.eq_ignore_ascii_case(label) => {}
            _ => return false,
        }
        first = false;
    }
}

#[cfg(test)]
mod tests {
    use super::AlternativeNames;

    #[test]
    fn names_match_as_in_go() {
        for (pattern, host, expected) in [
            ("example.com", "example.com", true),
            ("example.com", "EXAMPLE.com.", true),
            ("Example.COM", "example.com", true),
            ("*.example.com", "a.example.com", true),
            ("*.example.com", "a.b.example.com", false),
            ("*.example.com", "example.com", false),
            ("a.*.com", "a.b.com", false),
            ("a*.example.com", "ab.example.com", false),
            ("*", "com", false),
            ("*", "*", true),
            ("*.example.com", "*.example.com", true),
            ("example.com.", "example.com", false),
            ("", "", false),
            (".", ".", false),
            ("-a.com", "-a.com", true),
            ("a_b.com", "a_b.com", true),
            ("not a name", "NOT a name", true),
        ] {
            let names = AlternativeNames { dns: vec![pattern], ..AlternativeNames::default() };
            assert_eq!(names.are_valid_for(host), expected, "{pattern} {host}");
        }
    }

    #[test]
    fn addresses_match_addresses_alone() {
        let six = [0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1];
        let names = AlternativeNames {
            dns: vec!["10.0.0.9"],
            addresses: vec![&[10, 0, 0, 1], &six],
            ..AlternativeNames::default()
        };
        for (host, expected) in [
            ("10.0.0.1", true),
            ("::ffff:10.0.0.1", true),
            ("[10.0.0.1]", true),
            ("[fd00:0::1]", true),
            ("fd00::2", false),
            ("10.0.0.9", false),
        ] {
            assert_eq!(names.are_valid_for(host), expected, "{host}");
        }
    }
}
