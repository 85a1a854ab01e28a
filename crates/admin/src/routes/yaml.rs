//! Writes a JSON value as YAML, with a line for each key so that a change is easy to review.

use serde_json::Value;

/// Texts are written as in JSON, which YAML includes, so none is read back as another type.
pub(super) fn lines(value: &Value) -> Vec<String> {
    let mut all = Vec::new();
    match value {
        Value::Object(fields) if is_block(value) => {
            for (key, field) in fields {
                let is_word = key.chars().all(|it| it.is_ascii_alphabetic() || "_$".contains(it));
                let key = if is_word { key.clone() } else { Value::from(key.as_str()).to_string() };
                if is_block(field) {
                    all.push(format!("{key}:"));
                    all.extend(lines(field).iter().map(|line| format!("  {line}")));
                } else {
                    all.push(format!("{key}: {field}"));
                }
            }
        }
        Value::Array(items) if is_block(value) => {
            for (position, line) in items.iter().flat_map(|it| lines(it).into_iter().enumerate()) {
                let margin = if position == 0 { "- " } else { "  " };
                all.push(format!("{margin}{line}"));
            }
        }
        _ => all.push(value.to_string()),
    }
    all
}

fn is_block(value: &Value) -> bool {
    match value {
        Value::Object(fields) => !fields.is_empty(),
        Value::Array(items) => items.iter().any(Value::is_object),
        _ => false,
    }
}
