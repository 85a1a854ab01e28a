//! Types of unquoted YAML values as etcd's library resolves them (mostly YAML 1.1), and their
//! conversion to strings. A cluster token that looks like a number must give the same ids as in
//! etcd.

use super::Node;
use crate::literal;

/// Resolves an unquoted value.
pub(super) fn resolve(text: &str) -> Node {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Node::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => {
            return Node::Bool(true);
        }
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => {
            return Node::Bool(false);
        }
        ".nan" | ".NaN" | ".NAN" => return Node::Float(f64::NAN),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => {
            return Node::Float(f64::INFINITY);
        }
        "-.inf" | "-.Inf" | "-.INF" => return Node::Float(f64::NEG_INFINITY),
        _ => {}
    }
    let found = match text.as_bytes()[0] {
        b'.' => float(text),
        b'0'..=b'9' | b'+' | b'-' => {
            let plain = text.replace('_', "");
            literal::integer(&plain).map(Node::Int).or_else(|| float(&plain))
        }
        _ => None,
    };
    found.unwrap_or_else(|| Node::Text(text.to_owned()))
}

/// A decimal number. One that is too large for a float is text, as in Go.
fn float(text: &str) -> Option<Node> {
    let is_number =
        text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'.' | b'+' | b'-' | b'e' | b'E'));
    let number = text.parse().ok().filter(|number: &f64| is_number && number.is_finite());
    number.map(Node::Float)
}

/// Converts a scalar for a string setting.
pub(crate) fn to_text(node: &Node) -> Result<String, String> {
    Ok(match node {
        Node::Null => String::new(),
        Node::Bool(on) => on.to_string(),
        Node::Int(number) => number.to_string(),
        Node::Float(number) => format_float(*number),
        Node::Text(text) => text.clone(),
        Node::List(_) | Node::Map(_) => return Err("expected a single value".to_owned()),
    })
}

/// Go's `strconv.FormatFloat(number, 'g', -1, 32)`, by which etcd's library writes numbers as text.
fn format_float(number: f64) -> String {
    let number = number as f32;
    if number.is_nan() {
        return "NaN".to_owned();
    }
    if number.is_infinite() {
        return if number > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    let written = format!("{number:e}");
    let (digits, exponent) = written.split_once('e').unwrap_or((&written, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    if (-4..6).contains(&exponent) {
        return number.to_string();
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{digits}e{sign}{:02}", exponent.abs())
}

#[cfg(test)]
mod tests {
    use super::{resolve, to_text};

    /// The expected strings come from sigs.k8s.io/yaml 1.6.0, which etcd 3.7.1 uses.
    #[test]
    fn unquoted_values_become_the_text_that_etcd_reads() {
        for (written, text) in [
            ("12e4567", "12e4567"),
            ("1e3", "1000"),
            ("1.5e9", "1.5e+09"),
            ("8.589934592e+09", "8.589935e+09"),
            ("1e-5", "1e-05"),
            ("0.0001", "0.0001"),
            ("123456789.5", "1.2345679e+08"),
            ("-0.0", "-0"),
            ("1e5_0", "+Inf"),
            (".5", "0.5"),
            (".nan", "NaN"),
            ("1.0", "1"),
            ("010", "8"),
            ("08", "8"),
            ("0x1F", "31"),
            ("-0x10", "-16"),
            ("+5", "5"),
            ("1_000", "1000"),
            ("18446744073709551615", "18446744073709551615"),
            ("yes", "true"),
            ("1:30", "1:30"),
            ("2026-1-2", "2026-1-2"),
            ("0x", "0x"),
            ("~", ""),
        ] {
            assert_eq!(to_text(&resolve(written)).as_deref(), Ok(text), "{written}");
        }
    }
}
