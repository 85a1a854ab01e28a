//! Who wants a diagnosis, which decides how old its facts may be and how long it may take.

use std::time::Duration;

/// A little more than it takes to find that another member or the journal is silent.
pub(crate) const PATIENCE: Duration = Duration::from_millis(2500);
const SCRAPE_PATIENCE: Duration = Duration::from_millis(100);

/// Who wants a diagnosis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asker {
    /// `meridian status` or `meridian doctor`, whose user may have changed something a moment ago.
    Command,
    /// The dashboard, which asks again every few seconds.
    Page,
    /// A scrape of the metrics, which must be quick even when something hangs.
    Scrape,
}

impl Asker {
    /// How long it waits for a fact.
    #[must_use]
    pub const fn patience(self) -> Duration {
        match self {
            Self::Command | Self::Page => PATIENCE,
            Self::Scrape => SCRAPE_PATIENCE,
        }
    }

    /// The greatest age of a fact, from the seconds for a command and for those who keep asking.
    #[must_use]
    pub const fn max_age(self, for_command: u64, for_others: u64) -> Duration {
        Duration::from_secs(match self {
            Self::Command => for_command,
            Self::Page | Self::Scrape => for_others,
        })
    }
}
