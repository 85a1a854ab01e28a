//! How much history an archive keeps.

use std::fmt;
use std::num::NonZeroUsize;
use std::time::Duration;

const DAY_MILLISECONDS: u128 = 24 * 3600 * 1000;

/// How much history an archive keeps. The newest checkpoint and the entries after it never expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Retention {
    /// Every moment of this period can be restored. Only the time in which a leader runs counts.
    Age(Duration),
    /// This many checkpoints are kept, and all entries after the oldest of them.
    Checkpoints(NonZeroUsize),
    /// Nothing expires.
    Unlimited,
}

impl Default for Retention {
    fn default() -> Self {
        Self::Age(Duration::from_secs(7 * 24 * 3600))
    }
}

impl Retention {
    /// Reads what `Display` writes.
    #[must_use]
    pub fn from_note(text: &str) -> Option<Self> {
        if text == "forever" {
            return Some(Self::Unlimited);
        }

        let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
        let milliseconds = match unit {
            "checkpoints" => return number.parse().ok().map(Self::Checkpoints),
            "d" => DAY_MILLISECONDS as u64,
            "s" => 1000,
            "ms" => 1,
            _ => return None,
        };
        let age = number.parse::<u64>().ok()?.checked_mul(milliseconds)?;
        Some(Self::Age(Duration::from_millis(age)))
    }
}

/// Prints a value for `--archive-retention`.
impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Age(age) => match age.as_millis().max(1) {
                age if age % DAY_MILLISECONDS == 0 => write!(f, "{}d", age / DAY_MILLISECONDS),
                age if age % 1000 == 0 => write!(f, "{}s", age / 1000),
                age => write!(f, "{age}ms"),
            },
            Self::Checkpoints(count) => write!(f, "{count}checkpoints"),
            Self::Unlimited => f.write_str("forever"),
        }
    }
}
