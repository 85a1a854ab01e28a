//! Messages about settings, collected during parsing and logged once the logger is installed.

/// A log line about one setting. It omits the value, which may be a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// Log at `warn` instead of `info`.
    pub is_warning: bool,
    /// The flag, variable or key it is about.
    pub about: String,
    /// The message.
    pub text: String,
}

/// The text of a notice about a flag for clusters, which is untrue once the store has left its
/// file.
pub const NO_EFFECT_ON_A_FILE: &str = "flag has no effect: a file journal has one member";

impl Notice {
    pub(crate) fn info(about: &str, text: &str) -> Self {
        Self { is_warning: false, about: about.to_owned(), text: text.to_owned() }
    }

    pub(crate) fn warning(about: &str, text: &str) -> Self {
        Self { is_warning: true, about: about.to_owned(), text: text.to_owned() }
    }

    /// Writes the notice to the log.
    pub fn log(&self) {
        if self.is_warning {
            tracing::warn!(setting = self.about, "{}", self.text);
        } else {
            tracing::info!(setting = self.about, "{}", self.text);
        }
    }
}
