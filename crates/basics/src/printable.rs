//! Makes text fit for a terminal or a shell.

/// Replaces the characters that could steer a terminal.
#[must_use]
pub fn without_controls(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// Removes each " (os error 111)", which Rust adds to the system's own words for an error.
#[must_use]
pub fn without_error_numbers(text: &str) -> String {
    const MARKER: &str = " (os error ";
    let mut parts = text.split(MARKER);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after_number = part.trim_start_matches(|letter: char| letter.is_ascii_digit());
        match after_number.strip_prefix(')') {
            Some(rest) => result.push_str(rest),
            None => result.extend([MARKER, part]),
        }
    }
    result
}

/// Quotes `text` if a shell would take it apart.
#[must_use]
pub fn shell_word(text: &str) -> String {
    if !text.is_empty()
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_/.:=,@%+-".contains(c))
    {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_numbers_are_removed() {
        let text = "refused (os error 111): gone (os error 2), odd (os error x)";
        assert_eq!(without_error_numbers(text), "refused: gone, odd (os error x)");
    }
}
