//! `--region` and `--observer`: where a member runs, and whether it may lead.

use super::flags::Flags;
use super::journal::JournalPlace;

/// That of a label in DNS and in Kubernetes.
const MAX_REGION: usize = 63;

/// Empty if none is given.
pub(crate) fn region(flags: &Flags) -> Result<String, String> {
    let region = flags.text("region");
    if !region.is_empty() && !is_word(&region, MAX_REGION) {
        return Err(format!(
            "--region {region:?} must have at most {MAX_REGION} letters, digits, dots, hyphens and \
             underscores, and begin with a letter or a digit"
        ));
    }
    Ok(region)
}

pub(crate) fn is_observer(flags: &Flags, journal: &JournalPlace) -> Result<bool, String> {
    let is_observer = flags.switch("observer");
    if is_observer && !journal.is_shared() {
        return Err("--observer never leads, and a file journal has no other member that could: \
                    give the --journal of the others, such as postgres://USER@HOST/DATABASE, or \
                    remove --observer"
            .to_owned());
    }
    Ok(is_observer)
}

/// Returns true if `text` is safe in a URL's path, a shell command and a metric label.
pub(crate) fn is_word(text: &str, max_length: usize) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    text.len() <= max_length
        && text.bytes().all(is_allowed)
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
}
