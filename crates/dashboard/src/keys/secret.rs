//! Guesses whether a value is a secret, which must not appear on a screen by accident. Access is
//! decided by permissions, not here.

const KEY_WORDS: [&str; 9] =
    ["secret", "passw", "token", "credential", "private", "apikey", "api_key", "api-key", ".key"];
/// Narrower than the words for keys: nearly every pod mentions a token or refers to a secret.
const VALUE_WORDS: [&str; 10] = [
    "private key",
    "password",
    "passwd",
    "client_secret",
    "secret_access_key",
    "api_key",
    "\"secret\":\"",
    "\"token\":",
    // The kind of a Kubernetes object, in JSON and in protobuf.
    "\"kind\":\"secret\"",
    "\x02v1\x12\x06secret",
];

pub(super) fn is_secret(key: &[u8], value: &[u8]) -> bool {
    contains_any(key, &KEY_WORDS) || contains_any(value, &VALUE_WORDS)
}

fn contains_any(bytes: &[u8], words: &[&str]) -> bool {
    let text = String::from_utf8_lossy(bytes).to_ascii_lowercase().replace("\": ", "\":");
    words.iter().any(|word| text.contains(word))
}
