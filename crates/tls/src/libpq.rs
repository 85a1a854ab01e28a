//! Host name verification by libpq's rules. Unlike Go, libpq falls back to the common name if no
//! alternative name has the host's type.

use std::net::IpAddr;

use crate::certificate::Certificate;

/// `host` is a DNS name or an IP address.
pub(crate) fn is_valid_for(certificate: &Certificate<'_>, host: &str) -> bool {
    let names = &certificate.extensions.names;
    let address = host.parse::<IpAddr>().ok();
    let is_named = match address {
        Some(wanted) => names.addresses().any(|own| own == wanted.to_canonical()),
        None => false,
    };
    let has_its_kind =
        if address.is_some() { !names.addresses.is_empty() } else { !names.dns.is_empty() };
    is_named
        || names.dns.iter().any(|own| matches(own, host))
        || !has_its_kind && common_name(certificate).is_some_and(|own| matches(&own, host))
}

/// Lists the certificate's names for an error message.
pub(crate) fn names(certificate: &Certificate<'_>) -> String {
    let names = &certificate.extensions.names;
    match common_name(certificate) {
        Some(common) if names.has_no_host() => common.escape_debug().to_string(),
        _ => names.to_string(),
    }
}

fn common_name(certificate: &Certificate<'_>) -> Option<String> {
    certificate.subject().first_common_name().filter(|name| !name.contains('\0'))
}

/// A wildcard is the whole first label, and stands for one label.
fn matches(pattern: &str, host: &str) -> bool {
    let suffix = |name: &str| name.find('.').map(|dot| name[dot..].to_ascii_lowercase());
    pattern.eq_ignore_ascii_case(host)
        || pattern.len() > 2 && pattern.starts_with("*.") && suffix(pattern) == suffix(host)
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn a_wildcard_stands_for_one_label() {
        for (pattern, host, expected) in [
            ("db.example.com", "DB.Example.com", true),
            ("*.example.com", "db.example.com", true),
            ("*.example.com", "a.db.example.com", false),
            ("*.example.com", "example.com", false),
            ("d*.example.com", "db.example.com", false),
            ("*", "db", false),
            ("*.", "db.", false),
            ("10.0.0.1", "10.0.0.1", true),
        ] {
            assert_eq!(matches(pattern, host), expected, "{pattern} {host}");
        }
    }
}
