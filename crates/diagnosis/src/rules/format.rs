//! Formats periods and shell arguments for findings.

/// A period in the largest unit of which it has at least two.
#[must_use]
pub fn period(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} minutes", seconds / 60),
        7200..172_800 => format!("{} hours", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// A short time, such as a round trip.
#[must_use]
pub fn latency(seconds: f64) -> String {
    match seconds {
        ..0.01 => format!("{:.1} ms", seconds * 1000.0),
        ..1.0 => format!("{:.0} ms", seconds * 1000.0),
        ..10.0 => format!("{seconds:.1} s"),
        _ => period(seconds as u64),
    }
}

/// Quotes one argument of a suggested command. Clients choose keys, and operators paste commands.
pub(super) fn quoted(text: impl AsRef<[u8]>) -> String {
    let text = text.as_ref();
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-:".contains(byte);
    if !text.is_empty() && text.iter().all(is_plain) {
        return text.escape_ascii().to_string();
    }
    let escape = |byte: &u8| {
        if is_plain(byte) { char::from(*byte).to_string() } else { format!("\\{byte:03o}") }
    };
    format!("$'{}'", text.iter().map(escape).collect::<String>())
}
