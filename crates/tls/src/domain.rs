//! The syntax of domains in alternative names and name constraints.

/// Returns true if a name has only printable ASCII and no empty label or trailing dot. A constraint
/// may have a leading dot.
pub(crate) fn is_domain(name: &str, is_constraint: bool) -> bool {
    if name.is_empty() {
        return true;
    }
    let bare = if is_constraint { name.strip_prefix('.').unwrap_or(name) } else { name };
    let label =
        |label: &str| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic());
    !name.ends_with('.') && bare.split('.').all(label)
}

#[cfg(test)]
mod tests {
    use super::is_domain;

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
            assert_eq!(is_domain(name, false), plain, "{name:?}");
            assert_eq!(is_domain(name, true), constraint, "{name:?}");
        }
    }
}
