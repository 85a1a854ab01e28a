//! Strips comments from JSON configuration files. JSON has none, but many editors allow them.

use std::borrow::Cow;

/// Replaces comments with spaces, which preserves line numbers. Text that is not JSON is unchanged.
pub(super) fn without_comments(text: &str) -> Cow<'_, str> {
    if !text.trim_start().starts_with(['{', '/']) {
        return Cow::Borrowed(text);
    }
    let mut kept = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        // Slashes inside an unquoted YAML value do not start a comment.
        let may_begin = kept.is_empty()
            || kept.ends_with(|last: char| last.is_whitespace() || "{}[],\"".contains(last));
        let (length, is_comment) = match rest.as_bytes() {
            [b'"', ..] => (string_length(rest), false),
            [b'/', b'/', ..] if may_begin => (rest.find('\n').unwrap_or(rest.len()), true),
            [b'/', b'*', ..] if may_begin => {
                (rest.find("*/").map_or(rest.len(), |end| end + 2), true)
            }
            _ => (next.len_utf8(), false),
        };
        let (piece, after) = rest.split_at(length);
        if is_comment {
            kept.extend(piece.chars().map(|letter| if letter == '\n' { letter } else { ' ' }));
        } else {
            kept.push_str(piece);
        }
        rest = after;
    }
    // YAML can start with a brace too; in JSON a quote follows it.
    let is_json =
        kept.trim_start().strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"'));
    if is_json { Cow::Owned(kept) } else { Cow::Borrowed(text) }
}

/// The length of the string that a text begins with, quotes included.
fn string_length(text: &str) -> usize {
    let mut escaped = false;
    let end = text.char_indices().skip(1).find(|(_, letter)| {
        let ends = *letter == '"' && !escaped;
        escaped = *letter == '\\' && !escaped;
        ends
    });
    end.map_or(text.len(), |(at, _)| at + 1)
}

#[cfg(test)]
mod tests {
    use super::without_comments;

    #[test]
    fn comments_become_spaces() {
        for (text, kept) in [
            ("{ // a\n\"b\": 1}", "{     \n\"b\": 1}"),
            ("// a\n{\"b\": 1}", "    \n{\"b\": 1}"),
            ("// a\nb: 1", "// a\nb: 1"),
            (
                "{\"b\": \"http://c\", /* d\n */ \"e\": \"\\\"// f\"}//",
                "{\"b\": \"http://c\",     \n    \"e\": \"\\\"// f\"}  ",
            ),
            ("{\"b\": http://c}", "{\"b\": http://c}"),
            ("{b: //c}", "{b: //c}"),
            ("b: 1 // c", "b: 1 // c"),
            ("{\"b\": 1, /* c", "{\"b\": 1,     "),
        ] {
            assert_eq!(without_comments(text), kept, "{text}");
        }
    }
}
