//! Email addresses among the alternative names.

use crate::domain::is_domain;

/// An address, its domain in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mailbox {
    local: Vec<u8>,
    pub(crate) domain: String,
}

impl Mailbox {
    /// Parses `local@domain`. The local part may be quoted.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (local, domain) = match text.strip_prefix('"') {
            Some(quoted) => quoted_part(quoted.as_bytes())?,
            None => plain_part(text.as_bytes())?,
        };
        let domain = std::str::from_utf8(domain.strip_prefix(b"@")?).ok()?;
        let is_name = !domain.starts_with('.') && is_domain(domain);
        is_name.then(|| Self { local, domain: domain.to_ascii_lowercase() })
    }
}

/// Parses a quoted local part, and returns it with the remaining input.
fn quoted_part(mut rest: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let mut local = Vec::new();
    loop {
        let (&first, after) = rest.split_first()?;
        rest = after;
        let byte = match first {
            b'"' => return Some((local, rest)),
            b'\\' => {
                let (&escaped, after) = rest.split_first()?;
                rest = after;
                escaped
            }
            b'\t' => return None,
            plain => plain,
        };
        if !byte.is_ascii() || matches!(byte, 0 | b'\n' | b'\r') {
            return None;
        }
        local.push(byte);
    }
}

/// Parses an unquoted local part, and returns it with the remaining input.
fn plain_part(mut rest: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let is_letter =
        |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-/=?^_`{|}~.".contains(&byte);
    let mut local = Vec::new();
    while let Some((&first, after)) = rest.split_first() {
        if first == b'\\' {
            let (&escaped, after) = after.split_first()?;
            local.push(escaped);
            rest = after;
        } else if is_letter(first) {
            local.push(first);
            rest = after;
        } else {
            break;
        }
    }
    let is_dotted =
        local.starts_with(b".") || local.ends_with(b".") || local.windows(2).any(|w| w == b"..");
    (!local.is_empty() && !is_dotted).then_some((local, rest))
}

#[cfg(test)]
mod tests {
    use super::Mailbox;

    #[test]
    fn mailboxes_parse_as_in_go() {
        for (text, local) in [
            ("a@b.c", Some("a")),
            ("a.b+c@B.c", Some("a.b+c")),
            (r#""a b\"c"@b.c"#, Some("a b\"c")),
            (r"a\@b@b.c", Some("a@b")),
            ("a..b@c", None),
            (".a@c", None),
            ("a.@c", None),
            ("a@b@c", Some("a")),
            ("a b@c", None),
            ("a", None),
            ("@c", None),
            ("a@c.", None),
            ("a@.c", None),
        ] {
            let found = Mailbox::parse(text).map(|mailbox| mailbox.local);
            assert_eq!(found.as_deref(), local.map(str::as_bytes), "{text}");
        }
    }
}
