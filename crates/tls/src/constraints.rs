//! Name constraints: which names the certificates below a CA may have.

use std::net::IpAddr;

use crate::der::{self, Der, explicit};
use crate::domain::{is_domain, is_domain_constraint};
use crate::mailbox::Mailbox;
use crate::names::{self, AlternativeNames};
use crate::uri;

/// The permitted and excluded subtrees of a CA.
#[derive(Clone, Debug, Default)]
pub(crate) struct Constraints<'a> {
    permitted: Subtrees<'a>,
    excluded: Subtrees<'a>,
}

#[derive(Clone, Debug, Default)]
struct Subtrees<'a> {
    dns: Vec<&'a str>,
    uris: Vec<&'a str>,
    emails: Vec<&'a str>,
    /// Each is an address followed by its mask.
    addresses: Vec<&'a [u8]>,
}

/// What a list of subtrees does to the names in it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Permit,
    Exclude,
}

/// One name, ready to be compared.
enum GeneralName<'a> {
    Dns(&'a str),
    Uri(String),
    Email(Mailbox),
    Address(&'a [u8]),
}

const MALFORMED: &str = "invalid name constraints";

impl<'a> Constraints<'a> {
    /// Also returns whether all constraint types are supported.
    pub(crate) fn parse(value: Der<'a>) -> Result<(Self, bool), &'static str> {
        let mut outer = value;
        let mut both = outer.read(der::SEQUENCE).ok_or(MALFORMED)?;
        let permitted = both.optional(explicit(0)).ok_or(MALFORMED)?.unwrap_or(Der(&[]));
        let excluded = both.optional(explicit(1)).ok_or(MALFORMED)?.unwrap_or(Der(&[]));
        let is_whole = outer.is_empty() && both.is_empty();
        if !is_whole || permitted.is_empty() && excluded.is_empty() {
            return Err(MALFORMED);
        }
        let (permitted, one) = Subtrees::parse(permitted).ok_or(MALFORMED)?;
        let (excluded, other) = Subtrees::parse(excluded).ok_or(MALFORMED)?;
        Ok((Self { permitted, excluded }, one && other))
    }

    pub(crate) fn len(&self) -> usize {
        self.permitted.len() + self.excluded.len()
    }

    /// The first name that is not allowed, or that cannot be compared.
    pub(crate) fn violation(&self, names: &AlternativeNames<'_>) -> Option<String> {
        let violation = |(subject, name)| (!self.allow(&subject)).then_some(name);
        match general_names(names) {
            Ok(all) => all.into_iter().find_map(violation),
            Err(name) => Some(name),
        }
    }

    fn allow(&self, subject: &GeneralName<'_>) -> bool {
        self.permitted.has(subject, Effect::Permit).unwrap_or(true)
            && !self.excluded.has(subject, Effect::Exclude).unwrap_or(false)
    }
}

impl<'a> Subtrees<'a> {
    fn parse(mut list: Der<'a>) -> Option<(Self, bool)> {
        let mut all = Self::default();
        let mut supported = true;
        while !list.is_empty() {
            let base = list.read(der::SEQUENCE)?.element()?;
            let text = || std::str::from_utf8(base.value).ok().filter(|text| text.is_ascii());
            let domain = || text().filter(|text| is_domain_constraint(text));
            match base.tag {
                names::DNS => all.dns.push(domain()?),
                names::URI => {
                    all.uris.push(domain().filter(|text| text.parse::<IpAddr>().is_err())?);
                }
                names::EMAIL => all.emails.push(text().filter(|text| {
                    if text.contains('@') {
                        Mailbox::parse(text).is_some()
                    } else {
                        is_domain_constraint(text)
                    }
                })?),
                names::ADDRESS => all.addresses.push(Some(base.value).filter(|v| is_network(v))?),
                _ => supported = false,
            }
        }
        Some((all, supported))
    }

    fn len(&self) -> usize {
        self.dns.len() + self.uris.len() + self.emails.len() + self.addresses.len()
    }

    /// Matches a name against the subtrees; `None` if there is no subtree of its type.
    fn has(&self, subject: &GeneralName<'_>, effect: Effect) -> Option<bool> {
        let excludes = effect == Effect::Exclude;
        let any = |list: &[&str], name: &str| {
            let is_in = |tree: &&str| is_in_subtree(name, tree) || excludes && covers(name, tree);
            (!list.is_empty()).then(|| list.iter().any(is_in))
        };
        match subject {
            GeneralName::Dns(name) => any(&self.dns, name),
            GeneralName::Uri(host) => any(&self.uris, host),
            GeneralName::Email(mailbox) => (!self.emails.is_empty()).then(|| {
                self.emails.iter().any(|tree| match Mailbox::parse(tree) {
                    Some(whole) => whole == *mailbox,
                    None => any(&[tree], &mailbox.domain) == Some(true),
                })
            }),
            GeneralName::Address(address) => {
                let is_in = |network: &&[u8]| contains(network, address);
                (!self.addresses.is_empty()).then(|| self.addresses.iter().any(is_in))
            }
        }
    }
}

/// Parses all SANs and pairs each with its text. The error is the first invalid name.
fn general_names<'a>(
    names: &AlternativeNames<'a>,
) -> Result<Vec<(GeneralName<'a>, String)>, String> {
    let mut all = Vec::new();
    for address in &names.addresses {
        let text = names::address(address).map_or_else(String::new, |ip| ip.to_string());
        all.push((GeneralName::Address(address), text));
    }
    for name in &names.dns {
        if !is_domain(name) {
            return Err((*name).to_owned());
        }
        all.push((GeneralName::Dns(name), (*name).to_owned()));
    }
    for uri in &names.uris {
        all.push((GeneralName::Uri(uri::host(uri).ok_or(*uri)?), (*uri).to_owned()));
    }
    for email in &names.emails {
        let mailbox = Mailbox::parse(email).ok_or(*email)?;
        all.push((GeneralName::Email(mailbox), (*email).to_owned()));
    }
    Ok(all)
}

/// Returns true if `name` is `tree` or a subdomain. A leading dot in `tree` requires a subdomain,
/// and an empty `tree` matches everything.
fn is_in_subtree(name: &str, tree: &str) -> bool {
    let Some(start) = name.len().checked_sub(tree.len()) else { return false };
    let (front, end) = name.as_bytes().split_at(start);
    let is_border = front.is_empty() || tree.starts_with('.') || front.ends_with(b".");
    tree.is_empty() || end.eq_ignore_ascii_case(tree.as_bytes()) && is_border
}

/// Returns true if the wildcard matches `domain`.
fn covers(wildcard: &str, domain: &str) -> bool {
    let parent = |name: &str| name.find('.').map(|dot| name[dot..].to_ascii_lowercase());
    wildcard.starts_with('*') && parent(wildcard).is_some_and(|own| parent(domain) == Some(own))
}

/// Returns true for an address followed by a contiguous mask of the same length.
fn is_network(value: &[u8]) -> bool {
    let mask = value.get(value.len() / 2..).unwrap_or_default();
    let bits = mask.iter().fold(0_u128, |sum, byte| sum << 8 | u128::from(*byte));
    let zeros = bits.trailing_zeros().min(8 * mask.len() as u32);
    matches!(value.len(), 8 | 32) && bits.count_ones() + zeros == 8 * mask.len() as u32
}

/// An address never matches a network of the other IP version.
fn contains(network: &[u8], address: &[u8]) -> bool {
    let (base, mask) = network.split_at(network.len() / 2);
    base.len() == address.len()
        && base.iter().zip(address).zip(mask).all(|((one, other), mask)| (one ^ other) & mask == 0)
}

#[cfg(test)]
mod tests {
    use super::{contains, covers, is_in_subtree, is_network};

    #[test]
    fn subtree_matches_the_domain_and_its_subdomains() {
        for (name, tree, expected) in [
            ("example.com", "example.com", true),
            ("A.Example.com", "example.COM", true),
            ("testexample.com", "example.com", false),
            ("example.com", ".example.com", false),
            ("a.example.com", ".example.com", true),
            ("com", "example.com", false),
            ("anything", "", true),
            ("*.example.com", "example.com", true),
        ] {
            assert_eq!(is_in_subtree(name, tree), expected, "{name} {tree}");
        }
        assert!(covers("*.example.com", "A.Example.com"));
        assert!(!covers("*.example.com", "a.b.example.com"));
        assert!(!covers("*", "com"));
    }

    #[test]
    fn networks_have_a_mask_that_is_a_prefix() {
        let six = |fill: u8| [[0; 16], [fill; 16]].concat();
        for (value, expected) in [
            (&[10, 0, 0, 0, 255, 0, 0, 0][..], true),
            (&[0, 0, 0, 0, 0, 0, 0, 0], true),
            (&[10, 0, 0, 0, 255, 255, 255, 255], true),
            (&[10, 0, 0, 0, 255, 0, 255, 0], false),
            (&[10, 0, 0, 0, 0, 255, 0, 0], false),
            (&[10, 0, 0, 255, 0, 0], false),
            (&six(0), true),
            (&six(255), true),
            (&six(1), false),
        ] {
            assert_eq!(is_network(value), expected, "{value:?}");
        }
        let ten = [10, 0, 0, 0, 255, 0, 0, 0];
        assert!(contains(&ten, &[10, 1, 2, 3]));
        assert!(!contains(&ten, &[11, 1, 2, 3]));
        assert!(!contains(&ten, &[0; 16]));
        assert!(!contains(&ten, &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 10, 1, 2, 3]));
    }
}
