//! The syntax of domains in alternative names and name constraints.

/// Returns true if a name has only printable ASCII and no empty label or trailing dot.
pub(crate) fn is_domain(name: &str) -> bool {
    name.is_empty() || has_valid_labels(name)
}

/// As [`is_domain`], for a constraint, which may have a leading dot.
pub(crate) fn is_domain_constraint(name: &str) -> bool {
    name.is_empty() || has_valid_labels(name.strip_prefix('.').unwrap_or(name))
}

fn has_valid_labels(name: &str) -> bool {
    let is_valid =
        |label: &str| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic());
    name.split('.').all(is_valid)
}

#[cfg(test)]
mod tests {
    use super::{is_domain, is_domain_constraint};

    #[test]
    fn a_domain_has_no_empty_label() {
        for (name, plain, constraint) in [
            ("", true, true),
            ("a.b", true, true),
            ("*.a_b", true, true),
            (".a.b", false, true),
            ("a..b", false, false),
            ("a.b.", false, false),
            ("a b", false, false),
            (".", false, false),
        ] {
            assert_eq!(is_domain(name), plain, "{name:?}");
            assert_eq!(is_domain_constraint(name), constraint, "{name:?}");
        }
    }
}
